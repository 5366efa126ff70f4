package broker

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/shortcut"
)

// briefOptions remove a consumed message after a second, and keep its id for no longer than the broker's minimum.
var briefOptions = []string{"retentionEnabled=true", "completedRetentionSeconds=1", "dedupWindowSeconds=1"}

// newIdleRig returns a broker whose queue q keeps an empty partition for a minute, unless options overrule that.
func newIdleRig(t *testing.T, options ...string) *rig {
	t.Parallel()
	r := newRig(t, func(c *engine.Config) { c.TxnWindowSeconds = 1 })
	r.idleSettings(options...)
	return r
}

func (r *rig) idleSettings(options ...string) {
	r.Helper()
	r.settings("q", slices.Concat(briefOptions, []string{"partitionIdleSeconds=60"}, options)...)
}

// idleFor lets time pass, with several rounds of background work.
func (r *rig) idleFor(d int64) {
	r.Helper()
	for range 4 {
		r.pass(d / 4)
		r.must(r.b.Maintain())
	}
}

func (r *rig) partitionsLeft(queue string) string {
	r.Helper()
	detail, err := shortcut.QueueDetail(r.Context(), r.b.Query, state.DefaultTenant, queue)
	r.must(err)
	var names []string
	for i := range detail.Partitions {
		names = append(names, detail.Partitions[i].Name)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// leftAfter lets time pass, and checks which partitions q has then.
func (r *rig) leftAfter(d int64, want string) {
	r.Helper()
	r.idleFor(d)
	assert.Equal(r, r.partitionsLeft("q"), want)
}

// finishIn pushes the message "a" to each of some partitions, and completes it as the group g.
func (r *rig) finishIn(queue string, partitions ...string) {
	r.Helper()
	for _, name := range partitions {
		r.pushTo(queue, name, "a")
	}
	got := r.popReq(func(q *consume.PopRequest) { q.Queue, q.Group, q.AutoAck = queue, "g", true })
	assert.Equal(r, len(got.Messages), len(partitions))
}

func (r *rig) storePosition(p consume.Position) {
	r.Helper()
	p.Queue = "q"
	out, _, err := r.b.TransactionWith(r.Context(), state.DefaultTenant, nil, nil, nil,
		Riders{Positions: []consume.Position{p}})
	assert.Assert(r, err == nil && out.Success, "%+v, %v", out, err)
}

func TestR72_ConflationCountsNoOffsetBeforeTheFirstOfAPartition(t *testing.T) {
	r := newIdleRig(t)
	r.finishIn("q", "p")
	r.leftAfter(5*state.Minute, "")
	conflate := func(q *consume.PopRequest) { q.Group, q.Conflation = "latest", true }
	r.popReq(conflate)
	r.push("a", "b")
	results := (&popped{r, r.popReq(conflate)}).want("b").ack("b=completed")
	assert.Equal(t, results[0].Conflated, int64(1))
}

func TestR94_AnIdlePartitionGoesAndReturns(t *testing.T) {
	r := newIdleRig(t)
	r.finishIn("q", "p")
	r.popReq(func(q *consume.PopRequest) { q.Group, q.Mode = "late", "new" })
	r.leftAfter(59*state.Second, "p")
	r.reopen()
	r.leftAfter(5*state.Minute, "")
	r.reopen()
	r.push("a")
	for _, group := range []string{"g", "late"} {
		assert.Equal(t, r.popAs(group, 9).want("a").Messages[0].Offset, queend.Offset(1))
	}
}

// wantGroupStates checks the states of the groups of q, in the order of their names, and that their diagnoses agree.
func (r *rig) wantGroupStates(want ...inspect.GroupState) {
	r.Helper()
	groups, err := shortcut.ConsumerGroups(r.Context(), r.b.Query, state.DefaultTenant)
	r.must(err)
	assert.Equal(r, len(groups), len(want))
	for i := range groups {
		assert.Equal(r, groups[i].State, want[i])
		found, err := r.b.Inspect.Diagnose(r.Context(), state.DefaultTenant, "q", groups[i].Group)
		r.must(err)
		assert.Equal(r, found.NeverConsumed, want[i] == inspect.GroupDead)
	}
}

func TestR94_AGroupWhosePartitionsAreGoneIsNotDead(t *testing.T) {
	for _, delivery := range []string{"ordered", "parallel"} {
		t.Run(delivery, func(t *testing.T) {
			r := newIdleRig(t, "delivery="+delivery)
			r.finishIn("q", "acme/~")
			r.popReq(func(q *consume.PopRequest) { q.Group, q.Mode = "typo", "new" })
			r.leftAfter(5*state.Minute, "")
			r.wantGroupStates(inspect.GroupStable, inspect.GroupDead)
			r.reopen()
			r.push("b")
			r.wantGroupStates(inspect.GroupStable, inspect.GroupDead)
		})
	}
}

func TestR94_TheRecordOfDeliveriesIsWrittenOnceAndGoesWithItsGroup(t *testing.T) {
	r := newIdleRig(t)
	for _, deleteMetadata := range []bool{false, true} {
		before := r.b.Engine.State.LastVersion
		for range 2 {
			r.finishIn("q", "a", "b")
			r.leftAfter(5*state.Minute, "")
		}
		assert.Equal(t, r.b.Engine.State.LastVersion, before+1+2) // each round raises the first offset too
		_, _, err := r.b.Admin.DeleteGroup(t.Context(), state.DefaultTenant, "g", nil, deleteMetadata)
		r.must(err)
		assert.Equal(t, r.b.Engine.State.Rows.Len(), 1) // that of the first offset
		r.popAs("g", 1)
		r.wantGroupStates(inspect.GroupDead)
	}
	r.finishIn("q", "p")
	r.leftAfter(5*state.Minute, "")
	_, err := r.b.Admin.DeleteQueue(t.Context(), state.DefaultTenant, "q")
	r.must(err)
	assert.Equal(t, r.b.Engine.State.Rows.Len(), 0)
}

func TestR94_TheDefaultTimeDependsOnTheKindOfQueue(t *testing.T) {
	for _, c := range []struct {
		queue, option, partition string
		stays                    int64
	}{
		{"plain", "leaseTime=9", "p", 30 * state.Day},
		{"orders.fifo", "leaseTime=9", "p", 30 * state.Day},
		{"parallel", "delivery=parallel", "acme/~", 15 * state.Minute},
		{"long.fifo", "partitionIdleSeconds=8640000", "p", 100 * state.Day},
	} {
		t.Run(c.queue, func(t *testing.T) {
			r := newRig(t, func(c *engine.Config) { c.TxnWindowSeconds = 1 })
			r.settings(c.queue, append([]string{c.option}, briefOptions...)...)
			r.finishIn(c.queue, c.partition)
			r.idleFor(c.stays - state.Second)
			assert.Equal(t, r.partitionsLeft(c.queue), c.partition)
			r.idleFor(c.stays / 2)
			assert.Equal(t, r.partitionsLeft(c.queue), "")
		})
	}
}

func TestR94_AChangedTimeReachesExistingPartitions(t *testing.T) {
	r := newIdleRig(t)
	r.finishIn("q", "p")
	r.leftAfter(30*state.Second, "p")
	r.idleSettings("partitionIdleSeconds=9223372036854775807")
	r.leftAfter(99*state.Day, "p")
	r.idleSettings()
	r.leftAfter(5*state.Minute, "")
}

func TestR94_TheSwitchOfTheBrokerOverrulesTheOption(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.CleanupOff = true })
	r.idleSettings()
	r.finishIn("q", "p")
	r.leftAfter(99*state.Day, "p")
	got, err := r.b.Admin.Configure(t.Context(), admin.Configure{Tenant: state.DefaultTenant, Queue: "q", Merge: true})
	r.must(err)
	assert.DeepEqual(t, got.Warnings,
		[]string{"partitionIdleSeconds has no effect: QUEEN_PARTITION_CLEANUP_ENABLED is false"})
}

