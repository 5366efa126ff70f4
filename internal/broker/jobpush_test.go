package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// newPoolRig returns a rig whose queue q is parallel and has priorities.
func newPoolRig(t *testing.T, options ...string) *rig {
	r := newRig(t)
	r.settings("q", append(options, "delivery=parallel", "priorities=true")...)
	return r
}

func poolItem(part, id string, priority int32) produce.PushItem {
	it := jobsFor(part, id)[0]
	it.Options.Priority = priority
	return it
}

// wantPlaces pushes items, and checks the partition and the offset of each. A duplicate has "=" in front.
func (r *rig) wantPlaces(want string, items ...produce.PushItem) {
	r.Helper()
	marks := map[produce.PushStatus]string{
		produce.PushDuplicate: "=", produce.PushFailed: "failed", produce.PushScheduled: "later",
	}
	var got []string
	for _, res := range r.pushJobs(items...) {
		got = append(got, fmt.Sprintf("%s%s@%d", marks[res.Status], res.Partition, res.Offset))
	}
	assert.Equal(r.T, strings.Join(got, " "), want)
}

func TestP1_AJobGoesToThePartitionOfItsPriority(t *testing.T) {
	r := newPoolRig(t)
	r.wantPlaces("Default@0 Default@1 ~p5@0", poolItem("", "a", 0), poolItem("~", "", 0), poolItem("Default", "b", 5))
	r.wantPlaces("x/~@0 x/~p9@0", poolItem("x/~", "a", 0), poolItem("x/~", "b", 9))
	r.wantPlaces("~p2@0 @0 @0", poolItem("~p5", "c", 2), poolItem("~17", "d", 2), poolItem("p", "a", 2))
	r.wantPlaces(longestPool+"@0 failed@-1", poolItem(longestPool, "a", 0), poolItem(longestPool, "b", 1))
	r.settings("q")
	r.wantPlaces("Default@2 =~p5@0", poolItem("", "e", 5), poolItem("", "b", 5))
}

func TestP6_APushFindsTheOriginalInAnyPriority(t *testing.T) {
	r := newPoolRig(t)
	r.wantPlaces("~p3@0 =~p3@0 Default@0 =Default@0",
		poolItem("", "a", 3), poolItem("", "a", 0), poolItem("", "b", 0), poolItem("", "b", 9))
	for _, step := range []func(){func() {}, r.flushed, r.reopen} {
		step()
		r.wantPlaces("=~p3@0 =Default@0 =~p3@0", poolItem("", "a", 7), poolItem("", "b", 3), poolItem("~4", "a", 0))
	}
	assert.Equal(t, r.transact([]consume.TxnOp{txnPush("q", "", "a")}).Reason, "duplicate")
	r.pass(3601 * state.Second)
	r.wantPlaces("=~p3@0", poolItem("", "a", 7)) // it is unfinished (J11)
	r.pop(2).want("a b").settleJobs("completed")
	r.wantPlaces("~p7@0", poolItem("", "a", 7))
}

func TestP6_ALargePushPlacesJobsLikeASmallOne(t *testing.T) {
	const n = 4501
	r := newPoolRig(t)
	var items []produce.PushItem
	for i := range 2 * n {
		items = append(items, poolItem("", fmt.Sprint(i%n), int32(i%2)))
	}
	for i, res := range r.pushJobs(items...) {
		assert.Equal(t, res.Status == produce.PushDuplicate, i >= n)
		assert.Equal(t, res.Partition, []string{"Default", "~p1"}[i%n%2])
		assert.Equal(t, int(res.Offset), i%n/2)
	}
}

func TestP6_DelayedAndSpooledJobsAreComparedInTheirPool(t *testing.T) {
	r := newPoolRig(t)
	items := []produce.PushItem{poolItem("", "a", 1), poolItem("", "a", 2), poolItem("", "b", 3), poolItem("", "c", 3)}
	for i := range items {
		items[i].Delay = &produce.Delay{Micros: state.Second}
	}
	r.pushJobs(poolItem("", "c", 4))
	r.wantPlaces("later@-1 =~p2@-1 later@-1 =~p4@0", items...)
	r.maintenance(true)
	_, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil,
		[]produce.PushItem{poolItem("", "b", 5), poolItem("", "c", 6)})
	r.must(err)
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.fireAfter(state.Second)
	r.pop(10).want("c b a")
}

