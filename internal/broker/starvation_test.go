package broker

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// A pop of several partitions may choose one and then put it back. These tests check that this cannot go on for as
// long as other partitions have work.

// scarce are the policies under which one claim uses up what the group, or the key a, may have.
var scarce = map[string]state.FlowPolicy{
	"rate":            {Rate: state.FlowRate{Messages: 1}},
	"concurrency":     {Concurrency: 1},
	"key rate":        {PerKey: state.KeyLimits{Rate: state.FlowRate{Messages: 1}}},
	"key concurrency": {PerKey: state.KeyLimits{Concurrency: 1}},
}

// underScarcity runs a test under each scarce policy, in memory and on disk. Its partition has a key of its own
// if the limit is the group's, and else the key a.
func underScarcity(t *testing.T, test func(r *rig, part string, settle func())) {
	t.Parallel()
	for name, policy := range scarce {
		part := "c/p"
		if policy.PerKey != (state.KeyLimits{}) {
			part = "a/p"
		}
		t.Run(name, func(t *testing.T) {
			inMemoryAndOnDisk(t, func(r *rig, settle func()) {
				r.options(func(o *state.Options) { o.LeaseTime, o.FileExpired = 60, true })
				r.setFlow(policy)
				test(r, part, settle)
			})
		})
	}
}

// work pops n times, each with full buckets, completes all messages and returns their ids. No pop may be empty.
func (r *rig) work(n int, change ...func(*consume.PopRequest)) (ids []string) {
	r.Helper()
	for range n {
		r.pass(2 * state.Second)
		res := r.popReq(change...)
		assert.Assert(r.T, len(res.Messages) > 0, "an empty pop after %v", ids)
		for _, m := range res.Messages {
			ids = append(ids, string(m.TxnID))
			r.ackItems(res.Group, ackCallOf(r.T, m.PartitionUUID, res.LeaseID.String(), string(m.TxnID)+"=completed"))
		}
	}
	return ids
}

func TestFL46_AnExpiredMessageIsPassedAlthoughTheSamePopUsesUpALimit(t *testing.T) {
	for _, priority := range []int32{0, 9} {
		t.Run(fmt.Sprint("priority ", priority), func(t *testing.T) {
			underScarcity(t, func(r *rig, part string, settle func()) {
				r.options(func(o *state.Options) { o.Priorities = true })
				r.pushWith(produce.MessageOptions{TTLSeconds: 10, Priority: priority}, part, "x")
				r.pushKey("a", 20)
				settle()
				r.pass(11 * state.Second)
				r.work(2)
				assert.Equal(r.T, r.deadLetters(), "x:expired")
			})
		})
	}
}

func TestFL16_AMessageBehindManyExpiredOnesGetsItsTurn(t *testing.T) {
	underScarcity(t, func(r *rig, part string, settle func()) {
		r.pushWith(shortLived, part, series("x", 600)...)
		r.pushTo("q", part, "live")
		r.pushKey("a", 4)
		settle()
		r.pass(11 * state.Second)
		var got []string
		for i := range 20 {
			got = append(got, r.work(1)...)
			r.pushTo("q", fmt.Sprint("a/more", i), "a")
		}
		assert.Assert(r.T, slices.Contains(got, "live"), got)
	})
}

func TestFL46_AFilteredGroupPassesMessagesAlthoughALimitIsUsedUp(t *testing.T) {
	underScarcity(t, func(r *rig, part string, settle func()) {
		status, err := r.b.Admin.Flow(r.Context(), ofQueueMode)
		r.must(err)
		_, err = r.b.Admin.SetFlow(r.Context(), admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "q", Group: "g"},
			*status.Policy)
		r.must(err)
		r.pushTo("q", part, "unmatched")
		r.pushWith(shortLived, part, "a-expired")
		r.pushKey("a", 20)
		settle()
		r.pass(11 * state.Second)
		r.work(2, func(q *consume.PopRequest) { q.Group, q.Where = "g", "data prefix 'a'" })
		assert.Equal(r.T, r.deadLetters(), "a-expired:expired")
	})
}

func TestA3_TheLimitIsAppliedAlthoughTheSamePopUsesUpAFlowLimit(t *testing.T) {
	underScarcity(t, testDeliveryLimitAmongOtherWork)
}

func TestA3_TheLimitIsAppliedAlthoughOtherPartitionsHaveWork(t *testing.T) {
	inMemoryAndOnDisk(t, func(r *rig, settle func()) { testDeliveryLimitAmongOtherWork(r, "p", settle) })
}

