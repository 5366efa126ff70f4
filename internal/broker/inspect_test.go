package broker

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/consume"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/test/shortcut"
)

var workerHost = netip.MustParseAddr("192.0.2.7")

// popBy claims up to n messages of one partition as a worker on workerHost.
func (r *rig) popBy(worker string, n int, change ...func(*consume.PopRequest)) *popped {
	r.Helper()
	return &popped{r, r.popReq(append([]func(*consume.PopRequest){func(q *consume.PopRequest) {
		q.Batch, q.Partitions, q.Caller = n, 1, delivery.Caller{Worker: worker, Address: workerHost, Subject: "team"}
	}}, change...)...)}
}

// register registers the default group on q without taking a message.
func (r *rig) register() {
	r.Helper()
	r.popReq(func(q *consume.PopRequest) { q.Pinned, q.Partition = true, "none" })
}

// pauseUntil pauses the default group until a time.
func (r *rig) pauseUntil(until int64) {
	e := r.b.Engine
	e.Locked(func() {
		rec := e.Begin()
		rec.Add(&state.GroupPaused{
			ID: e.State.Queue(state.DefaultTenant, "q").Groups[state.QueueMode].ID, Until: until,
		})
		e.Commit(rec)
	})
}

// standings follows every page of the partitions of q, and returns their rows.
func (r *rig) standings(query inspect.GroupPartitionsQuery) (all []inspect.GroupPartition) {
	r.Helper()
	query.Tenant, query.Queue = state.DefaultTenant, "q"
	if query.Limit == 0 {
		query.Limit = 100
	}
	for {
		rows, next, err := r.b.Inspect.GroupPartitions(r.Context(), query)
		r.must(err)
		if all, query.After = append(all, rows...), next; next == "" {
			return all
		}
	}
}

// wantStandings checks the partitions, written as name:lag:state.
func (r *rig) wantStandings(query inspect.GroupPartitionsQuery, want string) []inspect.GroupPartition {
	r.Helper()
	rows := r.standings(query)
	var got []string
	for _, row := range rows {
		got = append(got, fmt.Sprintf("%s:%d:%s", row.Partition, row.Lag, row.State))
	}
	if text := strings.Join(got, " "); text != want {
		r.Fatalf("partitions %q, want %q", text, want)
	}
	return rows
}

func TestPartitionsAreSortedFilteredAndPaged(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "done", "x")
	r.pop(1).ack("x=completed")
	for _, part := range []struct {
		name string
		n    int
	}{{"b1", 2}, {"a2", 5}, {"b2", 2}, {"a1", 3}} {
		r.pushTo("q", part.name, series("m", part.n)...)
		r.later(10 * state.Second)
	}
	r.popBy("w", 1)
	for range 2 { // from memory, then from disk
		for limit := 1; limit <= 6; limit++ {
			r.wantStandings(inspect.GroupPartitionsQuery{Limit: limit}, "a2:5:ready a1:3:ready b1:2:leased b2:2:ready done:0:idle")
			r.wantStandings(inspect.GroupPartitionsQuery{Limit: limit, Sort: "name"}, "a1:3:ready a2:5:ready b1:2:leased b2:2:ready done:0:idle")
			r.wantStandings(inspect.GroupPartitionsQuery{Limit: limit, Sort: "age"}, "b1:2:leased a2:5:ready b2:2:ready a1:3:ready done:0:idle")
		}
		row := r.wantStandings(inspect.GroupPartitionsQuery{Prefix: "b", State: "ready"}, "b2:2:ready")[0]
		if row.OldestAge/state.Second != 20 || row.Head.TxnID != "m0" || row.Head.Offset != 0 {
			t.Errorf("%+v with the head %+v", row, row.Head)
		}
		r.flushed()
	}
	_, next, err := r.b.Inspect.GroupPartitions(t.Context(),
		inspect.GroupPartitionsQuery{Tenant: state.DefaultTenant, Queue: "q", Limit: 1})
	r.must(err)
	_, _, err = r.b.Inspect.GroupPartitions(t.Context(), inspect.GroupPartitionsQuery{Tenant: state.DefaultTenant, Queue: "q", Sort: "age", After: next})
	r.wantCode(err, engine.CodeBadRequest)
}