func TestP10_AJobOfAFIFOQueueCompletesNoOther(t *testing.T) {
	const queue = "jobs.fifo"
	for _, isConfigured := range []bool{true, false} {
		r := newRig(t)
		if isConfigured {
			_, err := r.b.Admin.Configure(t.Context(),
				admin.Configure{Tenant: state.DefaultTenant, Queue: queue, Preset: "jobs"})
			r.must(err)
		}
		pop := func() *popped {
			return &popped{r, r.popReq(func(q *consume.PopRequest) { q.Queue, q.Jobs = queue, true })}
		}
		pop()
		r.pushTo(queue, "", "a", "b")
		held := pop().want("a b")
		held.ack("b=completed")
		held.ack("a=failed")
		r.pass(state.Minute)
		pop().want("a")
	}
}

func TestP10_SentOptionsOverruleThePreset(t *testing.T) {
	r := newRig(t)
	c := admin.Configure{
		Tenant: state.DefaultTenant, Queue: "q", Preset: "jobs",
		Settings: []state.Setting{{Name: "retryLimit", Int: 3}},
	}
	out, err := r.b.Admin.Configure(t.Context(), c)
	r.must(err)
	assert.Assert(t, slices.Contains(out.Changed, "delivery") && !slices.Contains(out.Changed, "retryLimit"))
	assert.Equal(t, len(out.Warnings), 0)

	c.Settings = []state.Setting{{Name: "retryScope", Text: "partition"}, {Name: "ackMode", Text: "cumulative"}}
	out, err = r.b.Admin.Configure(t.Context(), c)
	r.must(err)
	assert.Equal(t, len(out.Warnings), 2)

	c.Preset = "job"
	_, err = r.b.Admin.Configure(t.Context(), c)
	assert.ErrorContains(t, err, `preset must be "jobs", got "job"`)
}

// jobsFor returns an item of q for each transaction id. An empty id is left to the broker.
func jobsFor(part string, ids ...string) (items []produce.PushItem) {
	for _, id := range ids {
		items = append(items, produce.PushItem{Queue: "q", Partition: part, TxnID: []byte(id), Payload: []byte("1")})
	}
	return items
}

// unnamedJobs returns n items of q without a transaction id.
func unnamedJobs(part string, n int) []produce.PushItem { return jobsFor(part, make([]string, n)...) }

func (r *rig) pushJobs(items ...produce.PushItem) []produce.PushResult {
	r.Helper()
	results, err := r.storeEitherWay(items)
	r.must(err)
	return results
}

// popFrom claims from one partition for a group.
func (r *rig) popFrom(group, part string) *popped {
	r.Helper()
	return &popped{r, r.popReq(func(q *consume.PopRequest) { q.Group, q.Pinned, q.Partition = group, true, part })}
}

// from checks the partitions of the popped messages, in sorted order.
func (p *popped) from(want string) {
	p.r.Helper()
	var got []string
	for i := range p.Messages {
		got = append(got, p.Messages[i].Partition)
	}
	slices.Sort(got)
	assert.Equal(p.r.T, strings.Join(got, " "), want)
}

// longestPool leaves room for one more character on the queue q.
var longestPool = strings.Repeat("x", state.MaxNameBytes-3) + "~"

func TestP1_TheDeadLetterOfATimerGetsNoNameThatIsTooLong(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.TimersMaxAttempts = 1 })
	r.settings("q", "delivery=parallel", "priorities=true")
	op := timerOp("a", state.Second)
	op.Partition, op.Options.Priority = longestPool, 1
	r.applyTimers(op)
	r.fireAfter(state.Second)
	assert.Equal(t, r.page().Letters[0].Partition, longestPool)
}

func TestFL8_PerPartitionLimitsAPopOnEveryQueue(t *testing.T) {
	for _, onDisk := range []bool{false, true} {
		r := newRig(t)
		for _, part := range []string{"a", "b", "c"} {
			r.pushTo("q", part, series(part, 5)...)
		}
		if onDisk {
			r.flushed()
			r.reopen()
		}
		res := r.popReq(func(q *consume.PopRequest) { q.Batch, q.PerPartition = 5, 2 })
		assert.Equal(t, sortedIDs(res.Messages), "a0 a1 b0 b1 c0")
	}
}

func TestFL8_APopWaitsOnlyForMessagesThatItMayTake(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MinPopWaitTime = 1000 })
	for _, part := range []string{"a", "b", "c"} {
		r.pushJobs(unnamedJobs(part, 4)...)
	}
	req := parked
	req.Batch, req.AutoAck, req.Partitions, req.PerPartition = 10, true, 10, 1
	waiting := r.newPoll(req)
	_, done, err := waiting.next()
	assert.Assert(t, err == nil && !done, "three messages do not fill a batch of ten")
	r.pass(1001 * state.Millisecond)
	waiting.finish().from("a b c")

	req.Partitions = 2
	res, done, err := r.newPoll(req).next()
	assert.Assert(t, err == nil && done, "the pop waits although it has all that it may take")
	assert.Equal(t, len(res.Messages), 2)
}
