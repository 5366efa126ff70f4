package main

import (
	"bytes"
	"context"
	"fmt"
	"time"
)

// loadQueue is the queue that measured messages go to.
const loadQueue = "bench"

// pusherHTTP is the producer side that the broker and the floor share.
type pusherHTTP struct {
	process *process
	queue   string
	ids     ids
}

func (p *pusherHTTP) server() *process { return p.process }

func (p *pusherHTTP) close() {}

func (p *pusherHTTP) producer(ctx context.Context, batch int) (producer, error) {
	return p.producerTo(ctx, p.queue, batch)
}

// producerTo connects a producer that pushes to a queue.
func (p *pusherHTTP) producerTo(ctx context.Context, queue string, batch int) (*httpProducer, error) {
	addr, err := p.process.target.wait(ctx)
	if err != nil {
		return nil, err
	}
	c, err := dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	h := &httpProducer{conn: c, ids: p.ids}
	h.prepare(queue, batch)
	return h, nil
}

// httpProducer pushes over one connection. It builds its request once and overwrites only the
// parts that change.
type httpProducer struct {
	conn       *conn
	ids        ids
	request    []byte
	partitions []int // offsets of the partition names in request
	txns       []int // offsets of the transaction IDs
	payloads   []int
}

var queuedWord = []byte(`"status":"queued"`)

// prepare builds the request template.
func (h *httpProducer) prepare(queue string, batch int) {
	body := []byte(`{"items":[`)
	for i := range batch {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(body, `{"queue":"`+queue+`","partition":"p`...)
		h.partitions = append(h.partitions, len(body))
		body = append(body, partitionName(0)[1:]+`","transactionId":"`...)
		h.txns = append(h.txns, len(body))
		body = append(body, idHole+`","payload":`...)
		h.payloads = append(h.payloads, len(body))
		body = append(append(body, payloadText...), '}')
	}
	body = append(body, "]}"...)
	h.request = appendRequest(nil, "POST", "/api/v1/push", body)
	head := len(h.request) - len(body)
	for i := range batch {
		h.partitions[i] += head
		h.txns[i] += head
		h.payloads[i] += head
	}
}

func (h *httpProducer) push(items []slot, at int64) error {
	status, body, err := h.send(items, at)
	if err != nil {
		return err
	}
	if status != 201 || bytes.Count(body, queuedWord) != len(items) {
		return fmt.Errorf("a push of %d was answered %d: %.300s", len(items), status, body)
	}
	return nil
}

// send pushes the items and returns the response, which is valid until the next call.
func (h *httpProducer) send(items []slot, at int64) (status int, body []byte, err error) {
	if len(items) != len(h.partitions) {
		return 0, nil, fmt.Errorf("%d items for a batch of %d", len(items), len(h.partitions))
	}
	nowMS := time.Now().UnixMilli()
	for i, s := range items {
		putDecimal(h.request[h.partitions[i]:h.partitions[i]+partitionDigits], s.partition)
		h.ids.put(h.request[h.txns[i]:], s, nowMS)
		fillPayload(h.request[h.payloads[i]:], s, at)
	}
	_ = h.conn.net.SetDeadline(time.Now().Add(callLimit)) // fails on a closed connection only, as the push then does
	return h.conn.roundTrip(h.request)
}

func (h *httpProducer) close() { h.conn.close() }

// pushMixed pushes items that alternate between old and new, beginning with an old one, and
// checks the status of each.
func (h *httpProducer) pushMixed(items []slot) error {
	status, body, err := h.send(items, 0)
	if err != nil {
		return err
	}
	if status != 201 {
		return fmt.Errorf("status %d: %.300s", status, body)
	}
	for i := range items {
		word, rest, ok := between(body, statusKey)
		want := "duplicate"
		if i%2 == 1 {
			want = "queued"
		}
		if !ok || string(word) != want {
			return fmt.Errorf("item %d is %q and must be %s", i, word, want)
		}
		body = rest
	}
	if bytes.Contains(body, statusKey) {
		return fmt.Errorf("more than %d verdicts", len(items))
	}
	return nil
}

var statusKey = []byte(`"status":"`)
