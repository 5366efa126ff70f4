package broker

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

func newPriorityRig(t *testing.T) *rig {
	t.Parallel()
	r := newRig(t)
	r.options(func(o *state.Options) { o.Priorities = true })
	return r
}

func itemWith(options produce.MessageOptions, part, id string) produce.PushItem {
	return produce.PushItem{
		Queue: "q", Partition: part, TxnID: []byte(id), Payload: []byte(`"` + id + `"`), Options: options,
	}
}

func (r *rig) pushWith(options produce.MessageOptions, part string, ids ...string) {
	r.Helper()
	var items []produce.PushItem
	for _, id := range ids {
		items = append(items, itemWith(options, part, id))
	}
	_, err := r.storeEitherWay(items)
	r.must(err)
}

// drainOneByOne pops n messages one at a time with autoAck, and returns their ids.
func (r *rig) drainOneByOne(n int) string {
	r.Helper()
	var ids []string
	for range n {
		for _, m := range r.popReq(func(q *consume.PopRequest) { q.Batch, q.AutoAck = 1, true }).Messages {
			ids = append(ids, string(m.TxnID))
		}
	}
	return strings.Join(ids, " ")
}

func TestFL35_ABadPriorityIsRefusedOnlyWithTheOption(t *testing.T) {
	r := newPriorityRig(t)
	ctx := context.Background()
	large := make([]produce.PushItem, produce.PartItems+1)
	for i := range large {
		large[i] = itemWith(produce.MessageOptions{Priority: 1}, fmt.Sprint(i%200), fmt.Sprint(i))
	}
	large[len(large)-1].Options.Priority = 10
	for _, maintenance := range []bool{false, true} {
		r.maintenance(maintenance)
		for _, items := range [][]produce.PushItem{large, large[len(large)-2:]} {
			_, err := r.b.Producer.Push(ctx, nil, state.DefaultTenant, nil, items)
			r.wantCode(err, engine.CodeBadRequest)
			assert.ErrorContains(t, err, fmt.Sprintf(`in the item for queue "q" with transactionId "%d"`, len(large)-1))
		}
	}
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.pop(1).want("")

	r.options(func(o *state.Options) { o.Priorities = false })
	r.pushWith(produce.MessageOptions{Priority: 10}, "p", "a")
	r.pushWith(produce.MessageOptions{Priority: 3}, "p", "b")
	for _, m := range r.pop(2).want("a b").Messages {
		assert.Equal(t, m.Priority, uint8(0))
	}
}

func TestFL36_AnUrgentMessagePullsItsPartitionForward(t *testing.T) {
	for name, between := range map[string]func(*rig){"in memory": func(*rig) {}, "flushed": (*rig).flushed, "restarted": (*rig).reopen} {
		t.Run(name, func(t *testing.T) {
			r := newPriorityRig(t)
			r.pop(1).want("")
			r.pushTo("q", "bulk", "b1", "b2")
			r.pushWith(produce.MessageOptions{Priority: 5}, "middle", "m")
			r.pushTo("q", "p", "before")
			r.pushWith(produce.MessageOptions{Priority: 9}, "p", "urgent")
			r.pushTo("q", "p", "after")
			between(r)
			assert.Equal(t, r.drainOneByOne(6), "before urgent m b1 after b2")
		})
	}
}

func TestFL37_PriorityComesBeforeFairnessAndAfterLimits(t *testing.T) {
	r := newPriorityRig(t)
	r.setFlow(state.FlowPolicy{})
	r.pop(1).want("")
	r.pushKey("bulk", 1)
	r.pushWith(produce.MessageOptions{Priority: 9}, "held/0", "held")
	r.pauseKey("held", 0)
	for _, key := range []string{"a", "b"} {
		for i := range 2 {
			r.pushWith(produce.MessageOptions{Priority: 4}, fmt.Sprint(key, "/", i), key)
		}
	}
	assert.Equal(t, r.drainOneByOne(6), "a b a b bulk")
	_, err := r.b.Admin.DeleteFlow(context.Background(), ofQueueMode)
	r.must(err)
	r.pushKey("later", 1)
	r.pushWith(produce.MessageOptions{Priority: 1}, "x", "x")
	assert.Equal(t, r.drainOneByOne(3), "held x later")
}

func TestFL37_UrgentMessagesDoNotDisturbTheSharesOfOthers(t *testing.T) {
	r := newPriorityRig(t)
	r.setFlow(state.FlowPolicy{})
	r.overrideKey("heavy", state.KeyLimits{Weight: 9})
	r.pushKey("heavy", 100)
	r.pushKey("light", 100)
	var got string
	for i := range 100 {
		r.pushWith(produce.MessageOptions{Priority: 9}, fmt.Sprint("urgent/", i), "urgent", "urgent2")
		r.popReq(func(q *consume.PopRequest) { q.Batch, q.Partitions = 2, 1 })
		got += r.drainOneByOne(1)
	}
	light := strings.Count(got, "light")
	assert.Assert(t, light >= 9 && light <= 11 && strings.Count(got, "heavy") == 100-light, got)
}