func TestR94_APartitionOutlastsItsDedupWindow(t *testing.T) {
	r := newIdleRig(t, "dedupWindowSeconds=3600")
	r.finishIn("q", "p")
	r.leftAfter(state.Hour-state.Second, "p")
	got, err := r.storeEitherWay([]produce.PushItem{{
		Queue: "q", Partition: "p", TxnID: []byte("a"), Payload: []byte("1"),
	}})
	r.must(err)
	assert.Equal(t, got[0].Status, produce.PushDuplicate)
	r.leftAfter(5*state.Minute, "")
}

func TestR94_APartitionOutlastsItsAckWindow(t *testing.T) {
	r := newRig(t)
	r.idleSettings()
	r.push("a")
	got := r.pop(1)
	got.ack("a=completed")
	r.leftAfter(15*state.Minute-state.Second, "p")
	assert.Assert(t, got.ack("a=completed")[0].Success)
	r.leftAfter(5*state.Minute, "")
}

func TestR94_UnfinishedWorkKeepsItsPartition(t *testing.T) {
	for delivery, suffix := range map[string]string{"ordered": "", "parallel": "/~"} {
		t.Run(delivery, func(t *testing.T) {
			r := newIdleRig(t, "delivery="+delivery)
			for name, ack := range map[string]string{"dead": "a=dlq", "done": "a=completed", "retry": "a=failed~9000"} {
				r.pushTo("q", name+suffix, "a")
				r.pop(1).want("a").ack(ack)
			}
			r.pushTo("q", "waiting"+suffix, "b")
			r.leftAfter(state.Day, fmt.Sprintf("dead%[1]s retry%[1]s waiting%[1]s", suffix))
			assert.Equal(t, sortedIDs(r.popReq(func(q *consume.PopRequest) { q.AutoAck = true }).Messages), "a b")
			_, err := r.b.DeadLetters.DeleteDeadLetters(t.Context(),
				deadletter.DeadLetterQuery{Tenant: state.DefaultTenant, Queue: new("q")})
			r.must(err)
			r.leftAfter(2*state.Day, "")
		})
	}
}

