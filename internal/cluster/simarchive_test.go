package cluster

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"queend"
	"queend/internal/broker"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// The archive is a queue whose messages are offloaded, replayed, purged and expired.
var simArchive = []simPartition{{"archive", "p0"}, {"archive", "p1"}, {"archive", "p2"}}

// simArchiveRetention lets its messages be in the bucket for two of the days that begin with a jump.
const simArchiveRetention = 60 * time.Hour

var simArchiveSettings = []state.Setting{
	{Name: "offloadAfterSeconds", Int: 1}, {Name: "dedupWindowSeconds", Int: 1},
	{Name: "retentionEnabled", Bool: true}, {Name: "retentionSeconds", Int: int64(simArchiveRetention.Seconds())},
}

func (s *sim) createArchive() {
	s.do(func() {
		s.check(s.configure(simArchive[0].queue, simArchiveSettings...) == simDone, "the archive cannot be created")
	})
}

// pushToArchive pushes two messages to each partition. It does not repeat that, because the dedup window is short.
func (s *sim) pushToArchive() simOutcome {
	var messages []*simMessage
	for _, p := range slices.Concat(simArchive, simArchive) {
		messages = append(messages, s.newMessage(p))
	}
	return s.push(s.request, messages...)
}

func (s *sim) fillArchive() {
	s.awaitLeader()
	s.do(func() { s.check(s.pushToArchive() == simDone, "a push to the archive has failed") })
}

// purge removes the messages of a partition that are older than an age.
func (s *sim) purge(p simPartition, age time.Duration) simOutcome {
	s.ledger.purging[p]++
	outcome := s.request("purge", func(ctx context.Context, b *simBroker) error {
		before := b.process.wall() - age.Microseconds()
		_, err := b.replica.Admin.Purge(ctx, admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: p.queue, Partition: &p.name, Before: &before})
		return err
	})
	s.ledger.purging[p]--
	for _, m := range s.ledger.messages {
		m.purged = m.purged || m.partition == p && outcome != simRefused
	}
	return outcome
}

func (s *sim) mustPurge(p simPartition) {
	s.awaitLeader()
	s.do(func() { s.check(s.purge(p, -time.Hour) == simDone, "a purge has failed") })
}

func (s *sim) deleteArchive() {
	s.do(func() {
		s.mustRequest("delete the archive", func(ctx context.Context, b *simBroker) error {
			_, err := b.replica.Admin.DeleteQueue(ctx, state.DefaultTenant, simArchive[0].queue)
			return err
		})
	})
	for _, p := range simArchive {
		delete(s.ledger.ends, p)
	}
}

// mayBeRemoved allows an hour for the clocks of the members.
func (s *sim) mayBeRemoved(m *simMessage) bool {
	expired := m.partition.queue == simArchive[0].queue && s.now-m.sentAt > simArchiveRetention-time.Hour
	return expired || m.purged || s.ledger.purging[m.partition] > 0
}

// checkRemoved checks that a reader may have missed the messages in [from, end).
func (s *sim) checkRemoved(what string, p simPartition, from, end queend.Offset) {
	for offset := from; offset < end; offset++ {
		if m := s.ledger.stored[simPosition{p, offset}]; m != nil {
			s.check(s.mayBeRemoved(m), "%s has missed %s at offset %d of %v", what, m.id, offset, p)
		}
	}
}

// replayArchive consumes the archive as a new group. A pop is empty only when the group has had all messages, and one
// that fails moves no cursor (OS26).
func (s *sim) replayArchive() {
	s.serial++
	req := consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: simArchive[0].queue, Group: fmt.Sprint("replay-", s.serial), Batch: 20, Partitions: 1 + s.random.IntN(3), AutoAck: true,
	}
	defer s.request("end a replay", func(ctx context.Context, b *simBroker) error {
		_, _, err := b.replica.Admin.DeleteGroup(ctx, req.Tenant, req.Group, &req.Queue, true)
		return err
	})
	next := map[simPartition]queend.Offset{}
	for range 12 {
		var res *consume.PopResult
		ends, unavailable := maps.Clone(s.ledger.ends), false
		switch s.request("replay", func(ctx context.Context, b *simBroker) (err error) {
			reads := b.process.seen.coldReads
			res, err = b.replica.Consumer.Pop(ctx, req)
			if unavailable = simIsUnavailable(err); err == nil && len(res.Messages) > 0 && b.process.seen.coldReads > reads {
				s.reach("offload: pops of cold messages")
			}
			return err
		}) {
		case simUnknown:
			return
		case simRefused:
			if unavailable {
				s.reach("offload: pops that the bucket has failed")
			}
			s.sleep(s.between(0, time.Second))
			continue
		case simDone:
		}
		for _, m := range res.Messages {
			p := simPartition{req.Queue, m.Partition}
			s.observeMessage(p, m.Message)
			s.check(m.Offset >= next[p], "OS26: a replay has got offset %d of %v twice", m.Offset, p)
			s.checkRemoved("OS26: a replay", p, next[p], m.Offset)
			next[p] = m.Offset + 1
		}
		if len(res.Messages) == 0 {
			for _, p := range simArchive {
				s.checkRemoved("OS26: an empty pop", p, next[p], ends[p])
			}
			s.reach("offload: complete replays")
			return
		}
	}
}

