package fuzz

import (
	"fmt"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/job/outcome"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/test/shortcut"
)

func (r *jobRun) wait() {
	r.advance(r.number(1, 1, 1, 2, 2, 5, 10, 10, 60, 3600) * second)
}

func (r *jobRun) restart() {
	op := restartOp{Crash: r.oneIn(2)}
	r.log("restart %+v", op)
	r.hangUp()
	r.must(op.run(r.h))
}

// maintain flushes, merges, makes checkpoints and applies retention, which may remove only what the options allow.
func (r *jobRun) maintain() {
	r.log("maintain")
	if r.reuses { // the round begins with that
		r.fire()
	}
	r.timeOut()
	r.must(r.h.b.Maintain())
	r.must(r.h.followErasures())
	r.followSweep()
	idWindow := max(r.window, r.keepCompleted, r.h.TxnWindow) * second
	if r.h.Offloads { // the ids of removed messages leave the node with them (OS21)
		idWindow = r.window * second
	}
	r.archive.trim(r.now, r.keepResults, idWindow)
	starts := map[string]queend.Offset{}
	for _, j := range r.jobs {
		if j.offset == 0 {
			entries := []inspect.FetchEntry{{Queue: jobQueue, Partition: j.partition, MaxBytes: 1}}
			got, err := r.h.b.Query.Fetch(r.h.ctx, inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: entries})
			r.must(err)
			starts[j.partition] = got[0].LogStart
		}
		if j.removed || j.offset >= starts[j.partition] {
			continue
		}
		outlived := func(seconds int64) bool { return seconds > 0 && j.pushed+seconds*second < r.now }
		owed := r.tasks(func(t *task) bool { return t.modelJob == j && r.owed(t) })
		completed := outlived(r.keepCompleted) && len(owed) == 0
		r.require(completed || outlived(r.retention), "P8: retention has removed %v", j)
		r.remove(j, outcome.ByRetention, func(t *task) bool { return r.running(t) && !t.received })
	}
	r.followReplacements()
	if r.reuses && r.h.Offloads {
		r.followOffloadedIDs()
	}
}

// remove ends a job for every group, except where it keeps its lease (P9).
func (r *jobRun) remove(j *modelJob, cause outcome.Cause, keepsLease func(*task) bool) {
	r.log("  removed %v", j)
	for _, t := range r.tasks(func(t *task) bool { return t.modelJob == j }) {
		if t.pending() || r.running(t) {
			t.life.interrupt()
		}
		r.passOver(t, cause)
		t.done = t.done || !keepsLease(t)
	}
	j.removed = true
}

// someMoment returns a time just before a push, or after all.
func (r *jobRun) someMoment() int64 {
	if len(r.jobs) == 0 || r.oneIn(4) {
		return r.now
	}
	return pick(r.Rand, r.jobs...).pushed
}

func (r *jobRun) purge() {
	before := r.someMoment()
	r.log("purge before %d", before-startTime)
	req := admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: jobQueue, Before: &before}
	got, err := r.h.b.Admin.Purge(r.h.ctx, req)
	r.must(err)
	old := those(r.jobs, func(j *modelJob) bool { return j.pushed < before })
	purged := those(old, func(j *modelJob) bool { return !j.removed })
	r.require(int(got.Messages) == len(purged), "A12: %d jobs are purged, want %d", got.Messages, len(purged))
	for _, j := range old {
		if slices.ContainsFunc(purged, func(other *modelJob) bool { return other.partition == j.partition }) {
			r.remove(j, outcome.ByPurge, func(*task) bool { return false })
		}
	}
}

func (r *jobRun) seek() {
	g, to := pick(r.Rand, r.groups...), r.someMoment()
	r.log("seek %s to %d", g.name, to-startTime)
	_, err := shortcut.SeekQueue(r.h.ctx, r.h.b.Admin, state.DefaultTenant, g.name, jobQueue, admin.SeekTarget{At: to})
	r.must(err)
	r.beginAt(g, to)
}

// beginAt forgets the states of all jobs (P9).
func (m *jobModel) beginAt(g *jobGroup, time int64) {
	for _, t := range g.tasks {
		if t.pushed >= time && !t.removed {
			t.life.reopen()
		} else {
			m.passOver(t, "")
		}
		if t.pushed >= time || !t.done {
			t.life.interrupt()
		}
		t.taskState = taskState{done: t.removed || t.pushed < time}
	}
}

// renewGroup deletes a group, whose next pop begins with the whole backlog.
func (r *jobRun) renewGroup() {
	g := pick(r.Rand, r.groups...)
	r.log("delete %s", g.name)
	r.hangUp() // which would register the group again
	_, err := shortcut.DeleteGroup(r.h.ctx, r.h.b.Admin, state.DefaultTenant, g.name, new(jobQueue), true)
	r.must(err)
	g.paused, g.limit, g.keyLimit, r.hasHeir = false, 0, 0, false
	r.beginAt(g, 0)
	for _, t := range g.tasks {
		t.life.forget()
	}
	g.registered = r.now
	r.popWith(g, consume.PopRequest{Batch: 1, LeaseSeconds: 10})
}

