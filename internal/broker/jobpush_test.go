package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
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
	it.Terms.Priority = priority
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
	r := newPoolRig(t, "spreadPartitions=10")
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
	r.wantPlaces("later@-1 later@-1 later@-1 =~p4@0", items...)
	r.maintenance(true)
	_, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil,
		[]produce.PushItem{poolItem("", "b", 5), poolItem("", "c", 6)})
	r.must(err)
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.fireAfter(state.Second)
	r.pop(10).want("b c a")
}

func TestP11_NoSwitchMissesADuplicate(t *testing.T) {
	r := newRig(t)
	r.pushJobs(poolItem("", "a", 0), poolItem("~", "tilde", 0))
	r.settings("q", "spreadPartitions=100")
	r.pushJobs(poolItem("", "b", 0))
	r.settings("q", "delivery=parallel")
	r.settings("q", "priorities=true")
	r.wantPlaces("=Default@0 =~@0 ="+hashedTo("b", 100)+"@0 ~p1@0",
		poolItem("", "a", 1), poolItem("~", "tilde", 1), poolItem("", "b", 1), poolItem("", "c", 1))
	for _, spread := range []string{"spreadPartitions=100", "spreadPartitions=0"} {
		r.settings("q", "delivery=ordered", spread)
		r.wantPlaces("=@0 =~p1@0", poolItem("", "a", 0), poolItem("", "c", 0))
	}
}

func TestP1_AReplayJoinsItsPoolWithItsPriority(t *testing.T) {
	r := newRig(t)
	r.settings("q", "spreadPartitions=1", "priorities=true")
	r.pushJobs(poolItem("", "urgent", 5), poolItem("", "bulk", 0))
	r.pop(1).ack("urgent=dlq")
	r.settings("q", "delivery=parallel", "priorities=true")
	out, err := r.b.DeadLetters.ReplayByID(t.Context(), state.DefaultTenant, r.page().Letters[0].ID,
		deadletter.ReplayTarget{}, nil)
	r.must(err)
	assert.Equal(t, out.Partition, "~p5")
	r.pop(1).want(string(out.Push.TxnID))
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

	c.Settings = []state.Setting{{Name: "spreadPartitions", Int: 5}, {Name: "ackMode", Text: "cumulative"}}
	out, err = r.b.Admin.Configure(t.Context(), c)
	r.must(err)
	assert.Equal(t, len(out.Warnings), 2)

	c.Preset = "job"
	_, err = r.b.Admin.Configure(t.Context(), c)
	assert.ErrorContains(t, err, `preset must be "jobs", got "job"`)
}
