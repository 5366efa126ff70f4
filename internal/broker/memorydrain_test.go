package broker

import (
	"fmt"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/stream"
	"queend/internal/timer"
	"queend/test/shortcut"
)

// ackNext pops messages of q by the hundred, and acks each with a status.
func (m *memoryRig) ackNext(count int, status string) {
	m.Helper()
	for range count / 100 {
		got := m.pop(100)
		got.ack(strings.ReplaceAll(sortedIDs(got.Messages)+" ", " ", "="+status+" "))
	}
}

func TestEveryKindOfGrowthCountsAtOnce(t *testing.T) {
	items := itemsInPartitions(series("n", 2000)...)
	for name, grow := range map[string]func(*memoryRig){
		"dead letters": func(m *memoryRig) {
			for _, id := range series("m", 2000) {
				got := m.popReq(func(r *consume.PopRequest) { r.Pinned, r.Partition, r.Batch = true, "p", 1 })
				(&popped{m.rig, got}).ack(id + "=dlq")
			}
		},
		"cursors": func(m *memoryRig) {
			m.must(errorOnly(shortcut.SeekQueue(m.Context(), m.b.Admin, state.DefaultTenant, "g", "q",
				admin.SeekTarget{ToEnd: true})))
		},
		"unpacking": func(m *memoryRig) {
			m.flushed()
			m.b.Engine.Pack()
			m.b.checkMemory()
			m.must(m.pushing(items...)())
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMemoryRig(t)
			m.push(series("m", 2000)...)
			m.must(m.pushing(items...)())
			m.fill(65, "high")
			m.collect()
			m.wantLevelAfter(state.Minute, "high")
			<-m.b.Engine.Memory.Signal
			grow(m)
			assert.Equal(t, len(m.b.Engine.Memory.Signal), 1)
			m.setHeap(80)
			m.collect()
			m.wantLevelAfter(0, "full")
		})
	}
}

func TestPopsThatFillTheMemoryWithDeadLettersAreRefused(t *testing.T) {
	m := newMemoryRig(t)
	m.settings("q", "ackMode=individual")
	m.push(series("m", 30_000)...)
	m.pushTo("other", "p", "a")
	m.flushed()
	pop := func() error {
		return errorOnly(m.popEitherWay(consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 1}))
	}
	m.fill(100, "exhausted")
	m.ackNext(1000, "dlq") // too few to matter
	m.fill(75, "full")
	m.ackNext(28_000, "dlq")
	m.flushed()
	m.fill(105, "exhausted")
	m.ackNext(100, "dlq")
	m.wantRefused("pop", pop)
	assert.Equal(t, sortedIDs(m.popReq(func(r *consume.PopRequest) { r.Queue = "other" }).Messages), "a")
	m.must(errorOnly(m.b.DeadLetters.DeleteDeadLetters(t.Context(),
		deadletter.DeadLetterQuery{Tenant: state.DefaultTenant, Queue: new("q")})))
	m.must(pop())
}

func TestReceivesThatFillTheMemoryWithRedrivenGroupsAreRefused(t *testing.T) {
	m := newMemoryRig(t)
	dead := itemsInPartitions(series("d", 30_000)...)
	for i := range dead {
		dead[i].Queue = "dead"
	}
	m.must(m.pushing(append(dead, itemsInPartitions(series("n", 150)...)...)...)())
	m.flushed()
	for range 15 {
		m.receive(10, 1)
	}
	m.fill(105, "exhausted")
	receive := func() error {
		policy := &consume.Receive{MaxReceives: 1, RedriveTo: "dead"}
		return errorOnly(m.popEitherWay(consume.PopRequest{
			Tenant: state.DefaultTenant, Queue: "q", Batch: 1, Receive: policy,
		}))
	}
	var err error
	for i := 0; i < 150 && err == nil; i++ {
		err = receive()
	}
	m.wantCode(err, engine.CodeMemoryFull)
	m.fill(80, "full")
	m.must(receive())
}

