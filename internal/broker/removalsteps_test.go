package broker

import (
	"fmt"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/internal/store"
)

const manyGroups = 200

// recordsOfRemoval returns how many records a removal takes, if each partition has some messages for manyGroups.
func recordsOfRemoval(t *testing.T, partitions, messages int, remove func(*rig)) int {
	r := newRig(t)
	r.push("first")
	for i := range manyGroups {
		r.popReq(func(q *consume.PopRequest) { q.Group, q.AutoAck = fmt.Sprint(i), true })
	}
	for range messages {
		r.pushToEach(partitions)
	}
	r.pass(2 * state.Minute)
	before := r.b.Engine.Log.Last()
	remove(r)
	records := int(r.b.Engine.Log.Last() - before)
	for i := range partitions {
		assert.Equal(t, r.part(fmt.Sprint(i)).Start, queend.Offset(messages))
	}
	return records
}

func dropAllButOne(r *rig) {
	r.options(func(o *state.Options) { o.MaxMessages, o.DropOldest = 1, true })
	r.push("newest")
	r.must(r.b.capacity.Run())
}

// A removal records an end for each group of each partition, and every other request waits while one record is planned.
func TestARemovalForManyGroupsTakesManyRecords(t *testing.T) {
	t.Parallel()
	const partitions = 600
	purge := func(r *rig) {
		result, err := r.b.Admin.Purge(r.Context(), admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q"})
		r.must(err)
		assert.Equal(r, result, admin.PurgeResult{Messages: partitions + 1, Partitions: partitions + 1})
	}
	for way, remove := range map[string]func(*rig){"purge": purge, "retention": removals["maxWaitTimeSeconds"]} {
		records := recordsOfRemoval(t, partitions, 1, remove)
		assert.Assert(t, records >= partitions*manyGroups/(store.BulkScanStep+manyGroups), "%s: %d", way, records)
	}
	// dropOldest takes store.ScanStepCursors in a step, so it needs three.
	assert.Equal(t, recordsOfRemoval(t, partitions, 1, dropAllButOne), recordsOfRemoval(t, 1, 1, dropAllButOne)+2)
}

func TestDroppingManyMessagesOfFewPartitionsTakesNoMoreRecordsThanOne(t *testing.T) {
	t.Parallel()
	one := recordsOfRemoval(t, 1, 1, dropAllButOne)
	assert.Equal(t, recordsOfRemoval(t, 30, 20, dropAllButOne), one)
	assert.Equal(t, recordsOfRemoval(t, store.ScanStepCursors/manyGroups, 3, dropAllButOne), one, "a full step")
}
