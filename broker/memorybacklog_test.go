package broker

import (
	"testing"

	"gotest.tools/v3/assert"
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
