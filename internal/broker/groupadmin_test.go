package broker

import (
	"runtime"
	"testing"

	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/test/shortcut"
)

func (r *rig) deleteGroup(group string, queue *string, metadata bool) int {
	r.Helper()
	n, err := shortcut.DeleteGroup(r.Context(), r.b.Admin, state.DefaultTenant, group, queue, metadata)
	r.must(err)
	return n
}

func TestR45_AKeptRegistrationSeedsTheNextPop(t *testing.T) {
	r := newRig(t)
	r.push("old")
	if res := r.popReq(func(q *consume.PopRequest) { q.Group, q.Mode = "g", "new" }); len(res.Messages) != 0 {
		t.Fatal("a new group got what was there")
	}
	r.push("a", "b")
	r.said(r.popAs("g", 10).want("a b").ack("b=completed"), "ok")
	if n := r.deleteGroup("g", nil, false); n != 1 {
		t.Fatalf("deleted %d cursors", n)
	}
	g := r.part("p").Queue.Groups["g"]
	if cursors := r.deleteGroup("g", nil, false); g.Popped || cursors != 0 {
		t.Errorf("popped %v, %d cursors", g.Popped, cursors)
	}
	r.said(r.leaseless("g", "a=completed"), errNoConsumer)
	r.reopen()
	r.popAs("g", 10).want("a b") // its own mode would be all
}

func TestSetSubscriptionMovesNoCursor(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.popAs("g", 1).want("a").ack("a=completed")
	rows, err := r.b.Admin.SetSubscription(t.Context(), state.DefaultTenant, "g", r.now+state.Hour)
	r.must(err)
	if rows != 1 {
		t.Fatalf("%d rows", rows)
	}
	r.push("b")
	r.popAs("g", 10).want("b")
	r.pushTo("q", "fresh", "early")
	r.pass(2 * state.Hour)
	r.pushTo("q", "fresh", "late")
	res := r.popReq(func(q *consume.PopRequest) { q.Group, q.Pinned, q.Partition = "g", true, "fresh" })
	if got := sortedIDs(res.Messages); got != "late" {
		t.Errorf("popped %q", got)
	}
	if rows, err := r.b.Admin.SetSubscription(t.Context(), state.DefaultTenant, "nobody", 1); rows != 0 || err != nil {
		t.Errorf("%d rows, %v", rows, err)
	}
}

func TestDeletingADiscoveryGroupRemovesItsLabels(t *testing.T) {
	r := newRig(t)
	discover := func(q *consume.PopRequest) { q.Queue, q.Discovery, q.Namespace, q.Group = "", true, "ns", "g" }
	r.pushTo("ns.x", "p", "a")
	if res := r.popReq(discover); len(res.Messages) != 1 {
		t.Fatalf("popped %d", len(res.Messages))
	}
	if rows, err := r.b.Admin.SetSubscription(t.Context(), state.DefaultTenant, "g", 1); rows != 2 || err != nil {
		t.Fatalf("%d rows, %v", rows, err)
	}
	if n := r.deleteGroup("g", nil, true); n != 1 || len(r.b.Engine.State.Labels) != 0 {
		t.Fatalf("deleted %d cursors, %d labels left", n, len(r.b.Engine.State.Labels))
	}
	if res := r.popReq(discover); len(res.Messages) != 1 {
		t.Errorf("popped %d", len(res.Messages))
	}
}

// parked waits until n pops are parked.
func (r *rig) parked(n int) {
	for r.b.Telemetry.Stats().Parked != n {
		runtime.Gosched()
	}
}

func TestS20_ADeletedGroupWakesItsParkedPopsWhichRegisterAfresh(t *testing.T) {
	for name, change := range map[string]func(*consume.PopRequest){
		"queue":     func(q *consume.PopRequest) { q.Queue = "ns.x" },
		"pinned":    func(q *consume.PopRequest) { q.Queue, q.Pinned, q.Partition = "ns.x", true, "p" },
		"discovery": func(q *consume.PopRequest) { q.Queue, q.Discovery, q.Namespace = "", true, "ns" },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.pushTo("ns.x", "p", "old")
			done := make(chan *consume.PopResult)
			go func() {
				req := consume.PopRequest{Tenant: state.DefaultTenant, Batch: 10, Partitions: 64, Mode: "new", Group: "g", Wait: true, TimeoutMS: 60000}
				change(&req)
				res, err := r.b.Consumer.Pop(t.Context(), req)
				if err != nil {
					t.Error(err)
				}
				done <- res
			}()
			r.parked(1)
			before := r.b.Engine.State.Queue(state.DefaultTenant, "ns.x").Groups["g"]
			queue := "ns.x"
			r.deleteGroup("g", &queue, true)
			for registered := false; !registered; runtime.Gosched() {
				r.b.Engine.Locked(func() {
					g := r.b.Engine.State.Queue(state.DefaultTenant, "ns.x").Groups["g"]
					registered = g != nil && g != before
				})
			}
			r.parked(1)
			r.pushTo("ns.x", "p", "fresh")
			if got := sortedIDs((<-done).Messages); got != "fresh" {
				t.Errorf("popped %q", got)
			}
		})
	}
}

func TestANewStartTimeReplacesThePositionThatAPopFoundForTheOldOne(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.DelayedProcessing = 60 })
	r.popAs("g", 10).want("")
	before := map[string]int64{}
	for _, id := range []string{"a", "b", "c"} {
		before[id] = r.now + state.Second
		r.later(2 * state.Second)
		r.push(id)
	}
	r.flushed()
	startAt := func(id string) {
		_, err := r.b.Admin.SetSubscription(t.Context(), state.DefaultTenant, "g", before[id])
		r.must(err)
	}
	startAt("c")
	r.popAs("g", 10).want("") // reads the position from disk, but makes no cursor
	startAt("b")
	r.later(2 * state.Minute)
	r.popAs("g", 10).want("b c")
}
