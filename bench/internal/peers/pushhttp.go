package peers

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/process"
)

// Queue is the queue that measured messages go to.
const Queue = "bench"

// pusherHTTP is the producer side that the broker and the floor share.
type pusherHTTP struct {
	process *process.Process
	queue   string
	ids     load.IDs
	payload []byte // the template
	form    requestForm
}

func newPusher(p *process.Process, s load.Shape) pusherHTTP {
	h := pusherHTTP{process: p, queue: Queue, ids: load.IDs{Random: s.IDs == "random"}, payload: s.PayloadTemplate(), form: formOf(s)}
	if s.IDs == "fixed" {
		h.ids.FixedMS = time.Now().UnixMilli()
	}
	return h
}

func (p *pusherHTTP) Server() *process.Process { return p.process }

func (p *pusherHTTP) Close() {}

func (p *pusherHTTP) Producer(ctx context.Context, batch int) (load.Producer, error) {
	c, err := p.process.Target.Dial(ctx)
	if err != nil {
		return nil, err
	}
	h := &HTTPProducer{conn: c, ids: p.ids, form: p.form}
	h.prepare(p.queue, p.payload, batch)
	return h, nil
}

// HTTPProducer pushes over one connection. It builds its request once and overwrites only the
// parts that change.
type HTTPProducer struct {
	conn       *client.Conn
	ids        load.IDs
	form       requestForm
	request    []byte
	partitions []int // offsets of the partition names in request
	txns       []int // offsets of the transaction IDs
	payloads   []int
	size       int // of a payload
}

// requestForm is the shape of the request that stores a batch. An item is the queue, the partition, the
// id and the payload, each after one of the texts in before.
type requestForm struct {
	path, head string
	before     [4]string
	status     int
	verdict    []byte // what the response has once for each item
	delay      time.Duration
	hashed     bool // see Shape.HashedNames
}

func formOf(s load.Shape) requestForm {
	f := requestForm{
		path: "/api/v1/push", head: `{"items":[`, before: [4]string{`{"queue":"`, `","partition":"`, `","transactionId":"`, `","payload":`},
		status: 201, verdict: []byte(`"status":"queued"`), delay: time.Duration(s.DelayMS) * time.Millisecond,
		hashed: s.HashedNames,
	}
	switch {
	case s.Keys:
		put := fmt.Sprintf(`{"op":"put","ttlSeconds":%d,"ns":"`, cmp.Or(s.KeySeconds, 3600))
		return requestForm{
			path: "/api/v1/kv", head: `{"operations":[`, before: [4]string{put, `","key":"`, `/`, `","value":`},
			status: 200, verdict: []byte(`"applied":true`),
		}
	case s.DelayMS > 0:
		f.before[0], f.verdict = fmt.Sprintf(`{"delayMs":%d,"queue":"`, s.DelayMS), []byte(`"status":"scheduled"`)
	}
	return f
}

// prepare builds the request template.
func (h *HTTPProducer) prepare(queue string, payload []byte, batch int) {
	h.size = len(payload)
	prefix, digits := "p", load.PartitionDigits
	if h.form.hashed {
		prefix, digits = "o-", load.HashedNameDigits
	}
	body := []byte(h.form.head)
	for i := range batch {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(body, h.form.before[0]+queue+h.form.before[1]+prefix...)
		h.partitions = append(h.partitions, len(body))
		body = append(body, strings.Repeat("0", digits)+h.form.before[2]...)
		h.txns = append(h.txns, len(body))
		body = append(body, load.IdHole+h.form.before[3]...)
		h.payloads = append(h.payloads, len(body))
		body = append(append(body, payload...), '}')
	}
	body = append(body, "]}"...)
	h.request = client.AppendRequest(nil, "POST", h.form.path, body)
	head := len(h.request) - len(body)
	for i := range batch {
		h.partitions[i] += head
		h.txns[i] += head
		h.payloads[i] += head
	}
}

// Push pushes the items and checks that all of them get the same verdict.
func (h *HTTPProducer) Push(items []load.Slot, at int64) error {
	status, body, err := h.send(items, at+int64(h.form.delay))
	if err != nil {
		return err
	}
	if status != h.form.status {
		return &client.StatusError{Request: "POST " + h.form.path, Status: status, Body: string(body)}
	}
	if verdict := h.form.verdict; bytes.Count(body, verdict) != len(items) {
		return fmt.Errorf("a push of %d that must all have %s was answered %d: %.300s", len(items), verdict, status, body)
	}
	return nil
}

// send pushes the items and returns the response, which is valid until the next call.
func (h *HTTPProducer) send(items []load.Slot, at int64) (status int, body []byte, err error) {
	if len(items) != len(h.partitions) {
		return 0, nil, fmt.Errorf("%d items for a batch of %d", len(items), len(h.partitions))
	}
	nowMS := time.Now().UnixMilli()
	for i, s := range items {
		if h.form.hashed {
			load.PutHashedName(h.request[h.partitions[i]:], s.Partition)
		} else {
			load.PutDecimal(h.request[h.partitions[i]:h.partitions[i]+load.PartitionDigits], s.Partition)
		}
		h.ids.Put(h.request[h.txns[i]:], s, nowMS)
		load.FillPayload(h.request[h.payloads[i]:][:h.size], s, at)
	}
	_ = h.conn.Net.SetDeadline(time.Now().Add(client.CallLimit)) //nolint:errcheck // if it fails, so does the push
	return h.conn.RoundTrip(h.request)
}

func (h *HTTPProducer) Close() { h.conn.Close() }

// PushMixed pushes items that alternate between old and new, beginning with an old one, and
// checks the status of each.
func (h *HTTPProducer) PushMixed(items []load.Slot) error {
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
