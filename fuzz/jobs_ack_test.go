package fuzz

import (
	"cmp"
	"fmt"
	"slices"

	"queend"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// jobAck is an item with the delivery that it names.
type jobAck struct {
	jobDelivery
	item consume.AckItem
}

func (r *jobRun) live(d jobDelivery) bool { return r.holds(d.task, d.under) }

// someDeliveries returns deliveries of different jobs to one group. Most of them have a live lease.
func (r *jobRun) someDeliveries(g *jobGroup) (some []jobDelivery) {
	all := those(r.handed, func(d jobDelivery) bool { return d.group == g })
	for range 1 + r.IntN(4) {
		from := all
		if r.ordered || !r.oneIn(5) {
			from = those(all, r.live)
		}
		from = those(from, func(d jobDelivery) bool {
			return !slices.ContainsFunc(some, func(other jobDelivery) bool { return other.task == d.task })
		})
		if r.reuses {
			from = those(from, func(d jobDelivery) bool {
				isClearByID := r.live(d) && !r.hasTwin(d)
				return isClearByID || !d.handle.IsZero()
			})
		}
		if len(from) > 0 {
			some = append(some, pick(r.Rand, from...))
		}
	}
	return some
}

func (r *jobRun) ackOf(d jobDelivery, signal consume.Signal) jobAck {
	id := cmp.Or(pick(r.Rand, d.handle, d.handle, queend.ID{}), r.partitions[d.partition])
	if r.reuses { // its id may mean another job too
		id = cmp.Or(d.handle, id)
	}
	item := consume.AckItem{TxnID: []byte(d.id), Partition: id.String(), Signal: signal, DelayMS: -1}
	if !d.under.IsZero() {
		item.Lease = d.under.String()
	}
	if signal == consume.Failed || signal == consume.Retry {
		item.DelayMS = r.number(-1, -1, 0, 5000, 3600_000)
	}
	if r.follows && signal == consume.Completed && item.Lease != "" && r.oneIn(2) {
		item.Result = fmt.Append(nil, len(r.trace))
	}
	if signal != consume.Completed && r.oneIn(2) {
		item.Error = fmt.Sprint("error ", r.IntN(100))
	}
	r.log("ack %s: %v, signal %v, delay %d, %q, handle %t, lease %q",
		d.group.name, d.modelJob, signal, item.DelayMS, item.Error, id == d.handle, item.Lease)
	return jobAck{d, item}
}

func (r *jobRun) signal() consume.Signal {
	return pick(r.Rand, consume.Completed, consume.Completed, consume.Completed,
		consume.Failed, consume.Failed, consume.Failed, consume.Retry, consume.DLQ)
}

func (r *jobRun) ack() {
	g := pick(r.Rand, r.groups...)
	some := r.someDeliveries(g)
	known := those(g.tasks, func(t *task) bool { return !r.partitions[t.partition].IsZero() })
	if !r.ordered && len(known) > 0 && r.oneIn(12) { // it may never have been delivered
		some = []jobDelivery{{task: pick(r.Rand, known...)}}
	}
	var acks []jobAck
	for _, d := range some {
		if !r.ordered && r.oneIn(8) && !r.inBatch(d.task) { // that would split the ack of a batch into two calls
			d.under = queend.ID{}
		}
		needsLease := r.doomed(d.task) || r.reuses
		if !d.under.IsZero() || !needsLease {
			acks = append(acks, r.ackOf(d, r.signal()))
		}
	}
	r.sendAcks(acks)
}

func (r *jobRun) complete(all []jobDelivery) {
	var acks []jobAck
	for _, d := range all {
		acks = append(acks, r.ackOf(d, consume.Completed))
	}
	r.sendAcks(acks)
}

// accepts reports whether an item settles its job. A removed job cannot become a dead letter (R31).
func (r *jobRun) accepts(a *jobAck) bool {
	unfilable := a.removed && r.givesUp(a.task, a.item.Signal)
	return r.maySettle(a.task, a.under, a.item.Signal) && !unfilable
}

func (r *jobRun) sendAcks(acks []jobAck) {
	if len(acks) == 0 {
		return
	}
	var items []consume.AckItem
	for i := range acks {
		items = append(items, acks[i].item)
	}
	group := acks[0].group.name
	if !slices.ContainsFunc(items, func(it consume.AckItem) bool { return it.Lease == "" }) {
		group = r.sentName(acks[0].group)
	}
	results, err := r.h.b.Consumer.Ack(r.h.ctx, state.DefaultTenant, group, items)
	r.must(err)
	var ended []*task
	for i, got := range results {
		a := &acks[i]
		ended = append(ended, r.batchEndedBy(a)...)
		finished := a.done || r.doomed(a.task)
		switch repeats := finished && a.item.Signal == consume.Completed; {
		case got.Error == "consumer not found":
			r.require(a.deliveries == 0, "R33: the group has popped %v", a.task)
		case r.accepts(a):
			r.require(got.Success && !got.Noop, "P2: the ack of %v gets %+v", a.task, got)
			r.applyAck(a, got.DLQ)
		case repeats && a.under.IsZero(): // nothing is left to tell whether a removed job was done
			r.require(got.Noop || a.removed, "P2: the repeated ack of %v gets %+v", a.task, got)
		case got.Success:
			r.require(repeats && got.Noop, "P2: the ack of %v must fail, and gets %+v", a.task, got)
		}
	}
	r.endBatches(ended, acks)
}

// batchOf returns the jobs that ordered delivery has leased together with one, and that the lease still holds.
func (r *jobRun) batchOf(t *task) (batch []*task) {
	for _, d := range r.handed {
		wasOrdered := d.handle.IsZero() && !d.byReceive
		if wasOrdered && d.under == t.lease && d.partition == t.partition && r.live(d) {
			batch = append(batch, d.task)
		}
	}
	return batch
}

func (r *jobRun) inBatch(t *task) bool { return len(r.batchOf(t)) > 0 }

func (r *jobRun) batchEndedBy(a *jobAck) []*task {
	if a.item.Signal == consume.Completed || !r.accepts(a) {
		return nil
	}
	return r.batchOf(a.task)
}

// endBatches hands back the jobs of batches with a nack, unless an item has named them (P11).
func (r *jobRun) endBatches(jobs []*task, acks []jobAck) {
	for _, t := range jobs {
		names := func(a jobAck) bool { return a.task == t && r.maySettle(t, a.under, a.item.Signal) }
		if r.running(t) && !slices.ContainsFunc(acks, names) {
			r.handBack(t, &consume.AckItem{Signal: consume.Retry})
		}
	}
}

func (r *jobRun) applyAck(a *jobAck, filed bool) {
	r.require(filed == r.givesUp(a.task, a.item.Signal), "R26: the ack of %v has dlq %t", a.task, filed)
	switch a.item.Signal {
	case consume.Completed:
	case consume.Retry:
		a.life.endAttempt("postponed", a.item.Error, r.now)
	default:
		a.life.endAttempt("failed", a.item.Error, r.now)
	}
	switch {
	case filed:
		a.lastError = orText(a.item.Error, a.lastError)
		r.giveUp(a.task, failed)
	case a.item.Signal == consume.Completed:
		a.done = true
		a.life.complete(r.now, string(a.item.Result))
	case a.cancelledAt() != 0: // which leaves it doomed
		r.handBack(a.task, &consume.AckItem{Signal: consume.Retry})
	default:
		r.handBack(a.task, &a.item)
	}
}

// transaction settles some jobs and pushes one, all or nothing.
func (r *jobRun) transaction() {
	g, next := pick(r.Rand, r.groups...), r.newJob()
	r.log("transaction")
	if r.reuses { // a duplicate would roll it back
		r.reuse(next, nil)
		next.replaces = true
	}
	ops, valid := []consume.TxnOp{{Push: new(r.itemOf(next))}}, true
	var acks []jobAck
	var ended []*task
	for _, d := range those(r.someDeliveries(g), func(d jobDelivery) bool { return !d.under.IsZero() }) {
		a := new(r.ackOf(d, r.signal()))
		acks, ops = append(acks, *a), append(ops, consume.TxnOp{Ack: &a.item, Group: g.name})
		ended = append(ended, r.batchEndedBy(a)...)
		valid = valid && r.accepts(a)
	}
	got, err := r.h.b.Consumer.Transaction(r.h.ctx, state.DefaultTenant, nil, ops, nil, consume.Riders{})
	r.must(err)
	r.require(got.Success == valid, "P2: the transaction gets %+v", got)
	if !valid {
		return
	}
	wereRunning := those(r.unfinished(next.name()), r.running)
	for i, a := range acks {
		r.applyAck(&a, got.Results[1+i].DLQ)
	}
	r.endBatches(ended, acks)
	isEnded := len(r.groups) == 1 && len(r.unfinished(next.name())) == 0
	if !isEnded {
		next.follows = wereRunning
	}
	r.accept(next, false, got.Results[0].MessageID, got.Results[0].Partition)
}

// someLease returns a delivery by an ordinary pop, and the jobs that its lease still holds.
func (r *jobRun) someLease() (d jobDelivery, held []*task, found bool) {
	some := r.someDeliveries(pick(r.Rand, r.groups...))
	if len(some) == 0 || some[0].under.IsZero() || some[0].byReceive {
		return d, nil, false
	}
	return some[0], r.tasks(func(t *task) bool { return r.holds(t, some[0].under) }), true
}

// extend extends a lease, on all its jobs or on one (P5).
func (r *jobRun) extend() {
	d, held, found := r.someLease()
	if !found {
		return
	}
	var only []queend.ID
	if !d.handle.IsZero() && r.oneIn(2) {
		only, held = []queend.ID{d.handle}, those(held, func(t *task) bool { return t == d.task })
	}
	seconds := r.number(1, 30, 600)
	r.log("extend %v by %d s, only %v: %t", d.under, seconds, d.modelJob, only != nil)
	got, err := r.h.b.Consumer.Extend(r.h.ctx, state.DefaultTenant, d.under.String(), seconds, only)
	r.must(err)
	r.verifyRenewal(&got, d.under)
	held = those(held, func(t *task) bool { return r.now < r.runLimit(t) })
	r.require(len(got.Renewed) == len(held), "P5: %d jobs are renewed, want %v", len(got.Renewed), held)
	for _, t := range held {
		r.require(got.Earliest <= r.runLimit(t)-millisecond || near(got.Earliest, r.runLimit(t)), "A21: %+v", got)
		t.until = outlast(max(t.until, r.now+seconds*second), r.runLimit(t))
	}
}

func (r *jobRun) release() {
	d, held, found := r.someLease()
	if !found {
		return
	}
	r.log("release %v", d.under)
	released, err := r.h.b.Consumer.Release(r.h.ctx, state.DefaultTenant, d.under.String())
	r.must(err)
	r.require(released == len(held), "P5: %d jobs are released, want %v", released, held)
	for _, t := range held {
		t.until = r.now
		if r.maxDeliveries == 0 {
			t.survive()
		}
	}
	r.advance(millisecond) // the leases end at the time of their record, which is ahead of the clock
}

// settle completes jobs by their receipts, or changes their timeouts.
func (r *jobRun) settle() {
	some := those(r.someDeliveries(r.groups[0]), func(d jobDelivery) bool { return d.byReceive })
	req := &consume.SettleRequest{Tenant: state.DefaultTenant, Queue: jobQueue, MaxSeconds: 30 * 86400}
	req.Late = r.oneIn(2)
	for _, d := range some {
		receipt := consume.Receipt{Partition: r.partitions[d.partition], Offset: d.offset, Lease: d.under}
		change := consume.ReceiptChange{Receipt: receipt, Complete: r.oneIn(2), Seconds: r.number(0, 3, 600)}
		r.log("settle %v, late %t: %+v", d.modelJob, req.Late, change)
		req.Changes = append(req.Changes, change)
	}
	results, err := r.h.b.Consumer.Settle(r.h.ctx, req)
	r.must(err)
	for i, d := range some {
		applied := results[i] == consume.ReceiptApplied
		mayBeLate := req.Late && d.open() // the model of the SQS API knows when exactly
		allowed := applied && mayBeLate
		r.require(allowed || applied == r.live(d), "SQ37: the receipt of %v gets %d", d.task, results[i])
		if isLate := !r.running(d.task); applied && isLate && d.cancelledAt() != 0 {
			d.life.finish(r.now, cancelled)
		} else if applied && req.Changes[i].Complete {
			d.life.complete(r.now, "")
		}
		if applied {
			d.done, d.until = req.Changes[i].Complete, r.now+req.Changes[i].Seconds*second
		}
	}
	r.advance(millisecond) // as in release
}
