package deadletter

import (
	"cmp"
	"context"
	"strconv"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// Tasks take turns, so that a long one does not hold up the others. Each turn waits until its moves are durable.
const (
	turnMessages = 256 // and as many partitions
	turnBytes    = 1 << 20

	maxTaskTime = 36 * state.Hour // as in SQS
)

// run is what this broker knows of a running task. All of it can be found again after a restart.
type run struct {
	*RedriveTask
	svc     *Redriver
	history *history
	version int64 // of the row of the history

	surveyed bool
	pending  []queend.PartitionID          // those that may have messages to move, in the order of their next visits
	refusal  string                        // why the first message that cannot move has stayed
	passed   int64                         // the messages that have moved or expired
	sweeps   map[queend.PartitionID]*sweep // of the pending partitions that hold jobs
	swept    int64                         // how far their first rounds have come, together

	second      int64 // since the start, at the last turn
	movedBefore int64 // the value of Moved when that second began
}

// Run moves messages until every task has ended, has used up its rate for this second, or must wait.
func (svc *Redriver) Run() (failure error) {
	svc.running.Lock()
	defer svc.running.Unlock()
	for again := true; again && svc.engine.Plans() && !svc.engine.Tasks.Stopping(); {
		again = false
		runs, err := svc.findRuns()
		failure = cmp.Or(failure, err)
		for _, r := range runs {
			advanced, err := r.turn()
			again, failure = again || advanced, cmp.Or(failure, err)
		}
	}
	return failure
}

// findRuns returns a run for each running task.
func (svc *Redriver) findRuns() (all []*run, err error) {
	space := state.Key{Tenant: state.DefaultTenant, Space: tasksSpace}
	known := svc.runs
	svc.runs = map[int64]*run{}
	svc.engine.LockedFor(engine.TaskRedrive, func() {
		rec := svc.engine.Begin()
		for row := range svc.state.Rows.WithPrefix(space, "") {
			r := known[row.Version]
			if row.Expires == state.Never && (r == nil || !r.isCurrent()) {
				var failure error
				r, failure = svc.resume(rec, &row)
				err = cmp.Or(err, failure)
			}
			if r != nil {
				all, svc.runs[row.Version] = append(all, r), r
			}
		}
		svc.engine.Commit(rec)
	})
	return all, err
}

// resume returns a run for the row of a running task. If its queue was deleted, it plans removing its rows instead.
func (svc *Redriver) resume(rec *state.Record, row *state.Row) (*run, error) {
	number, err := strconv.ParseUint(row.Name, 10, 64)
	if err != nil {
		return nil, err
	}
	id := queend.QueueID(number)
	if svc.state.Queues[id] == nil {
		rec.Add(&state.RowGone{Key: row.Key})
		rec.Add(&state.RowGone{Key: keyOf(countSpace, id)})
		return nil, nil
	}
	h, err := svc.load(svc.state.Queues[id])
	if err != nil {
		return nil, err
	}
	return &run{RedriveTask: &h.tasks[0], svc: svc, history: h, version: row.Version}, nil
}

// isCurrent reports whether the task is still running, and its queue exists. The caller holds the lock.
func (r *run) isCurrent() bool {
	s, q := r.svc.state, r.history.queue
	row, _ := s.Rows.Get(keyOf(tasksSpace, q.ID))
	return row.Version == r.version && s.Queues[q.ID] == q
}

// group returns the group whose messages move, or nil if none may move now. The caller holds the lock.
func (r *run) group() *state.Group {
	s, g := r.svc.state, r.history.queue.Groups[state.QueueMode]
	heldBack := s.Maintenance || s.PopMaintenance || s.Held() || r.svc.engine.Disk.Refusal() != nil
	frozen := r.svc.engine.FrozenUntil(r.history.queue.QueueKey) != nil
	if heldBack || frozen || g == nil || g.Paused(r.svc.engine.Now()) || !r.isCurrent() {
		return nil
	}
	return g
}

// turn moves some messages, and reports whether the task has come closer to its end.
func (r *run) turn() (advanced bool, err error) {
	if err := r.survey(); err != nil {
		return false, err
	}
	var left budget
	r.svc.engine.LockedFor(engine.TaskRedrive, func() { left = r.budget() })
	passed, pending := r.passed+r.swept, len(r.pending)
	for visits := min(pending, turnMessages); visits > 0 && left.remains() && err == nil; visits-- {
		var done bool
		done, err = r.visit(r.pending[0], &left)
		if done {
			delete(r.sweeps, r.pending[0])
		} else {
			r.pending = append(r.pending, r.pending[0])
		}
		r.pending = r.pending[1:]
	}
	r.svc.engine.LockedFor(engine.TaskRedrive, func() { err = cmp.Or(err, r.endIfOver()) })
	err = cmp.Or(err, r.svc.engine.Log.Wait(context.Background(), r.svc.engine.Log.Last()))
	advanced = r.passed+r.swept > passed || len(r.pending) < pending
	return advanced && err == nil, err
}

// survey finds the partitions with a backlog, once.
func (r *run) survey() error {
	if r.surveyed {
		return nil
	}
	r.pending, r.sweeps = nil, map[queend.PartitionID]*sweep{}
	note := func(_ *store.IDLookup, p *state.Partition) bool {
		backlog := p.Retained()
		if g := p.Queue.Groups[state.QueueMode]; g != nil {
			pos, _ := delivery.PositionOf(nil, g, p) // an estimate can only be too early
			backlog = pos.Lag(g, p)
		}
		if backlog > 0 {
			r.pending = append(r.pending, p.ID)
		}
		return true
	}
	ctx := engine.WithTask(context.Background(), engine.TaskRedrive)
	q := r.history.queue
	err := r.svc.scanner.Busy(ctx, q, func() bool { return q.SumsCover(q.Groups[state.QueueMode]) }, note, nil)
	r.surveyed = err == nil
	return err
}

// budget is how many messages a turn may still move, and how many bytes it may still read.
type budget struct{ messages, bytes int64 }

func (b *budget) remains() bool { return b.messages > 0 && b.bytes > 0 }

// budget begins a turn. The caller holds the lock.
func (r *run) budget() budget {
	if second := (r.svc.engine.Now() - r.Started) / state.Second; second != r.second {
		r.second, r.movedBefore = second, r.Moved
	}
	switch {
	case r.group() == nil:
		return budget{}
	case r.PerSecond > 0:
		return budget{min(turnMessages, r.movedBefore+r.PerSecond-r.Moved), turnBytes}
	}
	return budget{turnMessages, turnBytes}
}

// endIfOver ends the task if nothing is left that it can move. The caller holds the lock.
func (r *run) endIfOver() error {
	switch {
	case !r.isCurrent():
	case len(r.pending) == 0 && r.refusal == "":
		return r.svc.end(r.history, completed, "")
	case len(r.pending) == 0:
		return r.svc.end(r.history, failed, r.refusal)
	case r.history.queue.Groups[state.QueueMode] == nil:
		return r.svc.end(r.history, failed, "The default group of the source queue was deleted.")
	case r.svc.engine.Now() > r.Started+maxTaskTime:
		return r.svc.end(r.history, failed, "The task has not ended within 36 hours.")
	}
	return nil
}
