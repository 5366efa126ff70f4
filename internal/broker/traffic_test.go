package broker

import (
	"testing"

	"queend/internal/inspect"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/test/shortcut"
)

// traffic adds up what q remembers.
func (r *rig) traffic() (sum traffic.Traffic) {
	r.Helper()
	all, err := shortcut.TrafficSeries(r.Context(), r.b.Telemetry,
		inspect.TrafficQuery{Tenant: state.DefaultTenant, To: state.Never, Step: state.Hour})
	r.must(err)
	for i := range all {
		for k := range all[i].Points {
			sum.Add(&all[i].Points[k].Traffic)
		}
	}
	return sum
}

func TestTrafficCountsWhatHappens(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	r.later(state.Second)
	r.pop(3).ack("a=completed b=failed c=completed")
	r.popReq(func(q *consume.PopRequest) { q.AutoAck = true })
	r.popReq()
	want := traffic.Traffic{
		PushRequests: 1, PushMessages: 3, PopMessages: 5, PopEmpty: 1, AutoAcked: 2, AckRequests: 1, AckSuccess: 2, AckFailed: 1,
		PartitionsCreated: 1, LagCount: 5, LagTotal: 5*state.Second - 5, LagMax: state.Second, PopRequests: 2,
	}
	got := r.traffic()
	got.LagTotal, got.LagMax, want.LagTotal, want.LagMax = 0, 0, 0, 0
	if got != want {
		t.Errorf("traffic %+v, want %+v", got, want)
	}
	if s := r.b.Telemetry.QueueStats(); len(s) != 1 || s[0].Last == nil || s[0].Last.PushMessages != 3 {
		t.Errorf("stats %+v", s)
	}
	r.later(6 * state.Minute)
	if s := r.b.Telemetry.QueueStats(); s[0].Last != nil {
		t.Errorf("a queue without traffic: %+v", s)
	}
}
