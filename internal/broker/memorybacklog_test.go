package broker

import (
	"fmt"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/shortcut"
)

func TestABacklogThatLimitsOrSchedulersCannotTrackIsRefusedA20(t *testing.T) {
	const orders = 12_000
	ctx, tenant := t.Context(), state.DefaultTenant
	limit := func(m *memoryRig) { m.settings("q", "maxMessages=5") }
	rank := func(m *memoryRig) { m.settings("q", "priorities=true") }
	seek := func(m *memoryRig) error {
		return errorOnly(shortcut.SeekQueue(ctx, m.b.Admin, tenant, state.QueueMode, "q",
			admin.SeekTarget{ToBeginning: true}))
	}
	rewind := func(m *memoryRig) { m.must(seek(m)) }
	popAll := func(m *memoryRig) error {
		return errorOnly(m.popEitherWay(consume.PopRequest{
			Tenant: tenant, Queue: "q", Group: "all", Mode: "all", Batch: 1,
		}))
	}
	for name, c := range map[string]struct {
		before  func(*memoryRig)
		request func(*memoryRig) error
	}{
		"new group under a limit":   {limit, popAll},
		"new group with priorities": {rank, popAll},
		"seek":                      {rank, seek},
		"deleting the last group": {limit, func(m *memoryRig) error {
			_, _, err := m.b.Admin.DeleteGroup(ctx, tenant, state.QueueMode, nil, true)
			return err
		}},
		"new limit": {rewind, func(m *memoryRig) error {
			settings := []state.Setting{{Name: "maxMessages", Int: 5}}
			return errorOnly(m.b.Admin.Configure(ctx, admin.Configure{Tenant: tenant, Queue: "q", Settings: settings}))
		}},
		"new policy": {rewind, func(m *memoryRig) error {
			return errorOnly(m.b.Admin.SetFlow(ctx, admin.FlowTarget{Tenant: tenant, Queue: "q"},
				state.FlowPolicy{Concurrency: 1}))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMemoryRig(t)
			m.must(m.pushing(itemsInPartitions(series("o", orders)...)...)())
			m.seek(state.QueueMode, admin.SeekTarget{ToEnd: true})
			m.fill(80, "full")
			c.before(m) // it tracks no backlog, so it is allowed

			logged := m.b.Telemetry.Stats().LogLast
			err := c.request(m)
			m.wantCode(err, engine.CodeMemoryFull)
			assert.ErrorContains(t, err, "more partitions")
			assert.Equal(t, m.b.Telemetry.Stats().LogLast, logged)

			m.fill(10, "ok")
			m.must(c.request(m))
		})
	}
}

func TestAQueueAcceptsOnlyWhatItsFirstConsumerCanScheduleA20(t *testing.T) {
	for _, batch := range []int{1000, 5000} { // the larger is stored in parts
		t.Run(fmt.Sprint(batch), func(t *testing.T) {
			m := newMemoryRig(t)
			m.settings("q", "priorities=true")
			var err error
			for i := 0; err == nil && i*batch < 40_000; i++ {
				err = m.pushing(itemsInPartitions(series(fmt.Sprint(i, "-"), batch)...)...)()
			}
			assert.ErrorContains(t, err, "start a consumer")
			m.fill(85, "full")
			m.must(errorOnly(m.popEitherWay(consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 1})))
			m.seek(state.QueueMode, admin.SeekTarget{ToBeginning: true}) // it tracks these partitions already
		})
	}
}

func TestNoChangeLocksTheFirstConsumerOutA20(t *testing.T) {
	m := newMemoryRig(t)
	m.must(m.pushing(itemsInPartitions(series("o", 20_000)...)...)())
	m.fill(40, "ok")
	changes := []func() error{
		func() error {
			target := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "q"}
			return errorOnly(m.b.Admin.SetFlow(t.Context(), target, state.FlowPolicy{Concurrency: 1}))
		},
		func() error {
			settings := []state.Setting{{Name: "delivery", Text: "parallel"}}
			request := admin.Configure{Tenant: state.DefaultTenant, Queue: "q", Settings: settings}
			return errorOnly(m.b.Admin.Configure(t.Context(), request))
		},
	}
	for _, change := range changes {
		assert.ErrorContains(t, change(), "start a consumer before")
	}
	m.pop(1)
	for _, change := range changes {
		m.must(change())
	}
}

func TestGroupsThatStartTogetherShareTheRoomA20(t *testing.T) {
	m := newMemoryRig(t)
	m.must(m.pushing(itemsInPartitions(series("o", 12_000)...)...)())
	m.seek(state.QueueMode, admin.SeekTarget{ToEnd: true})
	m.settings("q", "priorities=true")
	m.fill(60, "high")
	pop := func(group string) error {
		request := consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Group: group, Mode: "all", Batch: 1}
		return errorOnly(m.popEitherWay(request))
	}
	m.must(pop("first"))
	m.seek("first", admin.SeekTarget{ToBeginning: true}) // it adds no entries, and must not undo the promise
	m.wantCode(pop("second"), engine.CodeMemoryFull)
}