// forward pops a message, and returns a transaction that acks it with a status and pushes to a partition.
func (m *memoryRig) forward(from, status, to string) func() error {
	got := m.popReq(func(r *consume.PopRequest) { r.Pinned, r.Partition, r.Batch = true, from, 1 })
	acks := ackCallOf(m.T, got.Messages[0].PartitionUUID, got.LeaseID.String(), sortedIDs(got.Messages)+"="+status)
	return func() error {
		ops := []consume.TxnOp{{Ack: &acks[0]}, {Push: &itemsInPartitions(to)[0]}}
		out, err := m.b.Consumer.Transaction(m.Context(), state.DefaultTenant, nil, ops, nil, consume.Riders{})
		assert.Assert(m, err != nil || out.Success, out.Error)
		return err
	}
}

func TestATransactionThatCompletesAMessageMayUseTheReserve(t *testing.T) {
	for _, from := range []string{"ordered", "jobs/~"} {
		t.Run(from, func(t *testing.T) {
			m := newMemoryRig(t)
			m.settings("q", "delivery=parallel")
			m.pushTo("q", from, "a", "b", "c")
			m.pushTo("q", "failing-"+from, "f")
			m.fill(75, "full")
			m.wantRefused("failure", m.forward("failing-"+from, "failed", "next"))
			m.must(m.forward(from, "completed", "next")())
			m.fill(95, "exhausted")
			m.must(m.forward(from, "completed", "next")())
			m.wantRefused("new partition", m.forward(from, "completed", "other"))
		})
	}
}

func TestWorkersDrainABacklogThatHasExhaustedTheMemory(t *testing.T) {
	m := newMemoryRig(t)
	m.pushTo("q", "in", series("m", 300)...)
	m.fill(90, "exhausted")
	m.wantRefused("producer", m.pushing(itemsInPartitions("in")...))
	waited := 0
	for _, to := range series("out", 300) {
		forward := m.forward("in", "completed", to)
		if err := forward(); err != nil {
			m.wantCode(err, engine.CodeMemoryFull)
			waited++
			m.later(state.Second)
			m.must(forward())
		}
	}
	assert.Equal(t, waited, 1) // after a burst of 250, 50 a second pass
	assert.Equal(t, m.b.Telemetry.Stats().Partitions, 301)
}

func TestWorkersLeaveTheReserveOfDueTimersAlone(t *testing.T) {
	m := newMemoryRig(t)
	m.pushTo("q", "in", series("m", 300)...)
	op := timerInPartition("timer")
	op.Delay = 31 * state.Second
	m.applyTimers(op)
	m.fill(90, "exhausted")
	m.pass(2 * state.Second)
	var err error
	for i := 0; err == nil; i++ {
		err = m.forward("in", "completed", fmt.Sprint("out", i))()
	}
	m.wantCode(err, engine.CodeMemoryFull)
	m.must(m.b.Timers.Fire())
	assert.Equal(t, m.b.Engine.State.Timers.Len(), 0)
}

func TestAWorkerMayFanOutAndSetTimersInAnExhaustedMemory(t *testing.T) {
	m := newMemoryRig(t)
	m.pushTo("q", "in", "a", "b", "c")
	targets := itemsInPartitions(series("n", 1500)...)
	m.must(m.pushing(targets...)())
	m.fill(90, "exhausted")
	complete := func(pushes []produce.PushItem, timers ...timer.Op) error {
		got := m.popReq(func(r *consume.PopRequest) { r.Pinned, r.Partition, r.Batch = true, "in", 1 })
		acks := ackCallOf(t, got.Messages[0].PartitionUUID, got.LeaseID.String(), sortedIDs(got.Messages)+"=completed")
		ops := []consume.TxnOp{{Ack: &acks[0]}}
		for i := range pushes {
			ops = append(ops, consume.TxnOp{Push: &pushes[i]})
		}
		out, _, err := m.b.TransactionWith(t.Context(), state.DefaultTenant, nil, ops, nil, Riders{Timers: timers})
		assert.Assert(t, err != nil || out.Success, out.Error)
		return err
	}
	m.must(complete(targets))
	var timers []timer.Op
	for _, name := range series("t", 100) {
		timers = append(timers, timerInPartition(name))
	}
	m.must(complete(itemsInPartitions(series("new", 200)...), timers...))
	m.wantCode(complete(nil, timerInPartition("next")), engine.CodeMemoryFull) // 300 take six seconds
}

