package broker

import (
	"fmt"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/kv"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/test/shortcut"
)

func (m *memoryRig) usedAfterCheck() int64 {
	m.b.checkMemory()
	return m.b.Telemetry.Health().Memory.Used
}

func (m *memoryRig) registering(group, mode string) error {
	return errorOnly(m.popEitherWay(consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: "q", Group: group, Mode: mode, Batch: 1,
	}))
}

func TestA20_GroupsOfAWideBacklogCountBeforeAnyCollection(t *testing.T) {
	const orders = 20_000
	m := newMemoryRig(t)
	m.must(m.pushing(itemsInPartitions(series("o", orders)...)...)())
	m.fill(10, "ok")
	before, groups := m.usedAfterCheck(), 0
	var err error
	for ; err == nil && groups < 200; groups++ { // no check runs meanwhile
		err = m.registering(fmt.Sprint("instance-", groups), "all")
	}
	m.wantCode(err, engine.CodeMemoryFull)
	for m.b.Engine.Sweeps.Any() {
		m.b.Tick()
	}
	status := m.b.Telemetry.Health().Memory
	assert.Assert(t, groups > 20 && int64(groups)*orders*36 < status.Budget, groups)
	assert.Assert(t, m.usedAfterCheck()-before > int64(groups-2)*orders*23) // the cursors that are still to come
	assert.Assert(t, m.b.Telemetry.Health().Memory.Level.String() != "ok")

	for i := range groups - 1 {
		_, _, err := m.b.Admin.DeleteGroup(t.Context(), state.DefaultTenant, fmt.Sprint("instance-", i), nil, true)
		m.must(err)
	}
	m.wantLevelAfter(state.Second, "ok")
}

func TestA20_APushIsChargedForTheCursorsOfManyGroups(t *testing.T) {
	for _, partitions := range []int{2000, 5000} { // the larger is stored in parts
		t.Run(fmt.Sprint(partitions), func(t *testing.T) {
			m := newMemoryRig(t)
			for _, group := range series("instance-", 600) {
				m.must(m.registering(group, "new"))
			}
			m.fill(10, "ok")
			m.wantCode(m.pushing(itemsInPartitions(series("o", partitions)...)...)(), engine.CodePayloadTooLarge)
			m.must(m.pushing(itemsInPartitions(series("o", 100)...)...)())
		})
	}
}

func TestA20_KeysCountAtOnceAndStopAtExhausted(t *testing.T) {
	m := newMemoryRig(t)
	m.push("a")
	m.fill(75, "full")
	before, value := m.usedAfterCheck(), `"`+strings.Repeat("x", 50_000)+`"`
	m.kv(putKey("large", value, 0))
	assert.Assert(t, m.usedAfterCheck() >= before+50_000)

	m.fill(92, "exhausted")
	more := []kv.Op{putKey("more", "1", 0)}
	m.wantCode(errorOnly(m.b.KV.Run(t.Context(), state.DefaultTenant, more)), engine.CodeMemoryFull)
	m.kv(putKey("large", "1", 0))
	held := m.pop(1)
	ack := ackCallOf(t, m.part("p").UUID, held.LeaseID.String(), "a=completed")[0]
	_, _, err := m.b.TransactionWith(t.Context(), state.DefaultTenant, nil, []consume.TxnOp{{Ack: &ack}}, nil,
		Riders{KV: more})
	m.must(err)
	assert.Assert(t, m.getKey("more").OK)
}

func TestA20_AFullMemoryTakesProgressAndCancels(t *testing.T) {
	m := newMemoryRig(t)
	m.push("running", "waiting")
	held := m.pop(1)
	m.fill(92, "exhausted")
	m.must(errorOnly(held.report("running", "50")))
	m.must(errorOnly(m.b.Jobs.Cancel(t.Context(), scopeOfQ(""), refOf("p/waiting"))))
	held.completeWith("running", "1")
	m.statesFor("", "p/running=completed p/waiting=cancelled")
}

func TestA20_TheGateFollowsALimitThatChanges(t *testing.T) {
	m := newMemoryRig(t)
	limit := m.cfg.MemoryBytes
	m.cfg.CurrentMemoryBytes = func() int64 { return limit }
	m.reopen()
	m.b.checkMemory()
	m.fill(40, "ok")
	limit = limit * 2 / 3
	m.wantLevelAfter(state.Second, "full")
	limit *= 2
	m.wantLevelAfter(state.Second, "ok")
}

func TestA20_AFullMemoryDropsTheIndexOfTraceNames(t *testing.T) {
	m := newMemoryRig(t)
	m.push("a")
	for i := range 1500 {
		m.trace(m.part("p").UUID.String(), "a", "1", series(fmt.Sprint("name-", i, "-"), 20)...)
	}
	m.fill(10, "ok")
	before := m.usedAfterCheck()
	m.traceNames()
	assert.Assert(t, m.usedAfterCheck() > before+4<<20)
	m.fill(75, "full")
	assert.Equal(t, m.b.Telemetry.TraceIndexBytes(), int64(0))
}

func TestA20_AnExhaustedMemoryTakesASeekThatAddsNoBacklog(t *testing.T) {
	m := newMemoryRig(t)
	m.must(m.pushing(itemsInPartitions(series("o", 5000)...)...)())
	m.must(m.registering("behind", "all"))
	m.pass(state.Hour)
	middle := m.now
	m.pass(state.Second)
	m.must(m.pushing(itemsInPartitions(series("later", 5000)...)...)())
	m.pass(state.Second)
	m.must(m.registering("ahead", "new"))
	m.fill(92, "exhausted")
	m.seek("behind", admin.SeekTarget{At: middle})
	_, err := shortcut.SeekQueue(t.Context(), m.b.Admin, state.DefaultTenant, "ahead", "q",
		admin.SeekTarget{At: middle})
	m.wantCode(err, engine.CodeMemoryFull)
}