func TestAnAnnotationKeepsTheCountOfALargeBacklog(t *testing.T) {
	m := newMemoryRig(t)
	m.settings("q", "maxMessages=12000")
	m.must(m.pushing(itemsInPartitions(series("o", 12_000)...)...)())
	m.must(m.b.Admin.EditQueue(t.Context(), state.DefaultTenant, "q", func(*admin.QueueSetup) (admin.QueueEdit, error) {
		return admin.QueueEdit{Annotations: map[string]string{"a": "b"}}, nil
	}))
	m.wantCode(m.pushing(itemsInPartitions("one more")...)(), engine.CodeQueueFull)
}

func TestMergesOfManySmallOrdersFitTheMemoryAndComeToAnEnd(t *testing.T) {
	m := newMemoryRig(t)
	for i := range 8 {
		m.must(m.pushing(itemsInPartitions(series(fmt.Sprint(i, "-"), 2500)...)...)())
		m.flushed()
	}
	catalog := &m.b.Engine.State.Catalog
	maintain := func() (mostRuns int, file queend.FileID) {
		for range 3 {
			m.later(2 * state.Minute)
			m.must(m.b.Maintain())
		}
		for _, id := range catalog.IDs() {
			if runs := catalog.Files[id].Runs; runs > mostRuns {
				mostRuns, file = runs, id
			}
		}
		return mostRuns, file
	}
	runs, file := maintain()
	assert.Equal(t, runs, 64<<20/16/320)
	_, later := maintain()
	assert.Equal(t, later, file)
}

func TestShortRunsAreJoinedBeforeTheyFillASmallMemory(t *testing.T) {
	const partitions = 7000 // too many runs for a merge of such files
	m := newMemoryRig(t)
	for range 16 {
		m.must(m.pushing(itemsInPartitions(series("c", partitions)...)...)())
		m.flushed()
		m.later(2 * state.Minute)
		m.must(m.b.Maintain())
	}
	assert.Assert(t, len(m.part("c0").Runs()) < 12, len(m.part("c0").Runs()))
}

// itemsOfQueue is itemsInPartitions for another queue.
func itemsOfQueue(queue string, names ...string) []produce.PushItem {
	items := itemsInPartitions(names...)
	for i := range items {
		items[i].Queue = queue
	}
	return items
}

func TestQueuesWithoutAConsumerShareTheirRoomA20(t *testing.T) {
	m := newMemoryRig(t)
	m.fill(10, "ok")
	room := int(m.b.Telemetry.Health().Memory.Budget / 5 / 800)
	m.settings("q", "priorities=true")
	m.settings("q2", "priorities=true")
	m.must(m.pushing(itemsInPartitions(series("o", room-100)...)...)())
	m.must(m.pushing(append(itemsOfQueue("plain", series("p", 200)...), itemsInPartitions("last")...)...)())
	assert.ErrorContains(t, m.pushing(itemsOfQueue("q2", series("o", 5000)...)...)(), "start a consumer")
	m.must(m.pushing(itemsOfQueue("q2", series("few", 200)...)...)())
	m.fill(80, "full")
	m.pop(1)
	m.fill(10, "ok")
	m.must(m.pushing(itemsOfQueue("q2", series("o", 5000)...)...)())
}

func TestAFirstConsumerCannotExceedTheLimitA20(t *testing.T) {
	m := newMemoryRig(t)
	m.settings("q", "priorities=true")
	m.must(m.pushing(itemsInPartitions(series("o", 10_000)...)...)())
	m.fill(100, "exhausted")
	m.wantCode(errorOnly(m.popEitherWay(consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 1})),
		engine.CodeMemoryFull)
}

func TestQueuesThatGainSchedulersTogetherShareTheRoomA20(t *testing.T) {
	m := newMemoryRig(t)
	m.fill(10, "ok")
	names := series("o", int(m.b.Telemetry.Health().Memory.Budget/5/800)-100)
	m.must(m.pushing(itemsOfQueue("q", names...)...)())
	m.must(m.pushing(itemsOfQueue("q2", names...)...)())
	m.settings("q", "priorities=true")
	request := admin.Configure{
		Tenant: state.DefaultTenant, Queue: "q2", Settings: []state.Setting{{Name: "delivery", Text: "parallel"}},
	}
	assert.ErrorContains(t, errorOnly(m.b.Admin.Configure(t.Context(), request)), "start a consumer before")
}

func TestNewQueuesWithoutAConsumerShareTheirRoomAtOnceA20(t *testing.T) {
	m := newMemoryRig(t)
	m.fill(10, "ok")
	names := series("o", int(m.b.Telemetry.Health().Memory.Budget/5/800)-100)
	m.settings("q0", "priorities=true")
	m.must(m.pushing(itemsOfQueue("q0", "first")...)())
	m.settings("q", "priorities=true")
	m.settings("q2", "priorities=true")
	first, second := itemsOfQueue("q", names...), itemsOfQueue("q2", names...)
	assert.ErrorContains(t, m.pushing(slices.Concat(first, second)...)(), "start a consumer")
	m.must(m.pushing(first...)())
	assert.ErrorContains(t, m.pushing(second...)(), "start a consumer")
}
