package timer

import (
	"queend/internal/job/outcome"
	"queend/internal/state"
)

// The job of a timer may have a journal or a parent (WF5). The caller of these functions holds the lock.

// runOf returns the run whose job a timer pushes.
func (svc *Service) runOf(f *firing) (state.Run, bool) {
	run, found := svc.state.RunOfTimer(f.Key)
	return run, found && run.TxnID == string(f.item.TxnID) && svc.state.Queues[run.QueueID] != nil
}

// isOrphan reports whether a timer is a suspended job or a child whose queue has been deleted. That has ended the job,
// so it must not create the queue again.
func (svc *Service) isOrphan(f *firing) bool {
	if _, found := svc.state.RunOfTimer(f.Key); !found {
		return f.Wakes
	}
	return svc.state.HasEndedWithQueue(&f.Timer)
}

// resume moves the runs of a step to the messages that the record has pushed, and then ends their timers.
func (svc *Service) resume(rec *state.Record, step []*firing) {
	for _, f := range step {
		if f.run != nil {
			all := outcome.AllGroups(svc.state.Queues[f.run.QueueID])
			outcome.For(svc.engine, rec, all).Resume(*f.run, f.pushed)
			svc.end(rec, f)
		}
	}
}
