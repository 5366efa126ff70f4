package fuzz

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// TestSQSFollowsItsRules runs random requests of SQS clients. After each one the counts of all queues must be those
// of the model, and in the end every message that was not deleted must arrive.
func TestSQSFollowsItsRules(t *testing.T) {
	t.Parallel()
	forSeeds(t, 120, func(seed uint64) {
		if trace, err := playSQS(t.TempDir(), seed, min(setting(t, "QUEEND_OPS", 80), 500)); err != nil {
			t.Errorf("seed %d: %v\n%s", seed, err, strings.Join(trace, "\n"))
		}
	})
}

// sqsPlay is one sequence. It makes each request from the state of the model, and compares the response.
type sqsPlay struct {
	*rand.Rand
	*sqsRig
	source, target *sqsQueue // the target takes what the source redrives
	handles        []*sqsHandle
	sent           int
	task           *sqsTask // the last one
	attemptAt      int64    // the time of the last receive with an attempt id, which is that id
	attemptEnd     int64    // the end of its timeouts
	trace          []string
}

func playSQS(dir string, seed uint64, length int) (trace []string, err error) {
	p := &sqsPlay{Rand: rand.New(rand.NewPCG(seed, 0))}
	if p.sqsRig, err = newSQSRig(dir, newSetup(p.Rand)); err != nil {
		return nil, err
	}
	err = p.play(length)
	return p.trace, errors.Join(err, p.close(context.Background()))
}

func (p *sqsPlay) play(length int) error {
	p.now.Add(millisecond / 2)
	suffix := pick(p.Rand, "", ".fifo", ".fifo")
	p.target = &sqsQueue{name: "dead" + suffix}
	p.source = &sqsQueue{name: "work" + suffix, deadLetters: p.target}
	if err := cmp.Or(p.create(p.target), p.create(p.source)); err != nil {
		return err
	}
	steps := slices.Concat(
		slices.Repeat([]func() error{p.send, p.receive, p.receive, p.delete, p.changeVisibility, p.wait}, 8),
		slices.Repeat([]func() error{p.send, p.maintain, p.repeatReceive}, 4),
		[]func() error{p.pop, p.pop, p.reopen, p.reconfigure, p.discard, p.startMove, p.startMove, p.startMove, p.cancelMove},
	)
	for range length {
		if err := p.step(pick(p.Rand, steps...)); err != nil {
			return err
		}
	}
	return p.drain()
}

// step makes a request a millisecond after the last. All else takes whole seconds, so within a thousand steps no
// request coincides with a deadline.
func (p *sqsPlay) step(request func() error) error {
	if err := errors.Join(p.advance(millisecond/2), request()); err != nil {
		return err
	}
	p.now.Add(millisecond / 2) // past a timeout of 0, which ends at the timestamp of its record
	for _, q := range []*sqsQueue{p.source, p.target} {
		var got struct{ Attributes sqsCounts }
		if err := p.must("GetQueueAttributes", q.name, object{"AttributeNames": []string{"All"}}, &got); err != nil {
			return err
		}
		if want := q.counts(p.now.Load()); got.Attributes != want {
			return fmt.Errorf("%s has the counts %+v, want %+v", q.name, got.Attributes, want)
		}
	}
	return nil
}

func (p *sqsPlay) note(format string, args ...any) {
	p.trace = append(p.trace, fmt.Sprintf("%10.4f ", float64(p.now.Load()-startTime)/1e6)+fmt.Sprintf(format, args...))
}

func (p *sqsPlay) oneIn(n int) bool { return p.IntN(n) == 0 }

func (p *sqsPlay) queue() *sqsQueue {
	if len(p.target.messages) > 0 && p.oneIn(4) {
		return p.target
	}
	return p.source
}

func (p *sqsPlay) create(q *sqsQueue) error {
	*q = sqsQueue{name: q.name, fifo: strings.HasSuffix(q.name, ".fifo"), deadLetters: q.deadLetters, sequences: map[string]string{}}
	q.clear()
	attributes := p.changeAttributes(q)
	if q == p.source && p.oneIn(4) {
		q.delay = 3
		attributes["DelaySeconds"] = "3"
	}
	if q.fifo {
		q.dedupByGroup, q.dedupByContent = p.oneIn(2), p.oneIn(3)
		attributes["FifoQueue"], attributes["ContentBasedDeduplication"] = "true", fmt.Sprint(q.dedupByContent)
		attributes["DeduplicationScope"] = map[bool]string{false: "queue", true: "messageGroup"}[q.dedupByGroup]
	}
	attributes["MessageRetentionPeriod"] = "1209600" // longer than a sequence
	p.note("create %s %v", q.name, attributes)
	return p.must("CreateQueue", q.name, object{"QueueName": q.name, "Attributes": attributes}, nil)
}

