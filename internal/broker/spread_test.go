package broker

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
	"gotest.tools/v3/assert"

	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// These tests begin with what version 0.4.0 has stored for a spread queue. Package test/upgrade uses that program.

// hashedTo returns the numbered partition that an id has chosen among n.
func hashedTo(id string, n uint64) string { return fmt.Sprint("~", xxhash.Sum64String(id)%n) }

// storeSpread stores each item in the partition that its id chooses among n, and logs that the queue is spread.
func (r *rig) storeSpread(n uint64, items ...produce.PushItem) {
	for i := range items {
		items[i].Partition = hashedTo(string(items[i].TxnID), n)
	}
	r.pushJobs(items...)
	e := r.b.Engine
	e.Locked(func() {
		set, rec := e.State.Queue(state.DefaultTenant, items[0].Queue).Event(), e.Begin()
		set.Options.SpreadPartitions = int64(n)
		rec.Add(set)
		e.Commit(rec)
	})
}

func TestP11_AStartMakesASpreadQueueParallelAndNoSwitchMissesADuplicate(t *testing.T) {
	r := newRig(t)
	r.pushJobs(poolItem("", "a", 0), poolItem("~", "tilde", 0))
	r.storeSpread(1000, jobsFor("", "b")...)
	r.reopen()
	assert.Equal(t, hashedTo("a", 10_000), "~2955") // the hash never changes
	b := "=" + hashedTo("b", 1000) + "@0"
	r.settings("q", "priorities=true")
	r.wantPlaces("=Default@0 =~@0 "+b+" ~p1@0",
		poolItem("", "a", 1), poolItem("~", "tilde", 1), poolItem("", "b", 1), poolItem("", "c", 1))
	r.settings("q", "delivery=ordered")
	r.reopen()
	r.wantPlaces("=@0 "+b+" =~p1@0 @1", poolItem("", "a", 0), poolItem("", "b", 0), poolItem("", "c", 0),
		poolItem("", "d", 0))
}

func TestP11_ASpreadQueueThatNeedsAnOrderKeepsIt(t *testing.T) {
	for queue, conflates := range map[string]bool{"q.fifo": false, "q": true} {
		r := newRig(t)
		r.popReq(func(q *consume.PopRequest) { q.Queue, q.Group, q.Conflation = queue, "g", conflates })
		items := jobsFor("", "a", "b")
		items[0].Queue, items[1].Queue = queue, queue
		r.storeSpread(10, slices.Clone(items[:1])...)
		r.reopen()
		r.wantPlaces("="+hashedTo("a", 10)+"@0 @0", items...)
		got := r.popReq(func(q *consume.PopRequest) { q.Queue, q.Group, q.Conflation = queue, "g", conflates })
		(&popped{r, got}).from("Default " + hashedTo("a", 10))
	}
}

func TestP11_AJobOfASpreadQueueThatStaysOrderedCompletesNoOther(t *testing.T) {
	r := newRig(t)
	r.popReq(func(q *consume.PopRequest) { q.Group, q.Conflation = "latest", true })
	r.storeSpread(10, jobsFor("", "old")...)
	r.reopen()
	r.pushJobs(jobsFor("", "a", "b")...)
	held := r.popFrom("", state.DefaultPartition).want("a b")
	held.ack("b=completed")
	held.ack("a=failed")
	r.popFrom("", state.DefaultPartition).want("a")
}

func TestP11_TheOptionOfASpreadQueueNamesItsReplacement(t *testing.T) {
	r := newRig(t)
	r.settings("q", "spreadPartitions=0") // as in the options that 0.4.0 has shown
	settings := []state.Setting{{Name: "spreadPartitions", Int: 4}}
	_, err := r.b.Admin.Configure(t.Context(),
		admin.Configure{Tenant: state.DefaultTenant, Queue: "q", Settings: settings})
	assert.ErrorContains(t, err, `spreadPartitions no longer exists; use "delivery":"parallel"`)
}

func TestP1_AReplayJoinsItsPoolWithItsPriority(t *testing.T) {
	r := newRig(t)
	r.settings("q", "priorities=true")
	r.storeSpread(1, poolItem("", "urgent", 5), poolItem("", "bulk", 0))
	r.pop(1).ack("urgent=dlq")
	r.reopen()
	out, err := r.b.DeadLetters.ReplayByID(t.Context(), state.DefaultTenant, r.page().Letters[0].ID,
		deadletter.ReplayTarget{}, nil)
	r.must(err)
	assert.Equal(t, out.Partition, "~p5")
	r.pop(1).want(string(out.Push.TxnID))
}

func TestRetriesShareThePopsWithTheBacklogOfASpreadQueueP4(t *testing.T) {
	r := newRig(t)
	r.storeSpread(10_000, jobsFor("", series("j", 300)...)...)
	r.reopen()
	got := r.pop(1)
	for attempt := 2; got.Messages[0].Attempt == attempt-1; attempt++ {
		assert.Assert(t, attempt < 1000, "the retries starve the backlog")
		got.settleJobs("retry")
		got = r.pop(1)
		assert.Assert(t, attempt > 2 || got.Messages[0].Attempt == 2)
	}
}

func TestRetriesOfASpreadBacklogKeepTheirOrderP4(t *testing.T) {
	r := newRig(t)
	r.storeSpread(10_000, jobsFor("", "a", "b", "c", "d", "e")...)
	r.reopen()
	for _, item := range r.pop(3).want("a b c").itemsFor("retry") {
		r.ackItems("", []consume.AckItem{item})
		r.pass(state.Second)
	}
	r.pop(4).want("a b c d")
}
