package job

import (
	"errors"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/journal"
	"queend/internal/job/outcome"
	"queend/internal/state"
	"queend/internal/store"
)

// A partition of journals is removed when it has none of a run in memory, and the retention of the others is over. A
// few jobs that sleep for long would keep all the rest on the disk, so their journals are moved out of it first.

// minJournalWaste is how many unused bytes a partition may have without being compacted.
const minJournalWaste = 64 << 10

// freeJournals does that for the outcomes of one queue.
func (svc *Service) freeJournals(hidden *state.Queue) error {
	var scope Scope
	var wasteful []queend.PartitionID
	var runs state.View[state.Run]
	svc.engine.LockedFor(engine.TaskSweep, func() {
		owner := svc.state.Queues[hidden.OutcomeOwner()]
		if owner == nil || svc.state.Queues[hidden.ID] == nil {
			return
		}
		scope, wasteful = Scope{Tenant: owner.Tenant, Queue: owner.Name}, svc.removeUnusedJournals(owner, hidden)
		if len(wasteful) > 0 {
			runs = svc.state.Runs.Frozen()
		}
	})
	if len(wasteful) == 0 || svc.engine.Disk.IsFull() {
		return nil
	}
	r := svc.newReader(engine.WithTask(svc.engine.Tasks.Context, engine.TaskSweep), scope)
	defer r.release()
	pacer := svc.store.NewPacer(engine.TaskSweep, store.Share, nil)
	var failed error
	for run := range runs.WithPrefix(state.Key{Tenant: scope.Tenant, Space: scope.Queue}, "") {
		if svc.engine.Tasks.Stopping() {
			break
		}
		if slices.Contains(wasteful, run.Journal.Last.Partition) {
			if err := r.moveJournal(run.RunKey); failed == nil && !errors.Is(err, errJournalChanged) {
				failed = err
			}
			pacer.Rest(0)
		}
	}
	return failed
}

// removeUnusedJournals commits the removal of the partitions that nothing needs. It returns those that have more waste
// than journals in use, so that a compaction never writes more than it frees.
func (svc *Service) removeUnusedJournals(owner, hidden *state.Queue) (wasteful []queend.PartitionID) {
	rec := svc.engine.Begin()
	expired := rec.Timestamp - owner.Options.ResultRetention() - outcome.JournalSlack
	for _, p := range svc.state.Partitions.PeekAll(slices.Collect(hidden.Walk().Rest())) {
		if !p.HoldsJournals() {
			continue
		}
		used := svc.state.JournalBytes(p.ID)
		isOld := p.Created+outcome.JournalPeriod < expired
		if used == 0 && p.LastPush < expired {
			rec.Add(&state.PartitionGone{ID: p.ID})
		} else if used > 0 && isOld && p.BytesFrom(p.Start)-used > max(used, minJournalWaste) {
			wasteful = append(wasteful, p.ID)
		}
	}
	svc.engine.Commit(rec)
	return wasteful
}

// moveJournal copies the journal of a run to a new partition, unless the job has ended for good. It leaves a journal
// that is growing to the next compaction.
func (r *reader) moveJournal(key state.RunKey) error {
	return r.rewriteOnce(&rewriting{
		moves: true,
		find: func() (state.Run, error) {
			run, found := r.State.Run(key)
			if !found {
				return run, errJournalChanged
			}
			if v := r.statusOfRun(&run); v.State.Final() && !v.mayResume() {
				return run, errJournalChanged
			}
			return run, nil
		},
		edit: func(entries []journal.Entry) ([]journal.Entry, error) { return entries, nil },
		commit: func(run *state.Run) error {
			rec := r.svc.engine.Begin()
			rec.Add(&state.RunSet{Run: *run})
			r.svc.engine.Commit(rec)
			return nil
		},
	})
}