// useArchive is a client. The last partition is never purged.
func (s *sim) useArchive() {
	switch n := s.random.IntN(20); {
	case n < 7:
		s.pushToArchive()
	case n < 9:
		if p := simPick(s, simArchive[:2]); s.ledger.ends[p] > 0 {
			s.purge(p, simPick(s, []time.Duration{0, 3 * time.Second, simDay + 3*time.Second}))
		}
	case n < 14:
		s.replayArchive()
	default:
		s.readOn(simPick(s, s.members), simPick(s, slices.Concat(simArchive, simOrders)))
	}
}

// readOn reads a partition on a member, even if that follows. It reports whether it could.
func (s *sim) readOn(m *simMember, p simPartition) bool {
	if b := m.serving(); b != nil {
		return s.requestTo(b, "read a partition", func(ctx context.Context, b *simBroker) error {
			_, err := s.readPartition(ctx, b.replica.Broker, p)
			return err
		}) == simDone
	}
	if m.process == nil || m.process.paused() {
		return false
	}
	b := m.process.currentBroker()
	if b == nil || b.term != 0 || b.retired() {
		return false
	}
	reads := m.process.seen.coldReads
	_, err := s.readPartition(context.Background(), b.replica.Broker, p)
	s.check(err == nil || b.explainsUnavailable(err), "OS23: reading %v on %v: %v", p, m, err)
	if err == nil && m.process.seen.coldReads > reads {
		s.reach("offload: cold reads on a follower")
	}
	return err == nil
}

// readPartition reads all retained messages of a partition, and compares them with the ledger if they are in it. It
// returns the end of the partition.
func (s *sim) readPartition(ctx context.Context, b *broker.Broker, p simPartition) (queend.Offset, error) {
	for from := queend.Offset(0); ; {
		entry := inspect.FetchEntry{Queue: p.queue, Partition: p.name, Offset: from, MaxBytes: 8 << 20}
		got, err := b.Query.Fetch(ctx,
			inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{entry}})
		if err != nil {
			return 0, err
		}
		f := &got[0]
		if from < f.LogStart {
			s.checkRemoved("OS23: a read", p, from, f.LogStart)
			from = f.LogStart
			continue
		}
		for i := range f.Records {
			m := &f.Records[i]
			s.check(m.Offset == from, "OS23: a read of %v has got offset %d for %d", p, m.Offset, from)
			if from++; s.ledger.messages[string(m.TxnID)] != nil {
				s.observeMessage(p, m)
			} else if p.queue == simArchive[0].queue {
				s.check(bytes.Equal(m.Payload, simPayload(string(m.TxnID))), "OS23: %s has the payload %q", m.TxnID, m.Payload)
			}
		}
		if from >= f.HighWatermark || !s.check(len(f.Records) > 0, "OS23: a read of %v ends at %d, before %d", p, from, f.HighWatermark) {
			return from, nil
		}
	}
}

// auditMembers reads all messages on every member. The cluster must have no faults.
func (s *sim) auditMembers() {
	partitions := simPartitionsOf(s.awaitAgreement().serving().replica.Broker)
	s.do(func() {
		for _, m := range s.members {
			for _, p := range partitions {
				s.check(s.readOn(m, p), "OS23: %v cannot be read on %v", p, m)
			}
		}
	})
}

// auditNode reads all messages of a single node.
func (s *sim) auditNode(what string, node *broker.Broker) {
	for _, p := range simPartitionsOf(node) {
		_, err := s.readPartition(context.Background(), node, p)
		s.require(err == nil, "%s cannot read %v: %v", what, p, err)
	}
}
