package broker

import (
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

// memoryRig is a rig whose heap the test sets. As in the runtime, a change shows only after a collection.
type memoryRig struct {
	*rig
	heap, collected int64
	collections     uint64
}

func newMemoryRig(t *testing.T) *memoryRig {
	t.Parallel()
	m := &memoryRig{}
	m.rig = newRig(t, func(c *engine.Config) {
		c.MemoryBytes, c.DedupCacheBytes, c.TailBytes = 64<<20, 8<<20, 4<<20
		c.MeasureHeap = func(collect bool) (int64, uint64) {
			if collect {
				m.collect()
			}
			return m.collected, m.collections
		}
	})
	return m
}

func (m *memoryRig) collect() { m.collected, m.collections = m.heap, m.collections+1 }

// setHeap sets the heap to a little more than a share of the budget.
func (m *memoryRig) setHeap(percent int64) {
	m.heap = m.b.Telemetry.Health().Memory.Budget * (2*percent + 1) / 200
}

// fill keeps the heap at a share of the budget for long enough to be believed.
func (m *memoryRig) fill(percent int64, level string) {
	m.Helper()
	m.setHeap(percent)
	m.collect()
	m.b.checkMemory()
	m.wantLevelAfter(30*state.Second, level)
}

func (m *memoryRig) wantLevelAfter(d int64, level string) {
	m.Helper()
	m.later(d)
	m.b.checkMemory()
	assert.Equal(m.T, m.b.Telemetry.Health().Memory.Level.String(), level)
}

// wantRefused checks that the gate refuses a request, which logs nothing.
func (m *memoryRig) wantRefused(name string, request func() error) {
	m.Helper()
	m.Log(name)
	before := m.b.Telemetry.Stats().LogLast
	err := request()
	m.wantCode(err, engine.CodeMemoryFull)
	assert.ErrorContains(m.T, err, `queue "q`)
	assert.ErrorContains(m.T, err, "partitionIdleSeconds")
	assert.Equal(m.T, m.b.Telemetry.Stats().LogLast, before)
}

func (m *memoryRig) pushing(items ...produce.PushItem) func() error {
	return func() error { return errorOnly(m.storeEitherWay(items)) }
}

func errorOnly[T any](_ T, err error) error { return err }

func itemsInPartitions(names ...string) (items []produce.PushItem) {
	for _, name := range names {
		items = append(items, produce.PushItem{Queue: "q", Partition: name, Payload: []byte("1")})
	}
	return items
}

func timerInPartition(name string) timer.Op {
	return timer.Op{
		Queue: "q", Partition: name, Key: name, TxnID: []byte(name), Delay: 600 * state.Second, Payload: []byte("1"),
	}
}

func TestMemoryLevelsEndBelowTheirMarks(t *testing.T) {
	m := newMemoryRig(t)
	m.push("a")
	m.pop(1).ack("a=completed")
	m.fill(49, "ok")
	m.fill(50, "high")
	m.wantFindings("", "memory:notice healthy:ok", "filling up")
	m.fill(69, "high")
	m.fill(70, "full")
	m.wantFindings("", "memory:problem", "nearly full")
	m.fill(90, "exhausted")
	m.fill(85, "exhausted")
	m.fill(65, "full")
	m.fill(64, "high")
	m.fill(44, "ok")
}

func TestAFullMemoryRefusesGrowthUntilThereIsRoom(t *testing.T) {
	m := newMemoryRig(t)
	m.push("dead")
	m.pop(1).ack("dead=dlq")
	for _, group := range series("earlier", 7) {
		m.popAs(group, 1)
	}
	b, ctx, tenant := m.b, t.Context(), state.DefaultTenant
	at := m.registerStream(tenant, "counts", "h")
	at.Partition = m.part("p").UUID.String()
	pop := func(r consume.PopRequest) func() error {
		r.Tenant, r.Batch = tenant, 1
		return func() error { return errorOnly(m.popEitherWay(r)) }
	}
	position := func(p consume.Position) func() error {
		return func() error {
			_, _, err := b.TransactionWith(ctx, tenant, nil, nil, nil, Riders{Positions: []consume.Position{p}})
			return err
		}
	}
	requests := map[string]func() error{
		"push":                m.pushing(itemsInPartitions("p", "new")...),
		"push in parts":       m.pushing(itemsInPartitions(append([]string{"p"}, series("n", 4001)...)...)...),
		"push to a new queue": m.pushing(produce.PushItem{Queue: "q2", Payload: []byte("1")}),
		"delayed push": m.pushing(produce.PushItem{
			Queue: "q", Partition: "p", Delay: &produce.Delay{Micros: state.Second},
		}),
		"pop of a new queue":  pop(consume.PopRequest{Queue: "q3"}),
		"pop of a new group":  pop(consume.PopRequest{Queue: "q", Group: "g"}),
		"discovery":           pop(consume.PopRequest{Discovery: true, Namespace: "q", Group: "label"}),
		"position of a group": position(consume.Position{Queue: "q", Partition: "p", Group: "placed"}),
		"position elsewhere":  position(consume.Position{Queue: "q", Partition: "placed", Group: state.QueueMode}),
		"configure": func() error {
			return errorOnly(b.Admin.Configure(ctx, admin.Configure{Tenant: tenant, Queue: "q4"}))
		},
		"seek": func() error {
			return errorOnly(shortcut.SeekQueue(ctx, b.Admin, tenant, "sought", "q", admin.SeekTarget{ToEnd: true}))
		},
		"timer": func() error {
			return errorOnly(b.Timers.Apply(ctx, tenant, nil, []timer.Op{timerInPartition("p")}))
		},
		"transaction": func() error {
			return errorOnly(b.Consumer.Transaction(ctx, tenant, nil,
				[]consume.TxnOp{{Push: &itemsInPartitions("txn")[0]}}, nil, consume.Riders{}))
		},
		"cycle": func() error {
			return errorOnly(b.Streams.Cycle(ctx, tenant, nil,
				&stream.Cycle{Address: at, Pushes: itemsInPartitions("s")}))
		},
		"send": func() error {
			return errorOnly(b.Producer.Send(ctx,
				&produce.SendRequest{Tenant: tenant, Queue: "q", Items: itemsInPartitions("sent")}))
		},
		"replay": func() error {
			to := deadletter.ReplayTarget{Partition: new("replayed")}
			return errorOnly(b.DeadLetters.ReplayByAddress(ctx, tenant, m.part("p").UUID, []byte("dead"), to, nil))
		},
		"import of a group": func() error {
			return errorOnly(b.Admin.Import(ctx,
				admin.Import{Tenant: tenant, Queue: "q", Groups: []admin.ImportGroup{{Name: "i"}}}))
		},
		"import of messages": func() error {
			messages := []admin.ImportMessage{{PushItem: itemsInPartitions("imported")[0]}}
			_, _, err := b.Admin.ImportMessages(ctx, admin.MessageImport{Tenant: tenant, Messages: messages})
			return err
		},
	}
	m.fill(75, "full")
	for name, request := range requests {
		m.wantRefused(name, request)
	}
	m.setHeap(10) // the broker has to ask for the collection
	m.wantLevelAfter(5*state.Second, "ok")
	for name, request := range requests {
		assert.NilError(t, request(), name)
	}
}

func TestAFullMemoryLetsQueuesDrain(t *testing.T) {
	m := newMemoryRig(t)
	m.push("a")
	m.pushTo("found.task", "p", "f")
	m.fill(75, "full")
	m.push("b")
	m.fill(95, "exhausted")
	m.wantRefused("push", m.pushing(itemsInPartitions("p")...))
	m.pop(2).want("a b").ack("a=completed b=dlq")
	assert.Equal(t, m.b.Telemetry.Stats().DeadLetters, 1)
	found := m.popReq(func(r *consume.PopRequest) { r.Queue, r.Discovery, r.Namespace = "", true, "found" })
	assert.Equal(t, len(found.Messages), 1)
	m.must(errorOnly(m.b.Admin.Configure(t.Context(), admin.Configure{Tenant: state.DefaultTenant, Queue: "q"})))
	m.must(errorOnly(m.b.Admin.Purge(t.Context(), admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q"})))
	m.must(errorOnly(m.b.Admin.DeleteQueue(t.Context(), state.DefaultTenant, "q")))
}

func TestAcknowledgedMessagesWaitOnlyForAnExhaustedMemory(t *testing.T) {
	m := newMemoryRig(t)
	m.push("a")
	m.applyTimers(timerInPartition("timer"))
	m.maintenance(true)
	m.spoolTo("q", "new", "spooled")
	m.fill(75, "full")
	m.applyTimers(timerInPartition("timer"))
	m.spoolTo("q", "p", "b")
	m.wantRefused("spooled push", m.pushing(itemsInPartitions("other")...))

	m.fill(95, "exhausted")
	m.maintenance(false)
	assert.Assert(t, m.b.Engine.Memory.TakeReserve(310_000)) // for 6,200 seconds
	m.wantCode(m.b.Producer.DrainSpool(), engine.CodeMemoryFull)
	for range 10 { // more often than a timer may fail
		m.fireAfter(600 * state.Second)
	}
	assert.Equal(t, m.b.Telemetry.Stats().Partitions, 1)

	m.fill(75, "full")
	m.must(m.b.Producer.DrainSpool())
	m.fireAfter(600 * state.Second)
	assert.Equal(t, sortedIDs(m.popReq().Messages), "a b spooled timer")
}

func TestBuffersAndTailsAreNotTakenForState(t *testing.T) {
	m := newMemoryRig(t)
	for range 10 {
		m.setHeap(95)
		m.collect()
		m.wantLevelAfter(60*state.Second, "ok")
		m.setHeap(10)
		m.wantLevelAfter(5*state.Second, "ok")
	}
	m.must(m.pushing(produce.PushItem{Queue: "q", Payload: make([]byte, 4<<20)})())
	m.fill(55, "ok")
	m.flushed()
	m.fill(55, "high")
}

func TestABurstOfPartitionsClosesTheGateAtOnce(t *testing.T) {
	m := newMemoryRig(t)
	m.fill(65, "high")
	m.wantRefused("more than fit", m.pushing(itemsInPartitions(series("n", 30_000)...)...))
	m.must(m.pushing(itemsInPartitions(series("n", 10_000)...)...)())
	assert.Equal(t, len(m.b.Engine.Memory.Signal), 1)
	m.setHeap(85)
	m.wantLevelAfter(0, "full")
}

func TestBuffersBesideALargeStateRefuseNothing(t *testing.T) {
	m := newMemoryRig(t)
	m.fill(60, "high")
	m.setHeap(95)
	m.collect()
	m.wantLevelAfter(0, "high")
	m.setHeap(60)
	m.wantLevelAfter(5*state.Second, "high")
}

func TestABrokerWithAFullMemoryStartsWithTheGateClosed(t *testing.T) {
	m := newMemoryRig(t)
	m.push("a")
	m.fill(40, "ok")
	m.setHeap(75)
	m.reopen()
	m.wantRefused("push", m.pushing(itemsInPartitions("new")...))
	m.pop(1).want("a")
}

func TestAFullMemoryLetsARedriveGoOn(t *testing.T) {
	m := newMemoryRig(t)
	m.push("a", "b")
	m.startMove(0)
	m.fill(75, "full")
	m.moves("COMPLETED 2")
	m.takesMoved("a", "b")
}