// changeAttributes chooses those that may change at any time.
func (p *sqsPlay) changeAttributes(q *sqsQueue) object {
	q.timeout, q.maxReceives = pick(p.Rand, int64(0), 2, 5, 30), 0
	attributes := object{"VisibilityTimeout": fmt.Sprint(q.timeout), "RedrivePolicy": ""}
	if q.deadLetters != nil && !p.oneIn(3) {
		q.maxReceives = 1 + p.Int64N(4)
		attributes["RedrivePolicy"] = fmt.Sprintf(
			`{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:%s","maxReceiveCount":%d}`, q.deadLetters.name, q.maxReceives)
	}
	return attributes
}

func (p *sqsPlay) reconfigure() error {
	attributes := p.changeAttributes(p.source)
	p.note("set %v", attributes)
	return p.must("SetQueueAttributes", p.source.name, object{"Attributes": attributes}, nil)
}

// discard purges a queue, or deletes it and creates it again. Their handles stay in use.
func (p *sqsPlay) discard() error {
	q := p.queue()
	if q == p.source && p.oneIn(3) {
		p.note("delete %s", q.name)
		return cmp.Or(p.must("DeleteQueue", q.name, object{}, nil), p.create(q))
	}
	p.note("purge %s", q.name)
	q.clear()
	return p.must("PurgeQueue", q.name, object{}, nil)
}

func (p *sqsPlay) send() error {
	q, now := p.source, p.now.Load()
	var entries []object
	var messages []*sqsMessage
	var dedupIDs []string
	for range pick(p.Rand, 1, 1, 2, 4, 10) {
		p.sent++
		dedupID := itoa(p.sent - pick(p.Rand, 0, 0, 0, 0, 1, 2, 9))
		m := &sqsMessage{body: "m" + itoa(p.sent), group: pick(p.Rand, "a", "a", "b", "c"), sentAt: now, dueAt: now + q.delay*second}
		e := object{}
		switch {
		case q.dedupByContent:
			m.body = "m" + dedupID
		case q.fifo:
			e["MessageDeduplicationId"] = dedupID
			m.dedupID = dedupID
		case p.oneIn(4):
			seconds := pick(p.Rand, int64(0), 1, 10)
			e["DelaySeconds"], m.dueAt = seconds, now+seconds*second
		}
		if e["MessageBody"] = m.body; q.fifo || p.oneIn(4) {
			e["MessageGroupId"] = m.group
		} else {
			m.group = ""
		}
		entries, messages, dedupIDs = append(entries, e), append(messages, m), append(dedupIDs, dedupID)
	}
	p.note("send %v", entries)
	results, err := p.each("SendMessage", q.name, entries)
	for i := 0; err == nil && i < len(results); i++ {
		messages[i].id, messages[i].sequence = results[i].MessageID, results[i].SequenceNumber
		if err = q.send(messages[i], dedupIDs[i]); results[i].Code != "" {
			err = errors.New(results[i].Code)
		}
	}
	return err
}

// sqsReceived is a message as a receive returns it.
type sqsReceived struct {
	MessageID, ReceiptHandle, Body string
	Attributes                     struct {
		MessageGroupID, SequenceNumber string
		MessageDeduplicationID         string
		Receives                       int64 `json:"ApproximateReceiveCount,string"`
		FirstReceived                  int64 `json:"ApproximateFirstReceiveTimestamp,string"`
		Sent                           int64 `json:"SentTimestamp,string"`
	}
}

func (p *sqsPlay) receive() error {
	return p.receiveFrom(p.queue(), pick(p.Rand, 1, 2, 3, 10, 10), pick(p.Rand, int64(-1), -1, 0, 1, 10, 100))
}