func TestFL37_TheOptionAppliesToStoredMessagesAndWaitingPops(t *testing.T) {
	r := newPriorityRig(t)
	poll := r.parkPoll()
	r.pushWith(produce.MessageOptions{Priority: 2}, "first", "first")
	poll.gets("first")
	r.pushTo("q", "a", "a1", "a2")
	r.pushWith(produce.MessageOptions{Priority: 2}, "b", "b1", "b2")
	r.options(func(o *state.Options) { o.Priorities = false })
	assert.Equal(t, r.drainOneByOne(2), "a1 b1")
	r.options(func(o *state.Options) { o.Priorities = true })
	assert.Equal(t, r.drainOneByOne(2), "b2 a2")
}

func TestFL38_APartitionIsOutrankedWhileOnlyMoreUrgentOnesAreServed(t *testing.T) {
	r := newPriorityRig(t)
	r.pushWith(produce.MessageOptions{Priority: 2}, "p", series("bulk", 200)...)
	serveUrgent := func(id string) {
		r.pushWith(produce.MessageOptions{Priority: 7}, "urgent", id)
		assert.Equal(t, r.drainOneByOne(1), id)
	}
	serveUrgent("u1")
	r.wantFindings("", "hot_partition:notice", "") // it has not waited a minute yet
	r.pass(state.Minute + state.Second)
	r.pushTo("q", "young", "y")
	serveUrgent("u2")
	f := r.wantFindings("", "outranked:problem", `Partition "p" has the priority 2, and is passed over for the priority 7`)
	assert.Assert(t, f.Partitions == 1 && f.Messages == 200, "%+v", f)
	r.pass(20 * state.Second)
	r.wantFindings("", "no_worker:problem", "")
	assert.Equal(t, r.drainOneByOne(1), "bulk0")
	r.wantFindings("", "hot_partition:problem", "")
}

func TestFL38_OutrankedTakesThePlaceOfWorkersBehind(t *testing.T) {
	r := newPriorityRig(t)
	r.pushTo("q", "p", "b1", "b2")
	r.register()
	r.pass(2 * state.Minute)
	r.pushWith(produce.MessageOptions{Priority: 1}, "urgent", "u")
	assert.Equal(t, r.drainOneByOne(1), "u")
	r.wantFindings("", "outranked:problem", "has the priority 0")
	assert.Equal(t, r.drainOneByOne(1), "b1")
	r.wantFindings("", "workers_behind:problem", "")
}

func TestFL39_ADuplicateAndRemovedMessagesHaveNoPriority(t *testing.T) {
	r := newPriorityRig(t)
	r.pushTo("q", "p", "a")
	r.pushWith(produce.MessageOptions{Priority: 9}, "p", "a")
	assert.Equal(t, r.part("p").PriorityFrom(0), uint8(0))
	r.pushWith(produce.MessageOptions{Priority: 9}, "p", "b")
	r.pushTo("q", "p", "c")
	r.b.Engine.Locked(func() {
		rec := r.b.Engine.Begin()
		rec.Add(&state.LogStart{Partition: r.part("p").ID, Start: 2})
		r.b.Engine.Commit(rec)
	})
	r.reopen()
	assert.Equal(t, r.part("p").PriorityFrom(0), uint8(0))
}

func TestFL40_TermsSurviveEveryWayIntoAPartition(t *testing.T) {
	options := produce.MessageOptions{Priority: 7, TTLSeconds: 600}
	ctx := context.Background()
	for name, push := range map[string]func(*rig){
		"staged": func(r *rig) { r.pushWith(options, "p", series("m", produce.PartItems+1)...) },
		"spooled": func(r *rig) {
			r.maintenance(true)
			r.pushWith(options, "p", "m0")
			r.reopen()
			r.maintenance(false)
			r.must(r.b.Producer.DrainSpool())
		},
		"delayed": func(r *rig) {
			item := itemWith(options, "p", "m0")
			item.Delay = &produce.Delay{Micros: 3600 * state.Second}
			_, err := r.b.Producer.Push(ctx, nil, state.DefaultTenant, nil, []produce.PushItem{item})
			r.must(err)
			r.reopen()
			r.pass(3601 * state.Second)
			r.must(r.b.Timers.Fire())
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPriorityRig(t)
			push(r)
			r.flushed()
			assert.Equal(t, r.part("p").PriorityFrom(0), uint8(7))
			got := r.pop(1).want("m0")
			assert.Equal(t, produce.OptionsOf(got.Messages[0].Message), options)
			got.ack("m0=dlq")
			assert.Equal(t, r.page().Letters[0].Priority, uint8(7))
		})
	}
}

func TestFL41_DiscoveryPrefersQueuesOfHigherPriorityAndRotatesAmongEquals(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for name, priority := range map[string]int64{"n.a": 0, "n.b": 0, "n.urgent": 5} {
		r.pushTo(name, "p", name+"0")
		r.b.Engine.Locked(func() {
			rec, ev := r.b.Engine.Begin(), r.b.Engine.State.Queue(state.DefaultTenant, name).Event()
			ev.Namespace, ev.Options.Priority = "n", priority
			rec.Add(ev)
			r.b.Engine.Commit(rec)
		})
		r.pushTo(name, "p", name+"1")
	}
	next := func() string {
		return r.popReq(func(q *consume.PopRequest) {
			q.Discovery, q.Namespace, q.ByPriority, q.Batch, q.AutoAck = true, "n", true, 1, true
		}).Messages[0].Queue
	}
	assert.Equal(t, next()+" "+next(), "n.urgent n.urgent")
	first := next()
	r.pushTo("n.urgent", "p", "again")
	assert.Equal(t, next(), "n.urgent")
	assert.Assert(t, next() != first, "%s has had two turns", first)
}