func testDeliveryLimitAmongOtherWork(r *rig, part string, settle func()) {
	r.options(func(o *state.Options) { o.LeaseTime, o.MaxDeliveries = 60, 1 })
	r.pushTo("q", part, "x")
	r.pop(1).want("x")
	settle()
	r.pass(61 * state.Second)
	r.pushKey("a", 20)
	r.work(2, func(q *consume.PopRequest) { q.Batch = 2 })
	assert.Equal(r.T, r.deadLetters(), "x:delivery limit reached")
}

func TestFL16_AKeyKeepsItsTurnIfTheResponseIsFull(t *testing.T) {
	t.Parallel()
	for name, small := range map[string]struct {
		limits     state.KeyLimits
		partitions int
	}{
		"its last partition": {state.KeyLimits{Weight: 1}, 1},
		"its last token":     {state.KeyLimits{Rate: state.FlowRate{Messages: 1}}, 30},
		"its last place":     {state.KeyLimits{Concurrency: 1}, 30},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, func(c *engine.Config) { c.PopMaxBytes = 1 })
			r.options(func(o *state.Options) { o.LeaseTime, o.FileExpired = 60, true })
			r.setFlow(state.FlowPolicy{})
			r.overrideKey("small", small.limits)
			r.pop(1).want("")
			r.pushKey("a", 100) // more than one pop can choose
			r.pushKey("b", 100)
			r.pushKey("small", small.partitions)
			r.pushWith(shortLived, "late/0", "x")
			r.pass(11 * state.Second)
			got := r.work(4)
			assert.Assert(t, slices.Contains(got, "small"), got)
			assert.Equal(t, r.deadLetters(), "x:expired")
		})
	}
}

func TestFL16_AKeyKeepsItsTurnAlthoughThePopHasChosenItsLastUrgentPartition(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *engine.Config) { c.PopMaxBytes = 1 })
	r.options(func(o *state.Options) { o.LeaseTime, o.Priorities = 60, true })
	r.setFlow(state.FlowPolicy{})
	r.pop(1).want("")
	for i := range 100 {
		r.pushWith(produce.MessageOptions{Priority: 9}, fmt.Sprint("a/", i), "a")
		r.pushWith(produce.MessageOptions{Priority: 9}, fmt.Sprint("b/", i), "b")
	}
	r.pushWith(produce.MessageOptions{Priority: 9}, "small/0", "urgent")
	r.pushWith(produce.MessageOptions{}, "small/1", "later")
	got := r.work(4)
	assert.Assert(t, slices.Contains(got, "urgent"), got)
}

func TestFL16_AKeyWhosePopFailsDoesNotKeepItsTurn(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.options(func(o *state.Options) { o.LeaseTime = 60 })
	r.setFlow(state.FlowPolicy{})
	r.pushTo("q", "unreadable/0", "x")
	r.flushed()
	r.reopen()
	path := byName(t, filepath.Join(r.cfg.Dir, "segments"))[0]
	r.must(os.Remove(path))
	r.must(os.Symlink(path, path)) // opening it fails, with an error that is not damage
	r.pushKey("a", 10)
	delivered := 0
	for range 10 {
		if res, err := r.b.Consumer.Pop(r.Context(), consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 1, Mode: "all"}); err == nil {
			delivered += len(res.Messages)
		}
	}
	assert.Equal(t, delivered, 5)
}

func TestFL17_AKeyWithOnePartitionGetsItsShareOfFullResponsesWithAutoAck(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *engine.Config) { c.PopMaxBytes = 1 })
	r.options(func(o *state.Options) { o.LeaseTime = 60 })
	r.setFlow(state.FlowPolicy{})
	r.pop(1).want("")
	r.pushTo("q", "a/0", "1", "2", "3", "4", "5")
	r.pushKey("b", 100)
	keys := ""
	for range 8 {
		for _, m := range r.popReq(func(q *consume.PopRequest) { q.PerPartition, q.AutoAck = 1, true }).Messages {
			keys += m.Partition[:1]
		}
	}
	assert.Equal(t, keys, "abababab")
}

