package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
)

const (
	ledgerQueue = "ledger"
	ledgerParts = 4
)

// ledger pushes numbered messages and records what the cluster says about each. Unlike the search
// for a linearization, its checks take the same time however many outcomes are unknown.
type ledger struct {
	mu       sync.Mutex
	messages []*message
	ends     [ledgerParts]int // each partition is known to have this many messages
	consumed [ledgerParts]int // the acks of this many messages have succeeded
	acked    int              // pushes
	refused  int              // pushes that were answered with no_leader
	reads    int
}

// message is what the clients know about one message.
type message struct {
	Number  int
	Offset  int  // -1 until a push is acknowledged
	Unknown bool // a push may have stored it, or may yet
}

func (m *message) part() int { return m.Number % ledgerParts }

// hasID reports whether the message has a transaction id. A client never repeats one without, so it
// is stored twice only if a member repeats it.
func (m *message) hasID() bool { return m.Number%3 != 0 }

func (m *message) payload() string { return strconv.Itoa(m.Number) + strings.Repeat(".", m.Number%200) }

func (l *ledger) locked(fn func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fn()
}

func (l *ledger) newMessage() (m *message) {
	l.locked(func() {
		m = &message{Number: len(l.messages), Offset: -1}
		l.messages = append(l.messages, m)
	})
	return m
}

func (l *ledger) acknowledged() (n int) {
	l.locked(func() { n = l.acked })
	return n
}

// nextNumber returns the number that the next new message will get.
func (l *ledger) nextNumber() (n int) {
	l.locked(func() { n = len(l.messages) })
	return n
}

// acknowledgedFrom counts the acknowledged messages whose number is at least first.
func (l *ledger) acknowledgedFrom(first int) (n int) {
	l.locked(func() {
		for _, m := range l.messages[first:] {
			if m.Offset >= 0 {
				n++
			}
		}
	})
	return n
}

func (l *ledger) end(part int) (n int) {
	l.locked(func() { n = l.ends[part] })
	return n
}

// push sends a message once.
func (l *ledger) push(ctx context.Context, url string, m *message) error {
	item := map[string]any{"queue": ledgerQueue, "partition": strconv.Itoa(m.part()), "payload": m.payload()}
	if m.hasID() {
		item["transactionId"] = strconv.Itoa(m.Number)
	}
	var answer []struct {
		Status string
		Offset *int
	}
	end := l.end(m.part())
	err := call(ctx, "POST", url+"/api/v1/push", map[string]any{"items": []any{item}}, &answer)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		m.Unknown = m.Unknown || !didNothing(err)
		if errors.Is(err, errNoLeader) {
			l.refused++
		}
		return err
	}
	if len(answer) != 1 || answer[0].Offset == nil || answer[0].Status != "queued" && answer[0].Status != "duplicate" {
		return fmt.Errorf("the push of message %d was answered with %+v", m.Number, answer)
	}
	m.Offset = *answer[0].Offset
	l.ends[m.part()] = max(l.ends[m.part()], m.Offset+1)
	l.acked++
	if answer[0].Status == "queued" && m.Offset < end {
		return fmt.Errorf("lost write: message %d got offset %d of partition %d, which had %d messages before", m.Number, m.Offset, m.part(), end)
	}
	return nil
}

// fetched is a part of a partition.
type fetched struct {
	Records       []struct{ Payload string }
	HighWatermark int
	Error         string
}

func fetch(ctx context.Context, url string, part, offset int) (fetched, error) {
	var answer struct{ Entries []fetched }
	entry := map[string]any{"queue": ledgerQueue, "partition": strconv.Itoa(part), "offset": offset, "maxBytes": 1 << 20}
	if err := call(ctx, "POST", url+"/api/v1/fetch", map[string]any{"entries": []any{entry}}, &answer); err != nil {
		return fetched{}, err
	}
	if len(answer.Entries) != 1 {
		return fetched{}, fmt.Errorf("a fetch was answered with %+v", answer)
	}
	return answer.Entries[0], nil
}

