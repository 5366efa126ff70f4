package broker

import (
	"fmt"
	"testing"

	"queend/internal/inspect"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/shortcut"
)

// wantGauges checks the gauges of the only group on the only queue.
func (r *rig) wantGauges(want string) inspect.GroupGauges {
	r.Helper()
	g := r.b.Inspect.Gauges()[0].Groups[0]
	if got := fmt.Sprintf("lag %d, leased %d, blocked %d, dead %d", g.Lag, g.Leased, g.Blocked, g.DeadLetters); got != want {
		r.Fatalf("gauges %q, want %q", got, want)
	}
	return g
}

func TestGaugesFollowEveryChangeAndTheClock(t *testing.T) {
	r := newRig(t)
	r.register()
	r.wantGauges("lag 0, leased 0, blocked 0, dead 0")
	r.push("a")
	r.pop(1).ack("a=dlq")
	r.later(state.Hour)
	r.push("b")
	r.later(state.Second)
	r.push("c")
	r.flushed()
	r.wantGauges("lag 2, leased 0, blocked 0, dead 1")
	r.later(state.Minute)
	if g := r.wantGauges("lag 2, leased 0, blocked 0, dead 1"); g.OldestAge/state.Second != 61 {
		t.Errorf("%+v", g)
	}
	r.popBy("w", 1, func(q *consume.PopRequest) { q.LeaseSeconds = 600 })
	r.wantGauges("lag 2, leased 1, blocked 0, dead 1")
	r.later(6 * state.Minute)
	r.wantGauges("lag 2, leased 1, blocked 1, dead 1")
	r.pass(6 * state.Minute)
	r.wantGauges("lag 2, leased 0, blocked 0, dead 1")
	r.pop(1).ack("b=failed")
	r.wantGauges("lag 2, leased 0, blocked 0, dead 1")
	r.pop(1).ack("b=failed")
	r.wantGauges("lag 2, leased 0, blocked 1, dead 1")
	_, err := r.b.Admin.Seek(t.Context(),
		admin.SeekRequest{Tenant: state.DefaultTenant, Queue: "q", To: admin.SeekTarget{ToEnd: true}})
	r.must(err)
	if g := r.wantGauges("lag 0, leased 0, blocked 0, dead 1"); g.OldestAge != 0 ||
		r.b.Inspect.Gauges()[0].StoredBytes == 0 {
		t.Errorf("%+v", r.b.Inspect.Gauges())
	}
}

func TestALargeQueueIsMeasuredInTheBackgroundAndOnlyForAScrape(t *testing.T) {
	r := newRig(t)
	var items []produce.PushItem
	for _, name := range series("p", 2000) {
		items = append(items, produce.PushItem{Queue: "q", Partition: name, Payload: []byte("1")})
	}
	_, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, items)
	r.must(err)
	for _, group := range series("g", 100) {
		r.popReq(func(q *consume.PopRequest) { q.Group, q.Pinned, q.Partition = group, true, "none" })
	}
	r.b.Inspect.RefreshGauges()
	if got := r.b.Inspect.Gauges(); len(got) != 0 {
		t.Fatalf("measured before any scrape, or within one: %d queues", len(got))
	}
	r.b.Inspect.RefreshGauges()
	r.push("a")
	r.wantGauges("lag 2000, leased 0, blocked 0, dead 0")
	r.b.Inspect.RefreshGauges() // the queue has not rested yet
	r.wantGauges("lag 2000, leased 0, blocked 0, dead 0")
	r.later(state.Minute)
	r.b.Inspect.RefreshGauges()
	r.wantGauges("lag 2001, leased 0, blocked 0, dead 0")
}

// wantBacklogs checks the backlog of q in each bucket of the last day, as "minutes ago:messages".
func (r *rig) wantBacklogs(step int64, want string) {
	r.Helper()
	all, err := shortcut.TrafficSeries(r.Context(), r.b.Telemetry, inspect.TrafficQuery{Tenant: state.DefaultTenant, From: r.now - state.Day, To: r.now + state.Minute, Step: step})
	r.must(err)
	got := ""
	for _, p := range all[0].Points {
		if messages, sampled := p.Backlog(); sampled {
			got += fmt.Sprintf("%d:%d ", (r.now-p.At)/state.Minute, messages)
		}
	}
	if got != want {
		r.Fatalf("backlogs %q, want %q", got, want)
	}
}

func TestTheHistoryKeepsTheBacklogOfActiveMinutes(t *testing.T) {
	r := historyRig(t, withHistory(90))
	minute := func() {
		r.later(state.Minute)
		r.must(r.b.Maintain())
	}
	r.push("a", "b", "c")
	minute()
	r.pop(1).ack("a=completed")
	r.popAs("fast", 3).ack("c=completed")
	for range 5 {
		minute()
	}
	if traffic.WantsBacklog(r.part("p").Queue, r.now) {
		t.Error("an idle queue would be sampled again")
	}
	_, err := r.b.Admin.Seek(t.Context(),
		admin.SeekRequest{Tenant: state.DefaultTenant, Queue: "q", To: admin.SeekTarget{ToEnd: true}})
	r.must(err)
	minute()
	r.wantBacklogs(state.Minute, "7:3 6:2 0:0 ")
	r.reopen()
	r.wantBacklogs(state.Minute, "7:3 6:2 0:0 ")
	r.later(3 * state.Hour) // now from disk
	r.wantBacklogs(5*state.Minute, "187:2 182:0 ")
}

func TestTheGaugesShowAPauseUntilItEnds(t *testing.T) {
	r := newRig(t)
	r.register()
	paused := func() bool { return r.b.Inspect.Gauges()[0].Groups[0].Paused }
	before := paused()
	r.pauseUntil(r.now + state.Hour)
	during := paused()
	r.later(2 * state.Hour)
	if after := paused(); before || !during || after {
		t.Errorf("paused before %v, during %v, after %v", before, during, after)
	}
}