// The partitions that a pop returns must not count for their key, nor against it.
func TestFL17_SharesFollowTheWeightsIfEveryResponseIsFull(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		weight, partitions int // of the key a
		lessUrgent         bool
		chosen             int // by each pop
	}{
		{1, 2, true, 64}, {1, 4, true, 64}, {1, 8, true, 4}, {1, 8, false, 64},
		{10, 100, false, 1}, {10, 100, false, 4}, {10, 100, false, 64}, {10, 4, true, 64}, {3, 1, true, 64},
	} {
		r := newRig(t, func(c *engine.Config) { c.PopMaxBytes = 1 })
		r.options(func(o *state.Options) { o.LeaseTime, o.Priorities = 60, true })
		r.setFlow(state.FlowPolicy{})
		r.overrideKey("a", state.KeyLimits{Weight: int64(c.weight)})
		r.pop(1).want("")
		for i := range 100 {
			r.pushWith(produce.MessageOptions{Priority: 9}, fmt.Sprint("a/", i%c.partitions), fmt.Sprint("a", i))
			r.pushWith(produce.MessageOptions{Priority: 9}, fmt.Sprint("b/", i), "b")
		}
		if c.lessUrgent {
			r.pushWith(produce.MessageOptions{}, "a/later", "later")
		}
		got := r.work(44, func(q *consume.PopRequest) { q.Partitions, q.PerPartition = c.chosen, 1 })
		toB, want := len(slices.DeleteFunc(got, func(id string) bool { return id != "b" })), 44/(1+c.weight)
		assert.Check(t, toB >= want-1 && toB <= want+1, "%+v: b got %d of 44, want %d", c, toB, want)
	}
}

func TestFL16_APartitionKeepsItsPlaceIfTheResponseIsFull(t *testing.T) {
	t.Parallel()
	for name, policy := range map[string]*state.FlowPolicy{"no policy": nil, "one key": {}} {
		for _, autoAck := range []bool{false, true} {
			for chosen := 2; chosen <= 5; chosen++ {
				r := newRig(t, func(c *engine.Config) { c.PopMaxBytes = 1 })
				r.options(func(o *state.Options) { o.LeaseTime = 60 })
				if policy != nil {
					r.setFlow(*policy)
				}
				r.pop(1).want("")
				for _, name := range []string{"p", "q", "r", "s"} {
					r.pushTo("q", "a/"+name, series(name, 3)...)
				}
				order := ""
				for range 12 {
					res := r.popReq(func(q *consume.PopRequest) { q.Partitions, q.PerPartition, q.AutoAck = chosen, 1, autoAck })
					m := res.Messages[0]
					if order += m.Partition[2:]; !autoAck {
						r.ackItems(res.Group, ackCallOf(t, m.PartitionUUID, res.LeaseID.String(), string(m.TxnID)+"=completed"))
					}
				}
				assert.Check(t, order == "pqrspqrspqrs", "%s, autoAck %v, %d chosen: %s", name, autoAck, chosen, order)
			}
		}
	}
}

func TestFL41_AQueueKeepsItsTurnIfTheResponseOfADiscoveryPopIsFull(t *testing.T) {
	t.Parallel()
	for _, byPriority := range []bool{false, true} {
		for partitions := 1; partitions <= 2; partitions++ { // of each queue
			for chosen := 2; chosen <= 6; chosen++ {
				r := newRig(t, func(c *engine.Config) { c.PopMaxBytes = 1 })
				for _, queue := range []string{"n.a", "n.b", "n.c"} {
					for p := range partitions {
						r.pushTo(queue, fmt.Sprint(p), series("m", 9)...)
					}
				}
				got := map[string]int{}
				for range 9 {
					got[r.popReq(func(q *consume.PopRequest) {
						q.Discovery, q.Namespace, q.ByPriority, q.AutoAck = true, "n", byPriority, true
						q.Partitions, q.PerPartition = chosen, 1
					}).Messages[0].Queue]++
				}
				assert.Check(t, got["n.a"] == 3 && got["n.b"] == 3, "byPriority %v, %d of %d: %v", byPriority, chosen, partitions, got)
			}
		}
	}
}

func TestR46_AQueueWithManyExpiredMessagesDoesNotKeepItsTurn(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	var items []produce.PushItem
	for p := range 20 { // more than one pop can pass
		for _, id := range series("x", 1000) {
			item := itemWith(shortLived, fmt.Sprint(p), id)
			item.Queue = "n.b"
			items = append(items, item)
		}
	}
	discover := func(q *consume.PopRequest) {
		q.Discovery, q.Namespace, q.AutoAck, q.Partitions, q.PerPartition = true, "n", true, 32, 1
	}
	r.popReq(discover)              // the label then gets its queues in the order of their creation
	r.pushTo("n.a", "p", "waiting") // the first pop begins with the second queue
	_, err := r.storeEitherWay(items)
	r.must(err)
	for p := range 12 {
		r.pushTo("n.c", fmt.Sprint(p), series("m", 2)...)
	}
	r.pass(11 * state.Second)
	assert.Equal(t, r.popReq(discover).Messages[0].Queue, "n.c")
	assert.Equal(t, r.popReq(discover).Messages[0].Queue, "n.a")
}
