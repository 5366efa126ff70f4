package broker

import (
	"fmt"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
)

func TestABacklogThatLimitsOrSchedulersCannotTrackIsRefusedA20(t *testing.T) {
	const orders = 12_000
	ctx, tenant := t.Context(), DefaultTenant
	limit := func(m *memoryRig) { m.settings("q", "maxMessages=5") }
	rank := func(m *memoryRig) { m.settings("q", "priorities=true") }
	seek := func(m *memoryRig) error {
		return errorOnly(m.b.SeekQueue(ctx, tenant, QueueMode, "q", SeekTarget{ToBeginning: true}))
	}
	rewind := func(m *memoryRig) { m.must(seek(m)) }
	popAll := func(m *memoryRig) error {
		return errorOnly(m.popEitherWay(PopRequest{Tenant: tenant, Queue: "q", Group: "all", Mode: "all", Batch: 1}))
	}
	for name, c := range map[string]struct {
		before  func(*memoryRig)
		request func(*memoryRig) error
	}{
		"new group under a limit":   {limit, popAll},
		"new group with priorities": {rank, popAll},
		"seek":                      {rank, seek},
		"deleting the last group": {limit, func(m *memoryRig) error {
			_, _, err := m.b.admin.DeleteGroup(ctx, tenant, QueueMode, nil, true)
			return err
		}},
		"new limit": {rewind, func(m *memoryRig) error {
			settings := []Setting{{Name: "maxMessages", Int: 5}}
			return errorOnly(m.b.Configure(ctx, Configure{Tenant: tenant, Queue: "q", Settings: settings}))
		}},
		"new policy": {rewind, func(m *memoryRig) error {
			return errorOnly(m.b.SetFlow(ctx, FlowTarget{Tenant: tenant, Queue: "q"}, FlowPolicy{Concurrency: 1}))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMemoryRig(t)
			m.must(m.pushing(itemsInPartitions(series("o", orders)...)...)())
			m.seek(QueueMode, SeekTarget{ToEnd: true})
			m.fill(80, "full")
			c.before(m) // it tracks no backlog, so it is allowed

			logged := m.b.Stats().LogLast
			err := c.request(m)
			m.wantCode(err, CodeMemoryFull)
			assert.ErrorContains(t, err, "more partitions")
			assert.Equal(t, m.b.Stats().LogLast, logged)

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
			m.must(errorOnly(m.popEitherWay(PopRequest{Tenant: DefaultTenant, Queue: "q", Batch: 1})))
			m.seek(QueueMode, SeekTarget{ToBeginning: true}) // it tracks these partitions already
		})
	}
}

func TestNoChangeLocksTheFirstConsumerOutA20(t *testing.T) {
	m := newMemoryRig(t)
	m.must(m.pushing(itemsInPartitions(series("o", 20_000)...)...)())
	m.fill(40, "ok")
	changes := []func() error{
		func() error {
			target := FlowTarget{Tenant: DefaultTenant, Queue: "q"}
			return errorOnly(m.b.SetFlow(t.Context(), target, FlowPolicy{Concurrency: 1}))
		},
		func() error {
			settings := []Setting{{Name: "delivery", Text: "parallel"}}
			request := Configure{Tenant: DefaultTenant, Queue: "q", Settings: settings}
			return errorOnly(m.b.Configure(t.Context(), request))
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
	m.seek(QueueMode, SeekTarget{ToEnd: true})
	m.settings("q", "priorities=true")
	m.fill(60, "high")
	pop := func(group string) error {
		request := PopRequest{Tenant: DefaultTenant, Queue: "q", Group: group, Mode: "all", Batch: 1}
		return errorOnly(m.popEitherWay(request))
	}
	m.must(pop("first"))
	m.seek("first", SeekTarget{ToBeginning: true}) // it adds no entries, and must not undo the promise
	m.wantCode(pop("second"), CodeMemoryFull)
}

func TestAnAnnotationKeepsTheCountOfALargeBacklog(t *testing.T) {
	m := newMemoryRig(t)
	m.settings("q", "maxMessages=12000")
	m.must(m.pushing(itemsInPartitions(series("o", 12_000)...)...)())
	m.must(m.b.EditQueue(t.Context(), DefaultTenant, "q", func(*QueueSetup) (QueueEdit, error) {
		return QueueEdit{Annotations: map[string]string{"a": "b"}}, nil
	}))
	m.wantCode(m.pushing(itemsInPartitions("one more")...)(), CodeQueueFull)
}

func TestMergesOfManySmallOrdersFitTheMemoryAndComeToAnEnd(t *testing.T) {
	m := newMemoryRig(t)
	for i := range 8 {
		m.must(m.pushing(itemsInPartitions(series(fmt.Sprint(i, "-"), 2500)...)...)())
		m.flushed()
	}
	catalog := &m.b.engine.State.Catalog
	maintain := func() (mostRuns int, file queend.FileID) {
		for range 3 {
			m.later(2 * Minute)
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
		m.later(2 * Minute)
		m.must(m.b.Maintain())
	}
	assert.Assert(t, len(m.part("c0").Runs()) < 12, len(m.part("c0").Runs()))
}

// itemsOfQueue is itemsInPartitions for another queue.
func itemsOfQueue(queue string, names ...string) []PushItem {
	items := itemsInPartitions(names...)
	for i := range items {
		items[i].Queue = queue
	}
	return items
}

func TestQueuesWithoutAConsumerShareTheirRoomA20(t *testing.T) {
	m := newMemoryRig(t)
	m.fill(10, "ok")
	room := int(m.b.Health().Memory.Budget / 5 / 800)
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
	m.wantCode(errorOnly(m.popEitherWay(PopRequest{Tenant: DefaultTenant, Queue: "q", Batch: 1})), CodeMemoryFull)
}

func TestQueuesThatGainSchedulersTogetherShareTheRoomA20(t *testing.T) {
	m := newMemoryRig(t)
	m.fill(10, "ok")
	names := series("o", int(m.b.Health().Memory.Budget/5/800)-100)
	m.must(m.pushing(itemsOfQueue("q", names...)...)())
	m.must(m.pushing(itemsOfQueue("q2", names...)...)())
	m.settings("q", "priorities=true")
	request := Configure{Tenant: DefaultTenant, Queue: "q2", Settings: []Setting{{Name: "delivery", Text: "parallel"}}}
	assert.ErrorContains(t, errorOnly(m.b.Configure(t.Context(), request)), "start a consumer before")
}

func TestNewQueuesWithoutAConsumerShareTheirRoomAtOnceA20(t *testing.T) {
	m := newMemoryRig(t)
	m.fill(10, "ok")
	names := series("o", int(m.b.Health().Memory.Budget/5/800)-100)
	m.settings("q0", "priorities=true")
	m.must(m.pushing(itemsOfQueue("q0", "first")...)())
	m.settings("q", "priorities=true")
	m.settings("q2", "priorities=true")
	first, second := itemsOfQueue("q", names...), itemsOfQueue("q2", names...)
	assert.ErrorContains(t, m.pushing(slices.Concat(first, second)...)(), "start a consumer")
	m.must(m.pushing(first...)())
	assert.ErrorContains(t, m.pushing(second...)(), "start a consumer")
}
