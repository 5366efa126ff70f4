package broker

import (
	"fmt"
	"testing"

	"queend/internal/inspect/traffic"
)

// wantGauges checks the gauges of the only group on the only queue.
func (r *rig) wantGauges(want string) GroupGauges {
	r.Helper()
	g := r.b.Gauges()[0].Groups[0]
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
	r.later(Hour)
	r.push("b")
	r.later(Second)
	r.push("c")
	r.flushed()
	r.wantGauges("lag 2, leased 0, blocked 0, dead 1")
	r.later(Minute)
	if g := r.wantGauges("lag 2, leased 0, blocked 0, dead 1"); g.OldestAge/Second != 61 {
		t.Errorf("%+v", g)
	}
	r.popBy("w", 1, func(q *PopRequest) { q.LeaseSeconds = 600 })
	r.wantGauges("lag 2, leased 1, blocked 0, dead 1")
	r.later(6 * Minute)
	r.wantGauges("lag 2, leased 1, blocked 1, dead 1")
	r.pass(6 * Minute)
	r.wantGauges("lag 2, leased 0, blocked 0, dead 1")
	r.pop(1).ack("b=failed")
	r.wantGauges("lag 2, leased 0, blocked 0, dead 1")
	r.pop(1).ack("b=failed")
	r.wantGauges("lag 2, leased 0, blocked 1, dead 1")
	_, err := r.b.Seek(t.Context(), SeekRequest{Tenant: DefaultTenant, Queue: "q", To: SeekTarget{ToEnd: true}})
	r.must(err)
	if g := r.wantGauges("lag 0, leased 0, blocked 0, dead 1"); g.OldestAge != 0 || r.b.Gauges()[0].StoredBytes == 0 {
		t.Errorf("%+v", r.b.Gauges())
	}
}

func TestALargeQueueIsMeasuredInTheBackgroundAndOnlyForAScrape(t *testing.T) {
	r := newRig(t)
	var items []PushItem
	for _, name := range series("p", 2000) {
		items = append(items, PushItem{Queue: "q", Partition: name, Payload: []byte("1")})
	}
	_, err := r.b.Push(t.Context(), DefaultTenant, nil, items)
	r.must(err)
	for _, group := range series("g", 100) {
		r.popReq(func(q *PopRequest) { q.Group, q.Pinned, q.Partition = group, true, "none" })
	}
	r.b.inspect.RefreshGauges()
	if got := r.b.Gauges(); len(got) != 0 {
		t.Fatalf("measured before any scrape, or within one: %d queues", len(got))
	}
	r.b.inspect.RefreshGauges()
	r.push("a")
	r.wantGauges("lag 2000, leased 0, blocked 0, dead 0")
	r.b.inspect.RefreshGauges() // the queue has not rested yet
	r.wantGauges("lag 2000, leased 0, blocked 0, dead 0")
	r.later(Minute)
	r.b.inspect.RefreshGauges()
	r.wantGauges("lag 2001, leased 0, blocked 0, dead 0")
}

// wantBacklogs checks the backlog of q in each bucket of the last day, as "minutes ago:messages".
func (r *rig) wantBacklogs(step int64, want string) {
	r.Helper()
	all, err := r.b.Traffic(r.Context(), TrafficQuery{Tenant: DefaultTenant, From: r.now - Day, To: r.now + Minute, Step: step})
	r.must(err)
	got := ""
	for _, p := range all[0].Points {
		if messages, sampled := p.Backlog(); sampled {
			got += fmt.Sprintf("%d:%d ", (r.now-p.At)/Minute, messages)
		}
	}
	if got != want {
		r.Fatalf("backlogs %q, want %q", got, want)
	}
}

func TestTheHistoryKeepsTheBacklogOfActiveMinutes(t *testing.T) {
	r := historyRig(t, withHistory(90))
	minute := func() {
		r.later(Minute)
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
	_, err := r.b.Seek(t.Context(), SeekRequest{Tenant: DefaultTenant, Queue: "q", To: SeekTarget{ToEnd: true}})
	r.must(err)
	minute()
	r.wantBacklogs(Minute, "7:3 6:2 0:0 ")
	r.reopen()
	r.wantBacklogs(Minute, "7:3 6:2 0:0 ")
	r.later(3 * Hour) // now from disk
	r.wantBacklogs(5*Minute, "187:2 182:0 ")
}

func TestTheGaugesShowAPauseUntilItEnds(t *testing.T) {
	r := newRig(t)
	r.register()
	paused := func() bool { return r.b.Gauges()[0].Groups[0].Paused }
	before := paused()
	r.pauseUntil(r.now + Hour)
	during := paused()
	r.later(2 * Hour)
	if after := paused(); before || !during || after {
		t.Errorf("paused before %v, during %v, after %v", before, during, after)
	}
}