func TestR94_ALeaseOnARemovedMessageKeepsThePartitionUntilItExpires(t *testing.T) {
	for _, delivery := range []string{"ordered", "parallel"} {
		t.Run(delivery, func(t *testing.T) {
			r := newIdleRig(t, "delivery="+delivery, "maxWaitTimeSeconds=1", "leaseTime=3600")
			r.pushTo("q", "acme/~", "a")
			r.pop(1).want("a")
			r.leftAfter(state.Hour-state.Second, "acme/~")
			r.leftAfter(8*state.Second, "acme/~")
			r.leftAfter(2*state.Day, "")
			assert.Equal(t, len(r.b.Losses.All()), 1)
			r.pushTo("q", "acme/~", "b")
			r.pop(9).want("b").attempt(1)
		})
	}
}

func TestR94_APositionWithMetadataOrPastTheEndKeepsItsPartition(t *testing.T) {
	r := newIdleRig(t)
	r.finishIn("q", "ahead", "noted", "plain")
	r.storePosition(consume.Position{Group: "reader", Partition: "ahead", Offset: 2})
	r.storePosition(consume.Position{Group: "reader", Partition: "noted", Offset: 1, Metadata: "m"})
	r.storePosition(consume.Position{Group: "reader", Partition: "plain", Offset: 1})
	r.leftAfter(state.Hour, "ahead noted")
	r.leftAfter(99*state.Day, "ahead noted")
	_, _, err := r.b.Admin.DeleteGroup(t.Context(), state.DefaultTenant, "reader", nil, true)
	r.must(err)
	r.leftAfter(2*state.Day, "")
}