// receiveFrom takes the queue's timeout if seconds is negative.
func (p *sqsPlay) receiveFrom(q *sqsQueue, most int, seconds int64) error {
	now, request := p.now.Load(), object{"MaxNumberOfMessages": most, "MessageSystemAttributeNames": []string{"All"}}
	if seconds < 0 {
		seconds = q.timeout
	} else {
		request["VisibilityTimeout"] = seconds
	}
	if p.oneIn(2) {
		request["ReceiveRequestAttemptId"], p.attemptAt = fmt.Sprint(now), now
		p.attemptEnd = now + seconds*second
	}
	var got struct{ Messages []sqsReceived }
	spent := q.spent(now)
	if err := cmp.Or(p.must("ReceiveMessage", q.name, request, &got), p.followRedrives(q, spent)); err != nil {
		return err
	}
	var ids, bodies []string
	for _, m := range got.Messages {
		ids, bodies = append(ids, m.MessageID), append(bodies, m.Body)
	}
	p.note("receive %d from %s for %d s: %v", most, q.name, seconds, bodies)
	messages, err := q.deliver(ids, most, len(spent) == 0, now)
	for i, m := range messages {
		if q.isSpent(m) {
			return fmt.Errorf("%s is delivered after %d receives", m.body, m.receives)
		}
		m.receives, m.firstReceived, m.hiddenUntil = m.receives+1, cmp.Or(m.firstReceived, now), now+seconds*second
		m.handle = &sqsHandle{got.Messages[i].ReceiptHandle, q, m, now}
		p.handles = append(p.handles, m.handle)
		err = cmp.Or(err, m.matches(&got.Messages[i]))
	}
	return err
}

// repeatReceive sends the last attempt id again, if that must repeat some messages (SQ36).
func (p *sqsPlay) repeatReceive() error {
	now := p.now.Load()
	want := slices.DeleteFunc(slices.Clone(p.handles), func(h *sqsHandle) bool { return h.receivedAt != p.attemptAt })
	changed := slices.ContainsFunc(want, func(h *sqsHandle) bool {
		return h.m.handle != h || !h.q.has(h.m) || h.m.hiddenUntil != p.attemptEnd || p.attemptEnd <= now
	})
	if len(want) == 0 || changed || !p.source.fifo || now > p.attemptAt+sqsDedupWindow {
		return nil
	}
	p.note("repeat the last attempt")
	var got struct{ Messages []sqsReceived }
	request := object{"ReceiveRequestAttemptId": fmt.Sprint(p.attemptAt), "AttributeNames": []string{"All"}}
	err := p.must("ReceiveMessage", want[0].q.name, request, &got)
	same := func(m sqsReceived, h *sqsHandle) bool { return m.ReceiptHandle == h.text && h.m.matches(&m) == nil }
	if err == nil && !slices.EqualFunc(got.Messages, want, same) {
		err = fmt.Errorf("the repetition of %d messages is %+v", len(want), got.Messages)
	}
	p.attemptEnd = now + want[0].q.timeout*second
	for _, h := range want {
		h.m.hiddenUntil = p.attemptEnd
	}
	return err
}

func (m *sqsMessage) matches(got *sqsReceived) error {
	a := &got.Attributes
	if m.dedupID != "" && a.MessageDeduplicationID != m.dedupID {
		return fmt.Errorf("%s has the deduplication id %s, want %s", m.body, a.MessageDeduplicationID, m.dedupID)
	}
	if got.Body != m.body || a.MessageGroupID != m.group || a.Receives != m.receives || m.sequence != "" && a.SequenceNumber != m.sequence ||
		a.Sent != m.sentAt/millisecond || a.FirstReceived != m.firstReceived/millisecond {
		return fmt.Errorf("got %+v, want %+v", *got, *m)
	}
	return nil
}

// followRedrives finds out which of the spent messages a receive has moved. It need move them all only if it
// delivers nothing, which deliver checks.
func (p *sqsPlay) followRedrives(q *sqsQueue, spent []*sqsMessage) error {
	if len(spent) == 0 {
		return nil
	}
	page, err := p.b.Query.Messages(context.Background(), inspect.MessagesQuery{Tenant: state.DefaultTenant, Queue: &q.deadLetters.name, Limit: 1000})
	if err != nil {
		return err
	}
	for _, m := range spent {
		if slices.ContainsFunc(page.Messages, func(moved inspect.Message) bool { return moved.ID.String() == m.id }) {
			p.note("redriven: %s", m.body)
			q.redrive(m)
		}
	}
	return nil
}

func (p *sqsPlay) delete() error {
	return p.settle("DeleteMessage", p.someHandles(), func(h *sqsHandle, _ object) string { return h.delete(p.now.Load()) })
}

func (p *sqsPlay) changeVisibility() error {
	return p.settle("ChangeMessageVisibility", p.someHandles(), func(h *sqsHandle, entry object) string {
		seconds := pick(p.Rand, int64(0), 0, 0, 1, 1, 4, 4, 20, 20, 200)
		if p.oneIn(30) {
			seconds = sqsMaxTimeout - p.Int64N(3)
		}
		entry["VisibilityTimeout"] = seconds
		return h.changeVisibility(seconds, p.now.Load())
	})
}

