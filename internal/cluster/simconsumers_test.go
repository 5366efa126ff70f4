package cluster

import (
	"context"
	"time"

	"queend/internal/broker"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/test/shortcut"
)

// simLeases holds every lease that a worker was granted.
type simLeases map[simCursor][]*simLease

// simCursor is a group on a partition.
type simCursor struct {
	group     string
	partition simPartition
}

// simLease is a lease as its holder knows it.
type simLease struct {
	simCursor
	*consume.PopResult

	// The holder relies on it in [from, until), in true time.
	from, until time.Duration
	returned    bool // the holder has sent a request that may have ended it
	over        bool // the holder was told so
}

// leaseEnd returns the true time at which some seconds from now are over by the clock of a member.
func (m *simMember) leaseEnd(seconds int64) time.Duration {
	return m.sim.now + time.Duration(float64(seconds)*float64(time.Second)/m.rate)
}

// simRounding allows for clocks that count whole microseconds, and timestamps that must differ.
const simRounding = time.Millisecond

// checkLeases checks that no two workers could rely on the same cursor at one time (CL2, CL15).
func (s *sim) checkLeases() {
	for cursor, leases := range s.leases {
		for i, a := range leases {
			for _, b := range leases[:i] {
				s.check(min(a.until, b.until)-max(a.from, b.from) < simRounding,
					"CL15: two leases on %v overlap: from %v to %v, and from %v to %v", cursor, b.from, b.until, a.from, a.until)
			}
		}
	}
}

// pop returns a lease on messages of the queue of orders, or nil.
func (s *sim) pop(send simSender, group string, seconds int64) *simLease {
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: simOrders[0].queue, Group: group, Batch: 1 + s.random.IntN(8), LeaseSeconds: seconds}
	l := &simLease{}
	outcome := send("pop", func(ctx context.Context, b *simBroker) (err error) {
		if s.network.rough && s.chance(0.5) {
			return s.poll(b, &req, l)
		}
		l.until = b.process.leaseEnd(seconds)
		req := req
		req.StillThere = func() bool { // the pop has waited for the read of another, and its lease begins only now
			l.until = b.process.leaseEnd(seconds)
			return true
		}
		l.PopResult, err = b.replica.Consumer.Pop(ctx, req)
		return err
	})
	if outcome != simDone || len(l.Messages) == 0 {
		return nil
	}
	l.simCursor, l.from = simCursor{group, simPartition{req.Queue, l.Messages[0].Partition}}, s.now
	s.trace("lease on %v from offset %d until %v", l.simCursor, l.Messages[0].Offset, l.until)
	s.check(s.now < l.until+simRounding, "CL16: a pop was granted a lease that had ended at %v", l.until)
	s.leases[l.simCursor] = append(s.leases[l.simCursor], l)
	for _, m := range l.Messages {
		s.observeMessage(l.partition, m.Message)
	}
	s.reach("leases")
	return l
}

// poll is a long poll in commit batches.
func (s *sim) poll(b *simBroker, req *consume.PopRequest, l *simLease) error {
	req.Wait, req.TimeoutMS = s.chance(0.5), 400
	woken := false
	batch := b.replica.BeginCommitBatch()
	poll, err := batch.Pop(req, func() { woken = true })
	for done := false; err == nil; batch = b.replica.BeginCommitBatch() {
		woken, l.until = false, b.process.leaseEnd(req.LeaseSeconds)
		l.PopResult, done, err = batch.Next(poll)
		s.sleep(0) // Next may have started a goroutine that reads
		if ended := batch.End(); err == nil && done {
			return ended
		}
		for err == nil && !woken {
			s.sleep(20 * time.Millisecond)
		}
	}
	return err
}

// extend renews a lease. One that was called over must stay so (CL16).
func (s *sim) extend(send simSender, l *simLease, seconds int64) (renewed bool) {
	var until time.Duration
	var count int
	outcome := send("extend", func(ctx context.Context, b *simBroker) (err error) {
		until = b.process.leaseEnd(seconds)
		count, _, err = shortcut.Extend(ctx, b.replica.Consumer, state.DefaultTenant, l.LeaseID.String(), seconds)
		return err
	})
	switch {
	case outcome != simDone:
		return false
	case count == 0:
		s.toldOver(l)
		return false
	}
	s.check(!l.over, "CL16: a lease on %v was called over, and then extended", l.simCursor)
	if !l.returned {
		l.until = max(l.until, until)
	}
	s.reach("leases extended")
	return true
}

func (s *sim) toldOver(l *simLease) {
	s.check(l.returned || s.now > l.until-simRounding, "CL15: a lease on %v that lasts until %v was called over", l.simCursor, l.until)
	l.over = true
	s.reach("leases called over")
}