func TestR94_AReaderByOffsetGetsNoShortTimeByDefault(t *testing.T) {
	r := newIdleRig(t, "partitionIdleSeconds=0", "delivery=parallel")
	r.finishIn("q", "popped")
	r.push("a")
	r.storePosition(consume.Position{Group: "g", Partition: "p", Offset: 1})
	r.leftAfter(29*state.Day, "p")
	r.leftAfter(4*state.Day, "")
}

func TestR94_AStartTimeInTheFutureSkipsNothingOnAKnownPartition(t *testing.T) {
	r := newIdleRig(t)
	r.finishIn("q", "p")
	r.popReq(func(q *consume.PopRequest) { q.Group, q.Mode = "without-cursor", "new" })
	for _, group := range []string{"without-cursor", "g"} {
		_, err := r.b.Admin.SetSubscription(t.Context(), state.DefaultTenant, group, r.now+2*state.Day)
		r.must(err)
		r.leftAfter(2*state.Day-state.Second, "p")
	}
	r.leftAfter(2*state.Day, "")
}

func TestR94_TheStateOfAnyQueryKeepsItsPartition(t *testing.T) {
	r := newIdleRig(t)
	r.finishIn("q", "a", "b", "c", "d", "e")
	for _, names := range []string{"d", "ab", "ae"} {
		at := r.registerStream(state.DefaultTenant, names, "h")
		for _, name := range names {
			at.Partition = r.part(string(name)).UUID.String()
			r.streamCycle(state.DefaultTenant, upserts(at, 2, 1), consume.CycleCommitted)
		}
	}
	r.leftAfter(99*state.Day, "a b d e")
	r.registerStream(state.DefaultTenant, "ab", "reset")
	r.leftAfter(4*state.Day, "a d e")
}

func TestSQ28_APartitionStaysWhileItsLastMessageIsAheadOfTheClock(t *testing.T) {
	c := newClockRig(t, state.Day)
	c.idleSettings()
	c.finishIn("q", "p")
	c.set(0)
	c.leftAfter(state.Day-state.Minute, "p")
	c.leftAfter(2*state.Day, "")
}

func TestR94_OldHandlesCompleteNothingInANewPartition(t *testing.T) {
	for _, delivery := range []string{"ordered", "parallel"} {
		t.Run(delivery, func(t *testing.T) {
			r := newIdleRig(t, "delivery="+delivery)
			r.pushTo("q", "acme/~", "a", "b")
			job := r.pop(1).want("a")
			job.ack("a=completed")
			received := r.receive(1, 30).want("b")
			received.settles(true, "b", consume.ReceiptApplied)
			r.leftAfter(5*state.Minute, "")

			r.pushTo("q", "acme/~", "a", "b")
			r.receive(2, 30).want("a b")
			received.settles(true, "b", consume.ReceiptDone)
			assert.Assert(t, !r.ackItems("", ackCallOf(t, job.Messages[0].PartitionUUID, "", "a=completed"))[0].Success)
			r.pass(state.Minute)
			r.pop(9).want("a b")
		})
	}
}

func TestR94_TimersAndTheSpoolCreateAPartitionAgain(t *testing.T) {
	r := newIdleRig(t)
	r.finishIn("q", "spooled", "timed")
	_, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{
		{
			Queue: "q", Partition: "timed", TxnID: []byte("t"), Payload: []byte("1"),
			Delay: &produce.Delay{Micros: state.Hour},
		},
	})
	r.must(err)
	r.maintenance(true)
	r.spoolTo("q", "spooled", "s")
	r.leftAfter(5*state.Minute, "")
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.fireAfter(state.Hour)
	assert.Equal(t, sortedIDs(r.popAs("g", 9).Messages), "s t")
}

func TestR94_AWaitingPopOutlastsItsPartition(t *testing.T) {
	r := newIdleRig(t, "partitionIdleSeconds=5")
	r.finishIn("q", "p")
	waiting := r.parkPoll(func(q *consume.PopRequest) { q.Group, q.Pinned, q.Partition = "g", true, "p" })
	r.leftAfter(12*state.Second, "")
	r.push("b")
	waiting.gets("b")
}

