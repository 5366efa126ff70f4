package fsck

import (
	"fmt"
	"slices"

	"queend"
	"queend/index"
	"queend/internal/state"
)

// timersWithoutBody returns the pending timers whose body is not among the retained messages. Such a
// timer can never fire.
func timersWithoutBody(s *state.State) (timers []state.Timer) {
	for t := range s.Timers.From(state.Key{}) {
		p := s.Partitions.Get(t.Body.Partition)
		if p == nil || p.Queue.Name != state.TimersQueue || t.Body.Offset < p.Start || t.Body.Offset >= p.End {
			timers = append(timers, t)
		}
	}
	return timers
}

// timerName identifies a timer well enough to schedule it again.
func timerName(t *state.Timer) string {
	name := fmt.Sprintf("timer %q of queue %q, due %s", t.Name, t.Space, timeText(t.Due))
	if t.Tenant != state.DefaultTenant {
		name += ", of tenant " + t.Tenant.String()
	}
	return name
}

// timers reports each timer without a body.
func (v *verifier) timers() {
	for _, t := range timersWithoutBody(v.recovered.State) {
		v.report(Damage{Offset: -1, Text: timerName(&t) + ": its payload is missing"})
	}
}

// timersIn reports each timer whose body is in one of the damaged runs of a file.
func (v *verifier) timersIn(path string, bad []damagedRun) {
	runs := map[queend.PartitionID][]index.Run{}
	for _, r := range bad {
		runs[r.partition.ID] = append(runs[r.partition.ID], r.run)
	}
	for t := range v.recovered.State.Timers.From(state.Key{}) {
		holds := func(run index.Run) bool { return run.First <= t.Body.Offset && t.Body.Offset <= run.Last }
		if slices.ContainsFunc(runs[t.Body.Partition], holds) {
			v.report(Damage{File: path, Offset: -1, Text: timerName(&t) + ": its payload cannot be read"})
		}
	}
}

// dropTimers adds events that remove the timers without a body to the repair's record. The state
// already has the record's other events.
func (t *restorePoint) dropTimers(rec *state.Record) {
	t.lostTimers = timersWithoutBody(t.recovered.State)
	for i := range t.lostTimers {
		rec.Add(&state.TimerGone{Key: t.lostTimers[i].Key})
	}
}