func simAckItems(
	res *consume.PopResult, messages []consume.Delivered, signal consume.Signal,
) (items []consume.AckItem) {
	for _, m := range messages {
		items = append(items, consume.AckItem{
			TxnID: m.TxnID, Partition: m.PartitionUUID.String(), Lease: res.LeaseID.String(), Signal: signal, DelayMS: -1,
			Error: "declined", // a cursor stores it if the message is retried
		})
	}
	return items
}

// settle sends a request that ends a lease if call reports success.
func (s *sim) settle(send simSender, l *simLease, what string, call func(context.Context, *simBroker) (success bool, err error)) (_ simOutcome, success bool) {
	began := s.now
	outcome := send(what, func(ctx context.Context, b *simBroker) (err error) {
		success, err = call(ctx, b)
		return err
	})
	if outcome == simDone && !success {
		s.toldOver(l)
	} else if outcome != simRefused {
		// The repetition of an ack that had ended the lease succeeds again (R34).
		s.check(outcome == simUnknown || !l.over || l.returned, "CL16: a lease on %v was called over, and then its %s succeeded", l.simCursor, what)
		l.returned, l.until = true, min(l.until, began)
	}
	return outcome, outcome == simDone && success
}

// ack completes the messages of a lease, or fails the first one.
func (s *sim) ack(send simSender, l *simLease, signal consume.Signal) simOutcome {
	messages := l.Messages
	if signal != consume.Completed {
		messages = messages[:1]
	}
	items := simAckItems(l.PopResult, messages, signal)
	var results []consume.AckResult
	outcome, success := s.settle(send, l, "ack", func(ctx context.Context, b *simBroker) (bool, error) {
		err := s.inTurn(b, func(batch *broker.CommitBatch) (err error) {
			results, err = batch.Ack(ctx, state.DefaultTenant, l.group, items)
			return err
		}, func() (err error) {
			results, err = b.replica.Consumer.Ack(ctx, state.DefaultTenant, l.group, items)
			return err
		})
		return err == nil && results[0].Success, err
	})
	for _, m := range messages {
		switch d := (simDelivery{l.simCursor, m.Offset}); {
		case success && signal == consume.Completed:
			s.complete(d, l)
		case success && results[0].DLQ:
			s.ledger.filed[d] = true
		case outcome == simUnknown && signal == consume.Completed:
			s.ledger.mayBeCompleted[d] = true
		}
	}
	return outcome
}

// transact completes the messages of a lease, and pushes a result to each of two partitions.
func (s *sim) transact(l *simLease) simOutcome {
	x := simTransaction{l, [2]*simMessage{s.newMessage(simResults[0]), s.newMessage(simResults[1])}}
	s.ledger.transactions = append(s.ledger.transactions, &x)
	ops := []consume.TxnOp{{Push: new(x.results[0].item())}, {Push: new(x.results[1].item())}}
	for _, item := range simAckItems(l.PopResult, l.Messages, consume.Completed) {
		ops = append(ops, consume.TxnOp{Ack: &item, Group: l.group})
	}
	outcome, success := s.settle(s.request, l, "transaction", func(ctx context.Context, b *simBroker) (bool, error) {
		out, err := b.replica.Consumer.Transaction(ctx, state.DefaultTenant, nil, ops, nil, consume.Riders{})
		return out.Success, err
	})
	for _, m := range x.results {
		m.sent, m.promised = success || outcome == simUnknown, success
	}
	return outcome
}

// consume is a worker that handles one batch.
func (s *sim) consume() {
	seconds := simPick(s, []int64{1, 1, 2, 2, 3, 4, simMaxLease})
	l := s.pop(s.request, simPick(s, simGroups), seconds)
	if l == nil {
		return
	}
	s.sleep(s.between(0, 200*time.Millisecond))
	for s.chance(0.15) {
		s.sleep(s.between(0, 1500*time.Millisecond))
		s.extend(s.request, l, 1+s.random.Int64N(3))
	}
	if s.chance(0.15) { // the worker is too slow, and then keeps asking
		s.sleep(max(l.until-s.now, 0) + s.between(0, 300*time.Millisecond))
		for range 6 {
			if s.extend(s.request, l, 1) {
				break
			}
			s.sleep(s.between(0, time.Second))
		}
	}
	kind := s.random.IntN(10)
	for range 4 {
		var outcome simOutcome
		switch kind {
		case 0, 1:
			outcome = s.transact(l)
		case 2:
			outcome = s.ack(s.request, l, consume.Failed)
		case 3:
			outcome = s.ack(s.request, l, consume.DLQ)
		default:
			outcome = s.ack(s.request, l, consume.Completed)
		}
		if outcome == simDone {
			return
		}
		s.sleep(s.between(0, 1500*time.Millisecond))
	}
}