// addGroup registers a group that gets all retained jobs, except those that are cancelled or for another group.
func (r *jobRun) addGroup() {
	if len(r.groups) > 2 || r.onlyWorkers {
		return
	}
	g := &jobGroup{name: fmt.Sprint("late", len(r.groups)), registered: r.now}
	r.log("add %s", g.name)
	for _, j := range those(r.jobs, func(j *modelJob) bool { return j.only == nil }) {
		r.addTask(g, j).done = j.removed
	}
	r.groups = append(r.groups, g)
	r.popWith(g, consume.PopRequest{Batch: 1, LeaseSeconds: 10})
}

// restore goes on with a broker that is restored from the backup, which must change no job (OS14).
func (r *jobRun) restore() {
	if len(r.h.erasures) > 0 { // each round would log more after its shipment
		return
	}
	r.hangUp()
	r.advance(second) // until a shipment is due
	r.maintain()
	r.advance(second)
	r.maintain()
	r.log("restore")
	r.must(r.h.restore())
}

// skip finishes the oldest job of a partition, and no other.
func (r *jobRun) skip() {
	owed := r.tasks(r.owed)
	if len(owed) == 0 || r.ordered {
		return
	}
	some := pick(r.Rand, owed...)
	req := admin.SkipRequest{Tenant: state.DefaultTenant, Queue: jobQueue, Group: some.group.name}
	req.Partition, req.DeadLetter = some.partition, r.oneIn(2)
	got, err := r.h.b.Admin.Skip(r.h.ctx, req)
	r.must(err)
	t := r.find(req.Group, req.Partition, got.Offset)
	r.log("skip %s: %v", req.Group, t.modelJob)
	r.require(t.pending() && t.offset <= some.offset, "A12: %v is skipped", t)
	switch {
	case !req.DeadLetter || t.cancelledAt() != 0:
		t.life.pass(r.now, skipped, "")
	case t.getsNoLetter:
		t.life.finish(r.now, failed)
	default:
		r.giveUp(t, failed)
	}
	t.done = true
}

func (r *jobRun) pause() {
	g := pick(r.Rand, r.groups...)
	r.setPause(g, !g.paused && r.oneIn(3))
}

func (r *jobRun) setPause(g *jobGroup, paused bool) {
	r.log("pause %s: %t", g.name, paused)
	var err error
	if paused {
		target := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: jobQueue, Group: g.name}
		_, err = r.h.b.Admin.Pause(r.h.ctx, target, 0)
	} else {
		target := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: jobQueue, Group: g.name}
		_, err = r.h.b.Admin.Resume(r.h.ctx, target)
	}
	r.must(err)
	g.paused = paused
}

func (r *jobRun) setLimits() {
	if !r.limits {
		return
	}
	keyLimit := pick(r.Rand, 0, 1, 4)
	if r.switches { // the priorities of a pool share a key only while the queue is parallel
		keyLimit = 0
	}
	r.limit(pick(r.Rand, r.groups...), pick(r.Rand, 0, 2, 7), keyLimit)
}

func (r *jobRun) limit(g *jobGroup, limit, keyLimit int) {
	r.log("limit %s to %d, and each key to %d", g.name, limit, keyLimit)
	policy := state.FlowPolicy{KeySeparator: "/", Concurrency: int64(limit)}
	policy.PerKey.Concurrency = int64(keyLimit)
	var err error
	at := flowRef{jobQueue, g.name}.target()
	if limit+keyLimit == 0 {
		_, err = r.h.b.Admin.DeleteFlow(r.h.ctx, at)
	} else {
		_, err = r.h.b.Admin.SetFlow(r.h.ctx, at, policy)
	}
	r.must(err)
	g.limit, g.keyLimit = limit, keyLimit
}

// switchOver changes the kind of delivery, which must change the state of no job (P11).
func (r *jobRun) switchOver() {
	if r.ordered {
		r.leaveABatch(pick(r.Rand, r.groups...))
		r.makeParallel()
		return
	}
	err := r.configure(state.Setting{Name: "delivery", Text: "ordered"})
	r.log("ordered: %v", err)
	if refusal(err) == engine.CodeConflict {
		r.require(r.overtaken((*task).pending, func(t *task) bool { return !r.owed(t) }), "P11: %v", err)
		return
	}
	r.must(err)
	r.require(!r.overtaken(r.owed, func(t *task) bool { return t.done }), "P11: the switch back must be refused")
	r.ordered = true
	if r.poll != nil && r.poll.req.Pinned { // its name no longer stands for all priorities
		r.hangUp()
	}
}

// leaveABatch leases several new messages of each ordered partition, and completes some of them.
func (r *jobRun) leaveABatch(g *jobGroup) {
	hasRetries := slices.ContainsFunc(g.tasks, func(t *task) bool { return t.open() && !r.running(t) })
	if !hasRetries && g.limit == 0 {
		got := r.popWith(g, consume.PopRequest{Batch: 8, PerPartition: 5, Partitions: 3, LeaseSeconds: 10})
		r.complete(those(got, func(jobDelivery) bool { return r.oneIn(3) }))
	}
}

func (r *jobRun) makeParallel() {
	r.log("parallel")
	r.must(r.configure(state.Setting{Name: "delivery", Text: "parallel"}))
	r.ordered = false
}