// someHandles returns handles of one queue in any order, most of them of messages in flight.
func (p *sqsPlay) someHandles() (some []*sqsHandle) {
	q := p.queue()
	all := slices.DeleteFunc(slices.Clone(p.handles), func(h *sqsHandle) bool { return h.q != q })
	last := slices.DeleteFunc(slices.Clone(all), func(h *sqsHandle) bool { return h.m.handle != h || !q.has(h.m) })
	live := slices.DeleteFunc(slices.Clone(last), func(h *sqsHandle) bool { return h.m.hiddenUntil <= p.now.Load() })
	for range pick(p.Rand, 1, 1, 2, 3, 6) {
		if from := pick(p.Rand, all, last, live, live, live); len(from) > 0 {
			some = append(some, pick(p.Rand, from...))
		}
	}
	return some
}

// settle sends an entry for each handle. apply completes the entry, changes the model, and returns the code that it expects.
func (p *sqsPlay) settle(action string, handles []*sqsHandle, apply func(*sqsHandle, object) string) error {
	if len(handles) == 0 {
		return nil
	}
	var entries []object
	var want, got []string
	for _, h := range handles {
		entry := object{}
		want = append(want, apply(h, entry))
		p.note("%s %s of %.4f %v", action, h.m.body, float64(h.receivedAt-startTime)/1e6, entry)
		entry["ReceiptHandle"], entries = h.text, append(entries, entry)
	}
	results, err := p.each(action, handles[0].q.name, entries)
	for _, r := range results {
		got = append(got, r.Code)
	}
	if err == nil && !slices.Equal(got, want) {
		err = fmt.Errorf("%s: the codes are %q, want %q", action, got, want)
	}
	return err
}

// pop takes messages through queend's own API, completes the first few and hands the others back. That ends their
// handles, and on a standard queue it counts as a receive (SQ35).
func (p *sqsPlay) pop() error {
	ctx, tenant, q, most := context.Background(), state.DefaultTenant, p.queue(), pick(p.Rand, 1, 3, 10)
	res, err := p.b.Consumer.Pop(ctx, consume.PopRequest{Tenant: tenant, Queue: q.name, Batch: most, Partitions: most})
	if err != nil {
		return err
	}
	var ids []string
	var acks []consume.AckItem
	for _, m := range res.Messages {
		ids = append(ids, m.ID.String())
		acks = append(acks, consume.AckItem{TxnID: m.TxnID, Partition: m.PartitionUUID.String(), Lease: res.LeaseID.String(), Signal: consume.Completed, DelayMS: -1})
	}
	acks = acks[:p.IntN(len(acks)+1)]
	p.note("pop %d from %s: %d messages, %d completed", most, q.name, len(ids), len(acks))
	messages, err := q.deliver(ids, most, true, p.now.Load())
	for i, m := range messages {
		if !q.fifo {
			m.receives, m.firstReceived = m.receives+1, cmp.Or(m.firstReceived, p.now.Load())
		}
		if m.handle = nil; i < len(acks) {
			q.remove(m)
		}
	}
	for i := 0; err == nil && i < len(acks); i++ { // one by one, because a batch may have a deduplication id twice
		_, err = p.b.Consumer.Ack(ctx, tenant, "", acks[i:i+1])
	}
	if err == nil {
		_, err = p.b.Consumer.Release(ctx, tenant, res.LeaseID.String())
	}
	return err
}

func (p *sqsPlay) wait() error {
	seconds := pick(p.Rand, int64(1), 1, 1, 2, 2, 3, 5, 10, 30, 70, 290)
	if p.oneIn(40) {
		seconds = 25 * 3600 // empty partitions are removed
	}
	p.note("wait %d s", seconds)
	return p.advance(seconds * second)
}

// maintain flushes, writes a checkpoint, runs the move task and removes completed messages, as far as each is due.
func (p *sqsPlay) maintain() error {
	p.note("maintain")
	return cmp.Or(p.b.Maintain(), p.followMoves())
}

func (p *sqsPlay) reopen() error {
	crash := p.oneIn(2)
	p.note("restart, crash: %t", crash)
	return p.restart(crash)
}

// drain receives and deletes all that is left, after a crash.
func (p *sqsPlay) drain() error {
	p.note("crash and drain")
	err := cmp.Or(p.restart(true), p.advance(sqsMaxTimeout*second))
	for _, q := range []*sqsQueue{p.source, p.target} {
		for err == nil && len(q.messages) > 0 {
			err = p.step(func() error {
				p.handles = nil
				if err := p.receiveFrom(q, 10, 30); err != nil {
					return err
				}
				slices.Reverse(p.handles)
				return p.settle("DeleteMessage", p.handles, func(h *sqsHandle, _ object) string { return h.delete(p.now.Load()) })
			})
		}
	}
	return err
}