// readEnd checks that a read sees every message that any client knew of when the read began.
func (l *ledger) readEnd(ctx context.Context, url string, part int) error {
	end := l.end(part)
	if end == 0 {
		return nil
	}
	got, err := fetch(ctx, url, part, end)
	if err != nil {
		return err
	}
	if got.HighWatermark < end {
		return fmt.Errorf("stale read: %s says that partition %d has %d messages, but it had %d before (%s)", url, part, got.HighWatermark, end, got.Error)
	}
	l.locked(func() { l.ends[part], l.reads = max(l.ends[part], got.HighWatermark), l.reads+1 })
	return nil
}

// consume pops and acks one batch, and checks that it has no message that was acked before. Only one
// client may call it.
func (l *ledger) consume(ctx context.Context, url string) error {
	var batch struct {
		LeaseID  string
		Messages []struct {
			TransactionID, PartitionID string
			Partition                  int `json:",string"`
			Offset                     int
		}
	}
	const pop = "/api/v1/pop/queue/" + ledgerQueue + "?batch=200&partitions=1&leaseSeconds=1&wait=true&timeout=100"
	if err := call(ctx, "GET", url+pop, nil, &batch); err != nil || len(batch.Messages) == 0 {
		return err
	}
	first, last := batch.Messages[0], batch.Messages[len(batch.Messages)-1]
	if first.Offset < l.consumed[first.Partition] {
		return fmt.Errorf("lost ack: offset %d of partition %d was delivered again", first.Offset, first.Partition)
	}
	item := map[string]any{"transactionId": last.TransactionID, "partitionId": last.PartitionID, "leaseId": batch.LeaseID, "status": "completed"}
	var answer []struct{ Success bool }
	err := call(ctx, "POST", url+"/api/v1/ack/batch", map[string]any{"acknowledgments": []any{item}}, &answer)
	if err == nil && len(answer) == 1 && answer[0].Success {
		l.consumed[last.Partition] = last.Offset + 1
	}
	return err
}

// audit reads all partitions through one member, when the clients have ended, and checks them.
func (l *ledger) audit(ctx context.Context, url string) error {
	var stored [ledgerParts][]string
	for part := range stored {
		for more := true; more; {
			got, err := fetch(ctx, url, part, len(stored[part]))
			if err != nil {
				return err
			}
			for _, r := range got.Records {
				stored[part] = append(stored[part], r.Payload)
			}
			more = len(got.Records) > 0
		}
	}
	return l.check(stored)
}

// check requires every acknowledged message once, at its offset, and no message that was refused.
// The order follows from the check of each offset in push.
func (l *ledger) check(stored [ledgerParts][]string) error {
	offsets := map[int]int{}
	for part, payloads := range stored {
		if len(payloads) < l.ends[part] {
			return fmt.Errorf("lost write: partition %d has %d messages, but had %d", part, len(payloads), l.ends[part])
		}
		for offset, payload := range payloads {
			n, err := strconv.Atoi(strings.TrimRight(payload, "."))
			if err != nil || n < 0 || n >= len(l.messages) || l.messages[n].payload() != payload || l.messages[n].part() != part {
				return fmt.Errorf("offset %d of partition %d has %q, which nobody pushed there", offset, part, payload)
			}
			if earlier, twice := offsets[n]; twice {
				return fmt.Errorf("duplicate: message %d is at the offsets %d and %d", n, earlier, offset)
			}
			offsets[n] = offset
		}
	}
	for _, m := range l.messages {
		switch offset, found := offsets[m.Number]; {
		case m.Offset >= 0 && (!found || offset != m.Offset):
			return fmt.Errorf("lost write: message %d is not at offset %d of partition %d", m.Number, m.Offset, m.part())
		case m.Offset < 0 && found && !m.Unknown:
			return fmt.Errorf("message %d was refused, but is at offset %d of partition %d", m.Number, offset, m.part())
		}
	}
	return nil
}
