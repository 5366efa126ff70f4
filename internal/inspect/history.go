package inspect

import (
	"context"
	"log/slog"
	"runtime"
	"slices"

	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/state"
	"queend/internal/store"
)

// SampleBacklogs adds the backlog of each active queue to the traffic history. It walks only over
// the queues that have changed since their last sample.
func (svc *Service) SampleBacklogs() {
	var queues []*state.Queue
	svc.engine.LockedFor(engine.TaskHistory, func() {
		now := svc.engine.Now()
		for _, q := range svc.state.Queues {
			if !q.IsInternal() && traffic.WantsBacklog(q, now) {
				queues = append(queues, q)
			}
		}
	})
	slices.SortFunc(queues, state.CompareQueues)
	for i := 0; i < len(queues) && !svc.engine.Tasks.Stopping(); i++ {
		svc.sampleBacklog(queues[i])
	}
}

// sampleBacklog records the largest lag of a queue's groups, or without a group all its messages.
func (svc *Service) sampleBacklog(q *state.Queue) {
	var changes uint64
	var groups []*state.Group
	var due bool
	svc.engine.LockedFor(engine.TaskHistory, func() {
		counters, now := traffic.Of(q), svc.engine.Now()
		changes, groups = counters.Changes, slices.Collect(q.ActiveGroups)
		if messages, current := traffic.KnownBacklog(q); current {
			svc.traffic.NoteBacklog(q, changes, messages)
		} else if due = now >= counters.NextSample; due {
			counters.NextSample = now + int64(q.Busy()*len(groups))*restPerVisit
		}
	})
	if !due {
		return
	}
	ctx := engine.WithTask(context.Background(), engine.TaskHistory)
	var backlog int64
	if len(groups) == 0 {
		svc.eachPartition(engine.TaskHistory, q, q.WalkBusy, func(p *state.Partition) { backlog += p.Retained() })
	}
	for _, g := range groups {
		var lag int64
		if _, err := svc.walk(ctx, g, "", skipFinished, func(s *standing, _ int64) { lag += s.lag }); err != nil {
			svc.engine.Tasks.LogFailure(slog.LevelWarn, "the backlog of a queue could not be sampled", err, "queue",
				q.Name)
			return
		}
		backlog = max(backlog, lag)
	}
	svc.engine.LockedFor(engine.TaskHistory, func() { svc.traffic.NoteBacklog(q, changes, backlog) })
}

// eachPartition calls visit, which needs no disk, for a view of each partition of a walk, in short holds of the lock.
func (svc *Service) eachPartition(
	job engine.TaskKind, q *state.Queue, begin func() state.Walk, visit func(*state.Partition),
) {
	svc.engine.LockedFor(job, func() {
		for walk := begin(); ; svc.engine.Unlocked(runtime.Gosched) {
			for p := range svc.state.Partitions.Views(slices.Values(walk.Next(store.ScanStepFor(q)))) {
				visit(p)
			}
			if walk.Done() {
				return
			}
		}
	})
}