func TestR94_TheRateOfAKeyOutlastsItsPartition(t *testing.T) {
	r := newIdleRig(t)
	r.pop(1).want("")
	r.setFlow(state.FlowPolicy{})
	r.overrideKey("p", state.KeyLimits{Rate: state.FlowRate{Messages: 1, PerSeconds: 3600, Burst: 1}})
	r.pass(2 * state.Hour)
	r.push("a")
	r.pop(1).want("a").ack("a=completed")
	r.leftAfter(5*state.Minute, "")
	r.push("b")
	r.pop(1).want("")
	r.pass(state.Hour)
	r.pop(1).want("b")
}

func TestR94_AMoveTaskLeavesNoPartitionBehind(t *testing.T) {
	r := newIdleRig(t, "partitionIdleSeconds=0", "delivery=parallel")
	r.push("a")
	r.startMove(0)
	r.moves("COMPLETED 1")
	r.leftAfter(state.Hour, "")
}

func TestR94_OffloadedMessagesKeepTheirPartition(t *testing.T) {
	r := newOffloadRig(t)
	r.options(func(o *state.Options) { o.PartitionIdleSeconds = 1 })
	r.offloaded("p", "a")
	r.leftAfter(2*state.Day, "p")
	r.pop(1).want("a").ack("a=completed")
	r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = 1 })
	r.leftAfter(2*state.Day, "")
}

// In each round, the partitions are due for removal when the pushes to half of them begin.
func TestR94_PushesThatRaceWithTheRemovalArriveOnce(t *testing.T) {
	r := newIdleRig(t)
	names := series("p", 32)
	for round := range 40 {
		r.idleFor(8 * state.Second)
		r.pass(2 * state.Minute)
		var ids []string
		var running sync.WaitGroup
		for i, name := range names[round%3*8:][:16] {
			if i == round%16 {
				running.Go(func() { assert.Check(t, r.b.Maintain()) })
			}
			ids = append(ids, fmt.Sprint(name, "-", round))
			item := produce.PushItem{Queue: "q", Partition: name, TxnID: []byte(ids[i]), Payload: []byte("1")}
			running.Go(func() {
				_, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{item})
				assert.Check(t, err)
			})
		}
		running.Wait()
		if round%10 == 9 {
			r.reopen()
		}
		slices.Sort(ids)
		got := r.popReq(func(q *consume.PopRequest) { q.AutoAck = true })
		assert.Equal(t, sortedIDs(got.Messages), strings.Join(ids, " "))
	}
	r.leftAfter(state.Hour, "")
}

func TestR94_AReaderThatHasAlsoPoppedGetsNoShortTime(t *testing.T) {
	r := newIdleRig(t, "partitionIdleSeconds=0", "delivery=parallel")
	r.finishIn("q", "p")
	r.storePosition(consume.Position{Group: "g", Partition: "p", Offset: 1})
	r.leftAfter(29*state.Day, "p")
	r.leftAfter(4*state.Day, "")
}

func TestR94_AFIFOQueueGetsTheShortTimeFromTheSQSAPI(t *testing.T) {
	r := newRig(t)
	r.settings("created.fifo", "retentionEnabled=true", "completedRetentionSeconds=60", "dedupWindowSeconds=300")
	r.settings("served.fifo", briefOptions...)
	r.finishIn("created.fifo", "old")
	r.finishIn("served.fifo", "old")
	r.idleFor(state.Hour)
	assert.Equal(t, r.partitionsLeft("created.fifo"), "")
	assert.Equal(t, r.partitionsLeft("served.fifo"), "old")
	r.sendWithKeys("served.fifo", "a")
	r.idleFor(state.Hour)
	assert.Equal(t, r.partitionsLeft("served.fifo"), "p")
}
