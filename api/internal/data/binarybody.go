package data

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"queend/api/internal/httpx"
	"queend/internal/queue/produce"
)

// The code in binary*.go decodes the binary forms of a push and a transaction into the items that their JSON
// forms give (docs/rules/binary-rules.md).
//
// Integers are little endian. s16 and s32 are a u16 or a u32 length, and that many bytes.
//
//	push:         "QPB1" | flags u8 | groups
//	              "QPB1" | flags u8 | size of groups u32 | groups, in zstd     (flagZstd)
//	transaction:  "QTB1" | flags u8 | JSON s32 | framed groups
//	groups:       count u32 | group ...
//	plain group:  queue s16 | partition s16 | count u32 | item ...
//	item:         transaction id s16 (flagIDs) | payload s32
//	framed group: queue s16 | partition s16 | count u32 | s32: frame ..., in zstd
//	frame:        s32: flags u8 | message id, 16 bytes | transaction id s16 | headers s16 (frameHeaders) | payload
//	headers:      count u16 | (length u8 | name | value s16) ...
//
// The counts and sizes come from the client, so none is trusted. A body is first inflated into memory that was
// granted for its declared size, and then measured. Only the items that were really found are allocated.

// The first bytes of the two forms.
const (
	PushMagic        = "QPB1"
	TransactionMagic = "QTB1"
)

// The flags of a body.
const (
	flagZstd = 1 << iota
	flagCounts
	flagIDs
	flagFramed

	pushFlags = flagZstd | flagCounts | flagIDs | flagFramed
)

// binaryMemory grants what a body needs beyond its own bytes. Its errors end the decoding, and are returned unchanged.
type binaryMemory interface {
	// HoldBytes is called with the total so far, before that is allocated.
	HoldBytes(total int) error
	// HoldItems is called once, after the last HoldBytes.
	HoldItems(n int) error
}

// binaryBody is a decoded push or transaction. It aliases the request.
type binaryBody struct {
	Items  []produce.PushItem
	Head   []byte // the JSON of a transaction; may be empty
	Counts bool   // the client wants counts instead of results
}

// decoder holds a body between the steps of decoding.
type decoder struct {
	binaryBody
	flags       byte
	groups      []byte
	inflated    []byte // what was compressed: groups, or the frames of all groups in order
	count       int    // of items
	headerBytes int    // of the headers of all items, as JSON
}

// decodeBinaryPush decodes a body that begins with PushMagic. The items overwrite buffer if it is large enough.
func decodeBinaryPush(buffer []produce.PushItem, body []byte, memory binaryMemory) (binaryBody, error) {
	in := reader{rest: body[len(PushMagic):]}
	d := decoder{flags: in.u8()}
	switch {
	case in.short:
		return binaryBody{}, errShort
	case d.flags&^pushFlags != 0:
		return binaryBody{}, unknownFlags("push", d.flags&^pushFlags)
	case d.flags&flagZstd != 0 && d.flags&flagFramed != 0:
		return binaryBody{}, errors.New("the flags 1 and 8 exclude each other")
	}
	d.groups = in.rest
	return d.decode(buffer, memory)
}

// decodeBinaryOperations decodes a body that begins with TransactionMagic. It does not check the head.
func decodeBinaryOperations(body []byte, memory binaryMemory) (binaryBody, error) {
	in := reader{rest: body[len(TransactionMagic):]}
	flags, head := in.u8(), in.s32()
	switch {
	case in.short:
		return binaryBody{}, errShort
	case flags&^flagCounts != 0:
		return binaryBody{}, unknownFlags("transaction", flags&^flagCounts)
	}
	d := decoder{binaryBody: binaryBody{Head: head}, flags: flags | flagFramed, groups: in.rest}
	return d.decode(nil, memory)
}

// unknownFlags names each bit of flags by its value.
func unknownFlags(form string, flags byte) error {
	var values []string
	for ; flags != 0; flags &= flags - 1 {
		values = append(values, strconv.Itoa(int(flags&-flags)))
	}
	return fmt.Errorf("a binary %s has no flag %s", form, strings.Join(values, " or "))
}

func (d *decoder) decode(buffer []produce.PushItem, memory binaryMemory) (binaryBody, error) {
	d.Counts = d.flags&flagCounts != 0
	if err := d.inflate(memory); err != nil {
		return binaryBody{}, err
	}
	if err := d.measure(); err != nil {
		return binaryBody{}, err
	}
	if err := memory.HoldBytes(len(d.inflated) + d.headerBytes); err != nil {
		return binaryBody{}, err
	}
	if err := memory.HoldItems(d.count + bytes.Count(d.Head, []byte("{"))); err != nil {
		return binaryBody{}, err
	}
	d.Items = slices.Grow(buffer[:0], d.count)
	if err := d.fill(); err != nil {
		clear(d.Items) // the buffer must not keep the request alive
		return binaryBody{}, err
	}
	return d.binaryBody, nil
}

// measure checks the layout, and sets count and headerBytes.
func (d *decoder) measure() error {
	var headers []byte
	return d.eachMessage(func(_ group, _ uint64, m message) (err error) {
		if d.count++; d.count > httpx.MaxItems {
			return httpx.ErrTooManyItems
		}
		headers, err = m.appendHeaders(headers[:0])
		d.headerBytes += len(headers)
		return err
	})
}

// fill checks the messages, and appends them to Items.
func (d *decoder) fill() error {
	var queue, partition string
	headers := make([]byte, 0, d.headerBytes)
	return d.eachMessage(func(g group, i uint64, m message) (err error) {
		if i == 0 && string(g.queue) != queue {
			queue = string(g.queue)
		}
		if i == 0 && string(g.partition) != partition {
			partition = string(g.partition)
		}
		it := produce.PushItem{Queue: queue, Partition: partition}
		if m.headers != nil {
			from := len(headers)
			if headers, err = m.appendHeaders(headers); err != nil {
				return err
			}
			it.Headers = slices.Clip(headers[from:])
		}
		if err := m.complete(&it); err != nil {
			return err
		}
		d.Items = append(d.Items, it)
		return nil
	})
}
