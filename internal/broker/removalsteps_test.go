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

// A removal records an end for each group of each partition, and every other request waits while one record is planned.
func TestARemovalForManyGroupsTakesManyRecords(t *testing.T) {
	t.Parallel()
	const partitions, groups = 250, 200
	for way, remove := range map[string]func(r *rig){
		"purge": func(r *rig) {
			result, err := r.b.Admin.Purge(r.Context(), admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q"})
			r.must(err)
			assert.Equal(r, result, admin.PurgeResult{Messages: partitions + 1, Partitions: partitions + 1})
		},
		"retention": removals["maxWaitTimeSeconds"],
		"dropOldest": func(r *rig) {
			r.options(func(o *state.Options) { o.MaxMessages, o.DropOldest = 1, true })
			r.push("newest")
			r.must(r.b.capacity.Run())
		},
	} {
		t.Run(way, func(t *testing.T) {
			r := newRig(t)
			r.push("first")
			for i := range groups {
				r.popReq(func(q *consume.PopRequest) { q.Group, q.AutoAck = fmt.Sprint(i), true })
			}
			r.pushToEach(partitions)
			r.pass(2 * state.Minute)
			before := r.b.Engine.Log.Last()
			remove(r)
			records := int(r.b.Engine.Log.Last() - before)
			assert.Assert(t, records >= partitions*groups/(store.BulkScanStep+groups), "only %d records", records)
			for i := range partitions {
				assert.Equal(t, r.part(fmt.Sprint(i)).Start, queend.Offset(1))
			}
		})
	}
}