func TestAPartitionIsReadyExactlyWhenItsStateSaysSo(t *testing.T) {
	for name, hold := range map[string]func(*rig){
		"delayed":     func(r *rig) { r.options(func(o *state.Options) { o.DelayedProcessing = 30 }) },
		"window":      func(r *rig) { r.options(func(o *state.Options) { o.WindowBuffer = 30 }) },
		"retry_delay": func(r *rig) { r.pop(1).ack("a=retry~20000") },
		"leased":      func(r *rig) { r.popBy("w", 1, func(q *consume.PopRequest) { q.LeaseSeconds = 20 }) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.push("first")
			r.pop(1).ack("first=completed")
			r.later(state.Hour) // an estimate of the head's timestamp is now far too early
			r.push("a")
			r.later(10 * state.Second)
			r.push("b")
			r.flushed()
			hold(r)
			until := r.wantStandings(inspect.GroupPartitionsQuery{State: inspect.PartitionState(name)},
				"p:2:"+name)[0].Until
			r.pass(until - r.now - state.Millisecond)
			r.pop(1).want("")
			r.pass(state.Millisecond)
			r.wantStandings(inspect.GroupPartitionsQuery{}, "p:2:ready")
			r.pop(1).want("a")
		})
	}
}

func TestAGroupThatStartsWithinARunHasAnExactLag(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	r.later(state.Hour)
	r.push("d")
	r.flushed()
	r.popReq(func(q *consume.PopRequest) {
		q.Group, q.From, q.Pinned, q.Partition = "g", fmt.Sprint((r.now-state.Minute)/state.Second), true, "none"
	})
	r.wantStandings(inspect.GroupPartitionsQuery{Group: "g"}, "p:1:ready")
	if d := r.diagnose("g"); d.Lag != 1 {
		t.Errorf("%+v", d)
	}
	rows, _, err := r.b.Inspect.QueuePartitions(r.Context(),
		inspect.QueuePartitionsQuery{Tenant: state.DefaultTenant, Queue: "q", Limit: 1})
	r.must(err)
	if rows[0].Backlog != 1 {
		t.Errorf("%+v", rows[0])
	}
	r.b.Inspect.SampleBacklogs()
	if sampled, _ := traffic.KnownBacklog(r.part("p").Queue); sampled != 1 {
		t.Errorf("the history has a backlog of %d", sampled)
	}
}

func TestTheLastErrorLastsAsLongAsItsMessageIsRetried(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	r.pop(2).ack("a=failed:x" + strings.Repeat("é", 500))
	if f := r.standings(inspect.GroupPartitionsQuery{})[0].Failure; f.Text != "x"+strings.Repeat("é", 127)+"…" {
		t.Errorf("%+v", f)
	}
	r.pop(2).ack("a=completed")
	if row := r.standings(inspect.GroupPartitionsQuery{})[0]; row.Failure.Count != 0 || row.Head.TxnID != "b" {
		t.Errorf("%+v", row)
	}
}

// wantWorkers follows every page of workers, and checks them as queue/name@address:waiting:leases:expired.
func (r *rig) wantWorkers(query inspect.WorkQuery, want string) {
	r.Helper()
	query.Tenant, query.Limit = state.DefaultTenant, 1
	var got []string
	for more := true; more; more = query.After != "" {
		rows, next, err := r.b.Inspect.Workers(r.Context(), query)
		r.must(err)
		for _, w := range rows {
			got = append(got, fmt.Sprintf("%s/%s@%s:%d:%d:%d", w.Queue, w.Worker, w.Address, w.Waiting, w.Leases, w.Expired))
		}
		query.After = next
	}
	if text := strings.ReplaceAll(strings.Join(got, " "), "invalid IP", "?"); text != want {
		r.Fatalf("workers %q, want %q", text, want)
	}
}

