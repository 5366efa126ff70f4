// Package journal defines the entries of the journal of a run, their encoding and their limits
// (docs/rules/step-rules.md). Package outcome stores them, and package job serves them.
package journal

import (
	"queend/internal/disk/codec"
)

// Kind is what an Entry records (WF2). Its values are on disk.
type Kind uint8

// The kinds of entries. Workers write those up to Children.
const (
	_ Kind = iota
	Step
	Sleep
	Wait
	Received
	Children
	Event
	Child
)

// KindNames has the name of each kind in the API.
var KindNames = [...]string{
	Step: "step", Sleep: "sleep", Wait: "wait", Received: "received", Children: "children", Event: "event",
	Child: "child",
}

// Entry is one fact about a run. Its kind says which fields it has. It is encoded as:
//
//	| kind u8 | at | until | number | count | name | event | queue | id | state | error | value | omitted u8 |
//
// A child has its partition in place of the event. Texts have their length first. Other fields need a new kind.
type Entry struct {
	Index int64 // in its journal; not stored
	Kind  Kind
	At    int64
	Until int64 // when a sleep or a wait is over, or 0

	Number int64 // of an event, a child, or the first of some children
	Count  int64 // of those children

	Name  string
	Event string // the name of the awaited event

	Queue string // of a child
	ID    string // of a child or an event
	State string // of a child

	Partition string // of a child with an error or a value, so that an erasure finds those

	Error   string
	Value   string // JSON
	Omitted bool   // a child has an error or a value, which is erased or for which the journal has no room
}

func (x *Entry) numbers() [4]*int64 { return [...]*int64{&x.At, &x.Until, &x.Number, &x.Count} }

func (x *Entry) texts() [7]*string {
	second := &x.Event
	if x.Kind == Child {
		second = &x.Partition
	}
	return [...]*string{&x.Name, second, &x.Queue, &x.ID, &x.State, &x.Error, &x.Value}
}

// entryOverhead is about what an entry has besides its texts.
const entryOverhead = 24

// Size is what an entry counts towards the limits.
func (x *Entry) Size() int64 {
	size := entryOverhead
	for _, text := range x.texts() {
		size += len(*text)
	}
	return int64(size)
}

// chunkBytes is the size after which a chunk takes no further entry.
const chunkBytes = 64 << 10

// Encode returns a chunk with the first n of some entries.
func Encode(entries []Entry) (chunk []byte, n int) {
	e := codec.Encoder{Buf: make([]byte, 0, entries[0].Size())}
	for ; n < len(entries) && len(e.Buf) < chunkBytes; n++ {
		x := &entries[n]
		e.Byte(byte(x.Kind))
		for _, number := range x.numbers() {
			e.Int(*number)
		}
		for _, text := range x.texts() {
			e.Text(*text)
		}
		e.Bool(x.Omitted)
	}
	return e.Buf, n
}

// Decode returns the entries of a chunk, of which the first has an index.
func Decode(chunk []byte, index int64) (entries []Entry, err error) {
	d := codec.Decoder{Buf: chunk}
	for len(d.Buf) > 0 && d.Err == nil {
		x := Entry{Index: index + int64(len(entries)), Kind: Kind(d.Byte())}
		if x.Kind < Step || x.Kind > Child {
			d.Fail("unknown kind of entry in a journal")
		}
		for _, number := range x.numbers() {
			*number = d.Int()
		}
		for _, text := range x.texts() {
			*text = d.Text()
		}
		x.Omitted = d.Bool()
		entries = append(entries, x)
	}
	return entries, d.Err
}
