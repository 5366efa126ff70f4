package fuzz

import (
	"fmt"
	"slices"
)

// The model of the SQS API (docs/rules/sqs-rules.md) shares nothing with the other one. It knows messages, groups and
// timeouts, and no partitions, cursors or leases. Times are in microseconds.

type sqsQueue struct {
	name           string
	fifo           bool
	timeout, delay int64 // seconds
	dedupByGroup   bool
	dedupByContent bool
	maxReceives    int64 // 0: no redrive policy
	deadLetters    *sqsQueue

	messages  []*sqsMessage // those that are still there, in order
	originals map[string]*sqsMessage
	sequences map[string]string // the last sequence number of each group
}

type sqsMessage struct {
	id, body, group   string
	sequence, dedupID string // "" if the model does not know it
	sentAt, dueAt     int64
	receives          int64
	firstReceived     int64
	hiddenUntil       int64
	handle            *sqsHandle // of its last delivery, if that was a receive
}

type sqsHandle struct {
	text       string
	q          *sqsQueue
	m          *sqsMessage
	receivedAt int64 // no two receives have the same
}

const (
	sqsDedupWindow = 300 * second
	sqsMaxTimeout  = 43_200 // seconds
)

// The codes of errors that the model expects.
const (
	sqsInvalid     = "InvalidParameterValue"
	sqsNotInflight = "AWS.SimpleQueueService.MessageNotInflight"
)

func (q *sqsQueue) clear() {
	q.messages, q.originals = nil, map[string]*sqsMessage{}
}

func (q *sqsQueue) has(m *sqsMessage) bool { return slices.Contains(q.messages, m) }

func (q *sqsQueue) remove(m *sqsMessage) {
	q.messages = slices.DeleteFunc(q.messages, func(other *sqsMessage) bool { return other == m })
}

// send stores a message unless it is a duplicate, and checks its id and its sequence number (SQ26 to SQ28).
func (q *sqsQueue) send(m *sqsMessage, dedupID string) error {
	if q.dedupByGroup {
		dedupID = m.group + " " + dedupID
	}
	if original := q.originals[dedupID]; q.fifo && original != nil && m.sentAt < original.sentAt+sqsDedupWindow {
		if m.id != original.id {
			return fmt.Errorf("a duplicate of %s has the id %s", original.id, m.id)
		}
		return nil
	}
	if last := q.sequences[m.group]; q.fifo && (len(m.sequence) < len(last) || len(m.sequence) == len(last) && m.sequence <= last) {
		return fmt.Errorf("the sequence number %q follows %q", m.sequence, last)
	}
	q.messages, q.originals[dedupID], q.sequences[m.group] = append(q.messages, m), m, m.sequence
	return nil
}

// runs returns the messages that can be delivered. Those of one run must come in their order: a run is a group
// without a message in flight, or one message of a standard queue (SQ31, SQ32).
func (q *sqsQueue) runs(now int64) (runs [][]*sqsMessage) {
	for _, m := range q.messages {
		blocks := func(other *sqsMessage) bool {
			return other.hiddenUntil > now && (other == m || q.fifo && other.group == m.group)
		}
		if m.dueAt > now || slices.ContainsFunc(q.messages, blocks) {
			continue
		}
		if i := slices.IndexFunc(runs, func(run []*sqsMessage) bool { return q.fifo && run[0].group == m.group }); i >= 0 {
			runs[i] = append(runs[i], m)
		} else {
			runs = append(runs, []*sqsMessage{m})
		}
	}
	return runs
}

// deliver checks that a response with these ids has only what it may, and returns its messages. A greedy one must
// also have all that it may, up to a number, unless delayed messages of a group may have seemed to fill it.
func (q *sqsQueue) deliver(ids []string, most int, greedy bool, now int64) (all []*sqsMessage, err error) {
	runs := q.runs(now)
	greedy = greedy && !(q.fifo && q.counts(now).Delayed > 0)
	var run []*sqsMessage
	for _, id := range ids {
		if len(run) == 0 || run[0].id != id {
			i := slices.IndexFunc(runs, func(run []*sqsMessage) bool { return run[0].id == id })
			if i < 0 {
				return nil, fmt.Errorf("%s is deleted, in flight, delayed or not next in its group", id)
			}
			if len(run) > 0 && greedy {
				return nil, fmt.Errorf("%s comes before the rest of another group", id)
			}
			run = runs[i]
			runs = slices.Delete(runs, i, i+1)
		}
		all, run = append(all, run[0]), run[1:]
	}
	if left := slices.Concat(append(runs, run)...); len(ids) > most || len(left) > 0 && (len(ids) == 0 || greedy && len(ids) < most) {
		return nil, fmt.Errorf("%d of at most %d messages were delivered, and %d withheld", len(ids), most, len(left))
	}
	return all, nil
}

func (q *sqsQueue) isSpent(m *sqsMessage) bool {
	return q.maxReceives > 0 && m.receives >= q.maxReceives
}

// spent returns the messages that are next in line and must not be delivered again (SQ42).
func (q *sqsQueue) spent(now int64) (all []*sqsMessage) {
	for _, run := range q.runs(now) {
		for ; len(run) > 0 && q.isSpent(run[0]); run = run[1:] {
			all = append(all, run[0])
		}
	}
	return all
}

// redrive moves a message to the dead-letter queue.
func (q *sqsQueue) redrive(m *sqsMessage) {
	q.remove(m)
	moved := *m
	moved.handle, moved.sequence, moved.firstReceived = nil, "", 0
	if q.fifo {
		moved.dedupID = m.id
	}
	q.deadLetters.messages = append(q.deadLetters.messages, &moved)
}

// delete returns the code of the error, or "".
func (h *sqsHandle) delete(now int64) string {
	switch {
	case !h.q.has(h.m):
	case h.q.fifo && (h.m.handle != h || h.m.hiddenUntil <= now):
		return sqsInvalid
	default:
		h.q.remove(h.m)
	}
	return ""
}

// changeVisibility returns the code of the error, or "".
func (h *sqsHandle) changeVisibility(seconds, now int64) string {
	switch {
	case !h.q.has(h.m), h.q.fifo && (h.m.handle != h || h.m.hiddenUntil <= now):
		return sqsInvalid
	case h.m.handle != h && (h.m.handle == nil || h.m.hiddenUntil <= now):
		return sqsNotInflight
	case seconds+(now-h.m.handle.receivedAt)/second > sqsMaxTimeout:
		return sqsInvalid
	}
	h.m.hiddenUntil = now + seconds*second
	return ""
}

// sqsCounts are the three counts of GetQueueAttributes.
type sqsCounts struct {
	Visible    int `json:"ApproximateNumberOfMessages,string"`
	NotVisible int `json:"ApproximateNumberOfMessagesNotVisible,string"`
	Delayed    int `json:"ApproximateNumberOfMessagesDelayed,string"`
}

// counts takes a message of a FIFO queue for not visible until the last timeout in its batch ends (SQ16, SQ40).
func (q *sqsQueue) counts(now int64) (c sqsCounts) {
	for _, m := range q.messages {
		holds := func(other *sqsMessage) bool {
			return other.hiddenUntil > now &&
				(other == m || q.fifo && other.group == m.group && m.handle != nil && m.handle.receivedAt == other.handle.receivedAt)
		}
		switch {
		case slices.ContainsFunc(q.messages, holds):
			c.NotVisible++
		case m.dueAt > now:
			c.Delayed++
		default:
			c.Visible++
		}
	}
	return c
}