func TestWorkersAreListedWhileTheyWaitHoldOrHavePoppedLately(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "p1", "a")
	r.pushTo("q", "p2", "b")
	r.pushTo("q", "p3", "c")
	r.popBy("slow", 2, func(q *consume.PopRequest) { q.Partitions = 2 })
	r.popBy("", 1, func(q *consume.PopRequest) { q.LeaseSeconds = 10_000 })
	waits := parked
	waits.Caller.Worker = "idle"
	poll := r.newPoll(waits)
	if _, done, err := poll.next(); done {
		t.Fatalf("the pop did not wait: %v", err)
	}
	r.wantWorkers(inspect.WorkQuery{}, "q/@192.0.2.7:0:1:0 q/idle@?:1:0:0 q/slow@192.0.2.7:0:2:0")
	poll.Leave()
	r.pass(2 * state.Minute)
	r.wantWorkers(inspect.WorkQuery{}, "q/@192.0.2.7:0:1:0 q/idle@?:0:0:0 q/slow@192.0.2.7:0:0:1")
	r.pass(state.Hour)
	r.wantWorkers(inspect.WorkQuery{}, "q/@192.0.2.7:0:1:0")
}

func TestADiscoveryWorkerIsListedOnEveryQueueOfItsLabel(t *testing.T) {
	r := newRig(t)
	r.pushTo("shop.a", "p", "x")
	r.popReq(func(q *consume.PopRequest) { q.Queue, q.Caller.Worker = "shop.b", "plain" })
	r.popBy("all", 1, func(q *consume.PopRequest) { q.Discovery, q.Namespace, q.Queue = true, "shop", "" }).want("x")
	r.wantWorkers(inspect.WorkQuery{}, "shop.a/all@192.0.2.7:0:1:0 shop.b/all@192.0.2.7:0:0:0 shop.b/plain@?:0:0:0")
	r.pass(2 * state.Minute)
	r.wantWorkers(inspect.WorkQuery{Queue: new("shop.a")}, "shop.a/all@192.0.2.7:0:0:1")
}

func TestALeaseKeepsItsHolderAndAfterARestartOnlyTheName(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "p1", "a", "b", "c")
	r.pushTo("q", "p2", "d")
	first := r.popBy("w", 3)
	r.later(state.Second)
	r.popBy("v", 1)
	first.ack("a=completed")
	_, _, err := shortcut.Extend(t.Context(), r.b.Consumer, state.DefaultTenant, first.LeaseID.String(), 600)
	r.must(err)
	leases := func(query inspect.WorkQuery) ([]*inspect.Lease, string) {
		rows, next, err := r.b.Inspect.Leases(t.Context(), query)
		r.must(err)
		return rows, next
	}
	rows, next := leases(inspect.WorkQuery{Tenant: state.DefaultTenant, Limit: 1})
	if l := rows[0]; l.ID != first.LeaseID || l.Holder != (delivery.Caller{Worker: "w", Address: workerHost, Subject: "team"}) || l.First != 1 || l.Messages != 2 {
		t.Errorf("%+v", l)
	}
	if rows, next = leases(inspect.WorkQuery{Tenant: state.DefaultTenant, Limit: 1, After: next}); rows[0].Partition != "p2" || next != "" {
		t.Errorf("%+v, %q", rows[0], next)
	}
	if rows, _ = leases(inspect.WorkQuery{Tenant: r.b.NewID(), Limit: 10}); len(rows) != 0 {
		t.Errorf("another tenant sees %+v", rows[0])
	}
	r.later(2 * state.Minute)
	r.reopen()
	if rows, _ = leases(inspect.WorkQuery{Tenant: state.DefaultTenant, Limit: 10}); len(rows) != 1 || rows[0].Holder != (delivery.Caller{Worker: "w"}) {
		t.Errorf("%+v", rows)
	}
}
