package broker

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/harness"
)

func (r *rig) backlog(query inspect.BacklogQuery) *inspect.BacklogReport {
	r.Helper()
	query.Tenant, query.Limit = state.DefaultTenant, max(query.Limit, 1)
	report, err := r.b.Inspect.Backlog(r.Context(), query)
	r.must(err)
	return report
}

// wantStatus checks the status and the backlog of the worst queue.
func (r *rig) wantStatus(want string) *inspect.QueueBacklog {
	r.Helper()
	q := r.backlog(inspect.BacklogQuery{}).Queues[0]
	if got := fmt.Sprint(q.Status, " ", q.Backlog); got != want {
		r.Fatalf("backlog %q, want %q: %+v", got, want, q)
	}
	return q
}

func TestTheStatusOfAQueueFollowsItsEventsAndTheClock(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	r.later(5 * state.Second)
	if q := r.wantStatus("no_group 3"); q.OldestAge/state.Second < 4 || !math.IsInf(q.DrainSeconds, 1) {
		t.Errorf("%+v", q)
	}
	r.pop(1).ack("a=completed")
	r.wantStatus("flowing 2")
	r.later(11 * state.Second)
	r.wantStatus("no_worker 2")
	r.later(state.Minute)
	leased := r.pop(1)
	r.wantStatus("behind 2")
	leased.ack("b=failed")
	r.wantStatus("behind 2")
	r.pop(1).ack("b=failed")
	r.wantStatus("blocked 2")
	r.pass(state.Minute)
	r.pop(2).ack("b=completed c=completed")
	r.wantStatus("flowing 0")
	r.later(3 * state.Minute)
	if q := r.wantStatus("idle 0"); q.Pushed != 3 || q.Consumed != 3 || q.ConsumePerSecond != 0 || q.DrainSeconds != 0 {
		t.Errorf("%+v", q)
	}
}

func TestDelayedMessagesAreNotBehind(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.DelayedProcessing = 600 })
	r.register()
	r.push("a", "b")
	r.pass(9 * state.Minute)
	r.wantStatus("flowing 2")
	r.pass(state.Minute + state.Second)
	r.popBy("w", 1, func(q *consume.PopRequest) { q.LeaseSeconds = 200 })
	r.wantStatus("flowing 2")
	r.later(state.Minute)
	r.wantStatus("behind 2")
}

func TestAQueueIsDrainedWhenItsSlowestGroupIs(t *testing.T) {
	r := newRig(t)
	r.push(series("m", 1000)...)
	r.later(3 * state.Minute)
	take := func(group string, n int) {
		r.popReq(func(q *consume.PopRequest) { q.Group, q.Batch, q.AutoAck, q.Mode = group, n, true, "all" })
	}
	take("fast", 500)
	take("slow", 100)
	r.later(10 * state.Second)
	if q := r.wantStatus("no_worker 900"); math.Round(q.DrainSeconds) != 90 {
		t.Errorf("900 messages at 10 a second: %+v", q)
	}
	r.push(series("n", 2000)...)
	if q := r.wantStatus("no_worker 2900"); !math.IsInf(q.DrainSeconds, 1) {
		t.Errorf("the slow group is losing ground: %+v", q)
	}
}

func TestTheBacklogIsSortedAndPagedWhileItsTotalsCoverAllMatches(t *testing.T) {
	r := newRig(t)
	r.pushTo("Shop.b", "p", "a")
	r.later(2 * state.Second)
	r.pushTo("shop.c", "p", "a", "b", "c")
	r.pushTo("shop.a", "p", "a", "b")
	r.pushTo("other", "p", "a")
	f := func(order inspect.BacklogOrder, offset int, want string) {
		t.Helper()
		report := r.backlog(inspect.BacklogQuery{Contains: "sHop", Sort: order, Limit: 2, Offset: offset})
		var names []string
		for _, q := range report.Queues {
			names = append(names, q.Queue)
		}
		if got := strings.Join(names, " "); got != want || report.Matched != 3 || report.Totals.Backlog != 6 {
			t.Errorf("%s from %d: %q, want %q: %+v", order, offset, got, want, report)
		}
	}
	f("worst", 0, "Shop.b shop.c")
	f("name", 1, "shop.a shop.c")
	f("backlog", 0, "shop.c shop.a")
	f("backlog", 2, "Shop.b")
	f("age", 9, "")
}

func TestALargeBusyQueueKeepsItsLastMeasurementUntilTheBackgroundHasANewOne(t *testing.T) {
	harness.SkipUnderRace(t)
	r := newRig(t)
	var items []produce.PushItem
	for _, name := range series("p", 2000) {
		items = append(items, produce.PushItem{Queue: "q", Partition: name, Payload: []byte("1")})
	}
	_, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, items)
	r.must(err)
	for _, group := range series("g", 110) {
		r.popReq(func(q *consume.PopRequest) { q.Group, q.Pinned, q.Partition = group, true, "none" })
	}
	if q := r.wantStatus("flowing 2000"); len(q.Groups) != 20 || len(r.backlog(inspect.BacklogQuery{Queue: new("q")}).Queues[0].Groups) != 110 {
		t.Errorf("%d groups", len(q.Groups))
	}
	r.push("a")
	if q := r.wantStatus("flowing 2000"); q.Pushed != 2001 {
		t.Errorf("the counters are not current: %+v", q.Flow)
	}
	r.b.Inspect.RefreshGauges()
	r.push("b")
	r.wantStatus("flowing 2001")
	r.b.Inspect.RefreshGauges() // the allowance is used up
	r.later(state.Second)
	r.wantStatus("flowing 2001")
	r.b.Inspect.RefreshGauges()
	r.wantStatus("flowing 2002")
}

func TestFlowingQueuesKeepTheirOrderWhateverTheirBacklog(t *testing.T) {
	r := newRig(t)
	r.pushTo("a", "p", "1")
	r.pushTo("b", "p", "1", "2")
	for _, queue := range []string{"a", "b"} {
		r.popReq(func(q *consume.PopRequest) { q.Queue = queue })
	}
	if first := r.backlog(inspect.BacklogQuery{Limit: 2}).Queues[0]; first.Queue != "a" ||
		first.Status.String() != "flowing" {
		t.Errorf("the first is %+v", first)
	}
}