func TestACycleThatCompletesAMessageMayUseTheReserve(t *testing.T) {
	m := newMemoryRig(t)
	m.push("a")
	at := m.registerStream(state.DefaultTenant, "counts", "h")
	at.Partition = m.part("p").UUID.String()
	m.fill(75, "full")
	m.pop(1).want("a")
	cycle := &stream.Cycle{Address: at, Ack: &consume.CycleAck{TxnID: []byte("a")}, Pushes: itemsInPartitions("sink")}
	m.must(errorOnly(m.b.Streams.Cycle(t.Context(), state.DefaultTenant, nil, cycle)))
	assert.Equal(t, m.partitionsLeft("q"), "p sink")
}

func TestAcknowledgedMessagesMakeProgressInAnExhaustedMemory(t *testing.T) {
	m := newMemoryRig(t)
	m.applyTimers(timerInPartition("timer"))
	m.maintenance(true)
	m.must(m.pushing(itemsInPartitions(series("n", 5000)...)...)())
	m.fill(95, "exhausted")
	m.maintenance(false)
	m.wantCode(m.b.Producer.DrainSpool(), engine.CodeMemoryFull)
	for i := 0; i < 120 && m.b.Producer.DrainSpool() != nil; i++ {
		m.later(state.Second)
	}
	m.fireAfter(600 * state.Second)
	assert.Equal(t, m.b.Telemetry.Stats().Partitions, 5001)
}

func TestAFullMemoryAllowsTheDefaultPoolOfAQueue(t *testing.T) {
	for _, option := range []string{"delivery=ordered", "delivery=parallel"} {
		t.Run(option, func(t *testing.T) {
			m := newMemoryRig(t)
			m.settings("q", option)
			m.fill(75, "full")
			m.maintenance(true)
			m.spoolTo("q", "", "a")
			m.maintenance(false)
			m.must(m.b.Producer.DrainSpool())
			m.settings("q", append([]string{option, "partitionIdleSeconds=1"}, briefOptions...)...)
			m.consumeAll()
			m.leftAfter(state.Day, "")
			m.must(m.pushing(itemsInPartitions("", "", "")...)())
			m.wantRefused("another pool", m.pushing(itemsInPartitions("acme/~")...))
		})
	}
}

func TestAFullMemoryAllowsAFewGroups(t *testing.T) {
	m := newMemoryRig(t)
	m.push("a")
	m.storePosition(consume.Position{Group: "reader", Partition: "p"})
	pop := func() error {
		return errorOnly(m.popEitherWay(consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q"}))
	}
	m.fill(95, "exhausted")
	m.wantRefused("a second group", pop)
	m.fill(75, "full")
	for _, group := range series("g", 7) {
		m.popAs(group, 1).want("a")
	}
	m.wantRefused("a ninth group", pop)
}

func TestOnlyNewPartitionsAreFlushedAndPackedEarly(t *testing.T) {
	m := newMemoryRig(t)
	push := m.pushing(itemsInPartitions(series("n", 10_000)...)...)
	m.fill(55, "high")
	m.must(push())
	m.must(m.b.Store.Flusher.RunIfDue())
	m.later(state.Second)
	m.b.Engine.Pack()
	assert.Equal(t, m.b.Engine.State.Partitions.Packed(), 10_000)

	m.must(push())
	m.must(m.b.Store.Flusher.RunIfDue())
	assert.Assert(t, m.b.Engine.State.TailBytes.Load() > 0)
}

func TestARequestThatCanNeverFitIsTooLarge(t *testing.T) {
	m := newMemoryRig(t)
	push := m.pushing(itemsInPartitions(series("n", 100_000)...)...)
	m.wantCode(push(), engine.CodePayloadTooLarge)
	m.fill(75, "full")
	m.wantCode(push(), engine.CodePayloadTooLarge)
}
