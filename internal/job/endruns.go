package job

import (
	"log/slog"
	"slices"
	"strings"

	"queend/internal/disk/encryption"
	"queend/internal/engine"
	"queend/internal/job/journal"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

const (
	// runsPerRecord is how many runs one hold of the lock examines.
	runsPerRecord = 128
	// reportBytes bounds the results that it reports, apart from the last.
	reportBytes = 1 << 20
	// retryRunAfter is when a run is examined again whose state could not be read or changed.
	retryRunAfter = 10 * state.Second
)

// EndRuns examines the runs that may have ended (WF7). It reports a child to its parent, passes a cancel down to the
// children, and moves a run out of memory once neither a dead letter nor a descendant needs it.
func (svc *Service) EndRuns(task engine.TaskKind) {
	all, e := svc.Endings, svc.engine
	all.running.Lock()
	defer all.running.Unlock()
	var plans, isFirst bool
	var now int64
	var queues []state.QueueKey
	var runs state.View[state.Run]
	e.LockedFor(task, func() {
		plans, now = e.Plans() && !svc.state.Held(), e.Now()
		if plans {
			isFirst, all.scanned, all.underWay = !all.scanned, true, true
			queues, all.queues = all.queues, nil
		}
		if isFirst || len(queues) > 0 {
			runs = svc.state.Runs.Frozen()
		}
	})
	if !plans {
		return
	}
	x := &runEnder{reader: svc.newReader(engine.WithTask(e.Tasks.Context, task), Scope{})}
	if isFirst {
		x.examineEach(runs.From(state.Key{}))
	}
	for _, q := range queues {
		x.examineEach(runs.WithPrefix(state.Key{Tenant: q.Tenant, Space: q.Name}, ""))
	}
	x.examine(all.takeDue(now))
	// An ended child lets its parent go, and a cancel has children to examine. Traffic must not keep the task here.
	for range journal.MaxDepth {
		var noted []state.RunKey
		e.LockedFor(task, func() { noted, all.noted = all.noted, nil })
		x.hasFollowUp = false
		x.examine(noted)
		if !x.hasFollowUp {
			break
		}
	}
	e.LockedFor(task, func() { all.underWay = false })
}

func (all *endings) examineAt(key state.RunKey, at int64) {
	all.later[key], all.soonest = at, min(all.soonest, at)
}

// takeDue removes the runs from later whose time has come, and returns them in a fixed order.
func (all *endings) takeDue(now int64) (due []state.RunKey) {
	if now < all.soonest {
		return nil
	}
	all.soonest = state.Never
	for key, at := range all.later {
		if at <= now {
			due = append(due, key)
			delete(all.later, key)
		} else {
			all.soonest = min(all.soonest, at)
		}
	}
	slices.SortFunc(due, func(a, b state.RunKey) int { return strings.Compare(string(a.ID[:]), string(b.ID[:])) })
	return due
}

// runEnder is a round of EndRuns.
type runEnder struct {
	*reader
	hasFollowUp bool

	// What one record does.
	rec      *state.Record
	changed  []*changedRun
	byKey    map[state.RunKey]*changedRun
	bytes    int64
	toCancel []state.Run
}

type changedRun struct {
	state.Run
	reports      []journal.Entry // of its children
	isGone       bool
	passesCancel bool
}

func (x *runEnder) examineEach(runs func(func(state.Run) bool)) {
	var keys []state.RunKey
	for run := range runs {
		keys = append(keys, run.RunKey)
		if len(keys) == runsPerRecord {
			x.examine(keys)
			keys = keys[:0]
		}
	}
	x.examine(keys)
}

func (x *runEnder) examine(keys []state.RunKey) {
	for len(keys) > 0 && !x.svc.engine.Tasks.Stopping() {
		n := min(len(keys), runsPerRecord)
		done, err := x.examineSome(keys[:n])
		for i := 0; i < n && err != nil; i++ { // so that one damaged outcome does not hold up the others
			if _, err := x.examineSome(keys[i : i+1]); err != nil {
				x.postpone(keys[i], err)
			}
			done = n
		}
		keys = keys[done:]
	}
}

func (x *runEnder) postpone(key state.RunKey, cause error) {
	x.svc.Endings.examineAt(key, x.Now+retryRunAfter)
	if !x.svc.engine.Tasks.Stopping() {
		x.svc.engine.Tasks.LogFailure(slog.LevelError, "jobs: examining a job with steps failed", cause)
	}
}

// examineSome commits one record for the first of some runs, and returns for how many.
func (x *runEnder) examineSome(keys []state.RunKey) (done int, err error) {
	err = x.plan(func() (err error) {
		done, err = x.planRecord(keys)
		return err
	})
	x.release()
	x.Err = nil
	for i := 0; i < len(x.toCancel) && err == nil; i++ {
		x.cancelChild(&x.toCancel[i])
	}
	return done, err
}

func (x *runEnder) planRecord(keys []state.RunKey) (done int, err error) {
	x.changed, x.byKey, x.bytes, x.toCancel = nil, map[state.RunKey]*changedRun{}, 0, nil
	var runs []state.Run
	var positions []int
	for i, key := range keys {
		if run, found := x.State.Run(key); found && !slices.Contains(keys[:i], key) {
			runs, positions = append(runs, run), append(positions, i)
		}
	}
	statuses := x.statusOfRuns(runs)
	if !x.Ready || x.Err != nil {
		return 0, nil
	}
	x.rec, done = x.svc.engine.Begin(), len(keys)
	for i := range runs {
		if x.bytes > reportBytes {
			done = positions[i]
			break
		}
		x.settle(&runs[i], &statuses[i])
	}
	return done, x.commit()
}

// change returns the state in which the record leaves a run.
func (x *runEnder) change(run *state.Run) *changedRun {
	if x.byKey[run.RunKey] == nil {
		x.byKey[run.RunKey] = &changedRun{Run: *run}
		x.changed = append(x.changed, x.byKey[run.RunKey])
	}
	return x.byKey[run.RunKey]
}

// settle plans what follows from the state of one run.
func (x *runEnder) settle(run *state.Run, v *status) {
	var parent state.Run
	if run.HasParent() {
		parent, _ = x.State.Run(run.ParentKey())
	}
	isOver := v.State.Final()
	switch isCancelled := v.State == Cancelled || x.wasAskedToCancel(v); {
	case run.Cancelled:
	case isCancelled, parent.Cancelled && isOver:
		own := x.change(run)
		own.Cancelled, own.passesCancel = true, true
	case parent.Cancelled:
		x.toCancel = append(x.toCancel, *run)
	}
	delete(x.svc.Endings.later, run.RunKey)
	if !isOver {
		if v.changes != 0 {
			x.svc.Endings.examineAt(run.RunKey, v.changes)
		}
		return
	}
	if run.HasParent() && !run.Reported {
		x.change(run).Reported = true
		x.report(run, v, &parent)
	}
	if !run.Scheduled { // no cursor has passed a run that is only marked as cancelled, or whose group is deleted
		outcome.Release(x.svc.engine, x.rec, run.At)
	}
	x.removeOrphanedTimer(run)
	switch {
	case x.State.HasChildren(run.RunKey):
	case !v.mayResume():
		x.change(run).isGone = true
	case run.HasParent(): // after a retry it is a job of its own, whose new children no earlier cancel reaches
		own := x.change(run)
		own.Parent, own.Cancelled = state.Parent{}, false
	}
}

// wasAskedToCancel is also true of a job whose worker has completed it in spite of a cancel.
func (x *runEnder) wasAskedToCancel(v *status) bool {
	p := x.State.Partitions.Peek(v.subject.At.Partition)
	return p != nil && v.group != nil && outcome.MustStop(x.State, p, v.group, v.subject.At.Offset)
}

// removeOrphanedTimer adds the removal of a suspended job or a delayed child whose queue has been deleted.
func (x *runEnder) removeOrphanedTimer(run *state.Run) {
	if !run.Scheduled {
		return
	}
	t, pending := x.State.Timers.Get(run.TimerKey())
	endsWithQueue := t.Wakes || run.HasParent()
	if pending && endsWithQueue {
		x.rec.Add(&state.TimerGone{Key: t.Key})
	}
}

// report plans the entry for the end of a child.
func (x *runEnder) report(child *state.Run, v *status, parent *state.Run) {
	if x.State.Queues[parent.QueueID] == nil {
		return
	}
	to, keys := x.change(parent), x.svc.engine.Keys
	entry := journal.Entry{
		Kind: journal.Child, At: x.rec.Timestamp, Number: child.Parent.Number, Queue: child.Queue,
		ID: child.ID.String(), State: string(v.State),
	}
	stored := v.Result
	if v.State != Completed {
		stored = []byte(v.Error)
	}
	plain, decrypted := keys.Decrypt(stored)
	partition := child.Home
	if p := x.State.Partitions.Peek(child.At.Partition); p != nil {
		partition = p.Name
	}
	hasRoom := to.Journal.ChildBytes+sizeOf(to.reports)+int64(len(plain)+len(partition)) <= journal.MaxChildBytes
	switch lacksKey := !decrypted && encryption.IsMarked(stored); {
	case len(plain) == 0:
	case !hasRoom || lacksKey:
		entry.Omitted = true
	case v.State == Completed:
		entry.Partition, entry.Value = partition, string(plain)
	default:
		entry.Partition, entry.Error = partition, delivery.Shorten(string(plain), maxErrorBytes)
	}
	to.Confidential = to.Confidential || decrypted
	to.reports = append(to.reports, entry)
	to.ChildrenEnded++
	x.bytes += entry.Size()
}

// commit adds the changed runs to the record, and commits that.
func (x *runEnder) commit() error {
	e := x.svc.engine
	for _, run := range x.changed {
		if len(run.reports) > 0 {
			if err := x.appendTo(x.rec, &run.Run, &run.Journal, false, run.reports...); err != nil {
				return err
			}
			if run.IsAwaited() {
				x.wake(x.rec, &run.Run)
			}
		}
		// Nothing leads to the run of a cancelled timer, even while its children keep it in memory.
		isCancelledTimer := run.Scheduled && run.Cancelled
		isOutOfReach := run.isGone || isCancelledTimer
		if q := x.State.Queues[run.QueueID]; q != nil && isOutOfReach && run.HasJournal() {
			outcome.For(e, x.rec, outcome.AllGroups(q)).KeepRun(&run.Run)
		}
		if run.isGone {
			x.rec.Add(&state.RunGone{RunKey: run.RunKey})
		} else {
			x.rec.Add(&state.RunSet{Run: run.Run})
		}
	}
	parents := x.parentsOfChanged()
	e.Commit(x.rec)
	x.noteRelatives(parents)
	return nil
}

// parentsOfChanged returns the parents that the changed runs have before the record.
func (x *runEnder) parentsOfChanged() (parents []state.RunKey) {
	for _, run := range x.changed {
		if was, _ := x.State.Run(run.RunKey); was.HasParent() && !slices.Contains(parents, was.ParentKey()) {
			parents = append(parents, was.ParentKey())
		}
	}
	return parents
}

// noteRelatives notes the parents that have lost their last child, and the children that must be cancelled.
func (x *runEnder) noteRelatives(parents []state.RunKey) {
	all := x.svc.Endings
	before := len(all.noted)
	for _, parent := range parents {
		if !x.State.HasChildren(parent) {
			all.note(parent)
		}
	}
	for _, run := range x.changed {
		if run.passesCancel {
			all.noteChildren(run.RunKey, 0)
		}
	}
	x.hasFollowUp = x.hasFollowUp || len(all.noted) > before
}

// cancelChild cancels the job of a run. The observers then note it again.
func (x *runEnder) cancelChild(run *state.Run) {
	x.scope, x.hasFollowUp = Scope{Tenant: run.Tenant, Queue: run.Queue}, true
	ref := Ref{run.Home, []byte(run.TxnID)}
	err := x.plan(func() error {
		_, err := x.cancel(&ref)
		return err
	})
	x.release()
	x.Err = nil
	if err != nil {
		x.postpone(run.RunKey, err)
	}
}
