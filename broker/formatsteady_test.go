package broker

import (
	"fmt"

	"queend/internal/core/state"
)

// steadyInventory is the part of an inventory that format 5 adds. It is empty for earlier formats.
func steadyInventory(s *state.State) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	if len(s.Clock.Steps()) == 0 {
		return nil
	}
	for _, step := range s.Clock.Steps() {
		add("step of the clock %+v", step)
	}
	for p := range s.Partitions.All() {
		if created := s.Clock.CreatedAt(p.UUID, p.LastPush); created != s.Clock.Wall(p.LastPush) {
			add("floor of %q/%q %d", p.Queue.Name, p.Name, created)
		}
		for cur := range p.Cursors.All() {
			if cur.Inflight != nil && cur.Inflight.Errors != nil {
				add("errors of %q/%q %+v", p.Queue.Name, p.Name, *cur.Inflight.Errors)
			}
		}
	}
	for t := range s.Timers.From(state.Key{}) {
		add("timer %q %q named %v", t.Space, t.Name, t.Named)
	}
	return lines
}

// populateFormat5 stores what format 5 adds, under names that end with a stage.
func (r *rig) populateFormat5(stage string) {
	r.switchTo(Switches{})
	r.populateMovedTimer("moved-" + stage)
	r.populateEncryptedName("deleted-" + stage)
	r.populateWorkerErrors("errors-" + stage)
	r.populateClock("clock-" + stage)
}

// populateClock makes two steps of the clock, a floor, and a timer that format 4 cannot hold.
func (r *rig) populateClock(queue string) {
	e := r.b.engine
	for i, wrongBy := range []int64{Hour, 0} {
		e.Config.Wall = func() int64 { return e.Config.Now() + e.ClockLead() + wrongBy }
		r.must(e.FollowClock())
		r.pushTo(queue, "p", fmt.Sprint(i))
	}
	e.Config.Wall = nil
	r.switchTo(Switches{})
	r.pushItems([]PushItem{{Queue: queue, Payload: []byte("1"), Delay: &Delay{Micros: r.clock() + 30*Day + 7, Absolute: true}}})
}

// populateWorkerErrors makes a queue with jitter, a cursor with errors and a dead letter with one.
func (r *rig) populateWorkerErrors(queue string) {
	_, err := r.b.Configure(r.Context(), Configure{
		Tenant: DefaultTenant, Queue: queue, Settings: []Setting{{Name: "redeliveryJitterPercent", Int: 20}},
	})
	r.must(err)
	r.pushTo(queue, "p", "a", "b")
	failing := &popped{r, r.popReq(func(q *PopRequest) { q.Queue = queue })}
	failing.ack("a=failed:declined b=retry:busy")
	_, err = r.b.Skip(r.Context(), SkipRequest{Tenant: DefaultTenant, Queue: queue, Partition: "p", DeadLetter: true})
	r.must(err)
}
