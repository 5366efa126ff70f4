package cluster

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	"queend"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/segment"
)

type simPartition struct{ queue, name string }

// Both groups consume the orders, and their transactions push the results.
var (
	simOrders  = []simPartition{{"orders", "p0"}, {"orders", "p1"}, {"orders", "p2"}}
	simResults = []simPartition{{"results", "p0"}, {"results", "p1"}}
	simGroups  = []string{"billing", "shipping"}
)

// simLedger is all that clients have sent and been told. No answer may contradict it.
type simLedger struct {
	messages     map[string]*simMessage
	stored       map[simPosition]*simMessage
	ends         map[simPartition]queend.Offset // after the highest offset that was seen
	transactions []*simTransaction
	purging      map[simPartition]int // requests that are under way

	completed      map[simDelivery]*simLease // under which it was
	mayBeCompleted map[simDelivery]bool
	filed          map[simDelivery]bool // as a dead letter
}

func newSimLedger() simLedger {
	return simLedger{
		messages: map[string]*simMessage{}, stored: map[simPosition]*simMessage{}, ends: map[simPartition]queend.Offset{},
		completed: map[simDelivery]*simLease{}, mayBeCompleted: map[simDelivery]bool{}, filed: map[simDelivery]bool{},
		purging: map[simPartition]int{},
	}
}

type simPosition struct {
	partition simPartition
	offset    queend.Offset
}

// simDelivery is a message for one group.
type simDelivery struct {
	simCursor
	offset queend.Offset
}

type simMessage struct {
	id        string
	partition simPartition
	earliest  queend.Offset // the end of the partition before it was sent
	offset    queend.Offset // NoOffset until it is seen
	sent      bool          // by a request that was not refused
	promised  bool          // by a transaction or the spool, whose results have no offset
	purged    bool          // perhaps
	sentAt    time.Duration
}

type simTransaction struct {
	lease   *simLease
	results [2]*simMessage
}

func (s *sim) newMessage(p simPartition) *simMessage {
	m := &simMessage{id: fmt.Sprint("id-", len(s.ledger.messages)), partition: p, earliest: s.ledger.ends[p], offset: queend.NoOffset, sentAt: s.now}
	s.ledger.messages[m.id] = m
	return m
}

func simPayload(id string) []byte { return []byte(`"` + strings.Repeat(id, 20) + `"`) }

func (m *simMessage) item() produce.PushItem {
	return produce.PushItem{Queue: m.partition.queue, Partition: m.partition.name, TxnID: []byte(m.id), Payload: simPayload(m.id)}
}

// observe takes note of an answer that shows a message at an offset.
func (s *sim) observe(p simPartition, offset queend.Offset, id string) {
	l, at := &s.ledger, simPosition{p, offset}
	m := l.messages[id]
	if !s.check(m != nil && m.partition == p, "%s is at %v, where it was not sent", id, at) {
		return
	}
	if other := l.stored[at]; other != nil {
		s.check(other == m, "%s is at %v, where %s was before", id, at, other.id)
	}
	s.check(m.offset == queend.NoOffset || m.offset == offset, "%s is at %v, and was at offset %d before", id, at, m.offset)
	s.check(offset >= m.earliest, "%s is at %v, but was sent when that offset was taken", id, at)
	m.offset, l.stored[at], l.ends[p] = offset, m, max(l.ends[p], offset+1)
}

func (s *sim) observeMessage(p simPartition, m *segment.Message) {
	s.check(bytes.Equal(m.Payload, simPayload(string(m.TxnID))), "%s has the payload %q", m.TxnID, m.Payload)
	s.observe(p, m.Offset, string(m.TxnID))
}

// complete takes note of an ack that has taken effect. A second one means that the first was lost.
func (s *sim) complete(d simDelivery, l *simLease) {
	first := s.ledger.completed[d]
	s.check(first == nil || first == l, "%v was completed under two leases", d)
	s.ledger.completed[d] = l
}

// auditMessages reads all messages, and compares them with the ledger. It runs in a task, when no
// request is under way.
func (s *sim) auditMessages() {
	for _, p := range append(simResults[:2:2], simOrders...) {
		s.check(s.readFrom(s.request, p, 0) == simDone, "%v cannot be read", p)
	}
	for _, p := range simArchive {
		s.check(s.bucket == nil || s.readOn(s.leader(), p), "%v cannot be read", p)
	}
	for _, m := range s.ledger.messages {
		s.check(m.sent || m.offset == queend.NoOffset, "CL17: %s was refused, but is at offset %d", m.id, m.offset)
		s.check(!m.promised || m.offset != queend.NoOffset || s.mayBeRemoved(m), "%s was acknowledged, but is missing", m.id)
	}
}

// auditDeliveries checks that transactions are whole, and that every message was either completed or
// filed, once for each group. It follows auditMessages, when no message is left to deliver.
func (s *sim) auditDeliveries() {
	l := &s.ledger
	for _, x := range l.transactions {
		stored := x.results[0].offset != queend.NoOffset
		s.check(stored == (x.results[1].offset != queend.NoOffset), "half of the transaction with %s is stored", x.results[0].id)
		if stored {
			s.reach("transactions")
			for _, m := range x.lease.Messages {
				s.complete(simDelivery{x.lease.simCursor, m.Offset}, x.lease)
			}
		}
	}
	letters := s.deadLetters()
	for d := range l.filed {
		s.check(letters[d], "the dead letter of %v is missing", d)
	}
	for _, p := range simOrders {
		for offset := range l.ends[p] {
			for _, group := range simGroups {
				d := simDelivery{simCursor{group, p}, offset}
				s.check(l.completed[d] == nil || !letters[d], "%v was both completed and filed", d)
				s.check(l.completed[d] != nil || l.mayBeCompleted[d] || letters[d], "%v was skipped", d)
			}
		}
	}
}

func (s *sim) deadLetters() map[simDelivery]bool {
	var page deadletter.DeadLetterPage
	outcome := s.request("list dead letters", func(ctx context.Context, b *simBroker) (err error) {
		page, err = b.replica.DeadLetters.DeadLetters(ctx, deadletter.DeadLetterQuery{Tenant: state.DefaultTenant, Queue: &simOrders[0].queue, Limit: 1000})
		return err
	})
	s.check(outcome == simDone && len(page.Letters) == page.Total, "the dead letters cannot be listed")
	letters := map[simDelivery]bool{}
	for _, letter := range page.Letters {
		d := simDelivery{simCursor{letter.Group, simPartition{letter.Queue, letter.Partition}}, letter.Offset}
		s.check(!letters[d], "%v was filed twice", d)
		s.observeMessage(d.partition, &segment.Message{Offset: letter.Offset, TxnID: letter.TxnID, Payload: letter.Payload})
		letters[d] = true
		s.reach("dead letters")
	}
	return letters
}

// delivered reports whether every group has completed the last message of every partition.
func (s *sim) delivered() bool {
	for _, p := range simOrders {
		for _, group := range simGroups {
			if s.ledger.completed[simDelivery{simCursor{group, p}, s.ledger.ends[p] - 1}] == nil {
				return false
			}
		}
	}
	return true
}
