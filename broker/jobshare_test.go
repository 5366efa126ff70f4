package broker

import (
	"testing"

	"gotest.tools/v3/assert"
)

func TestP4_RetriesTakeTheShareOfNewJobsThatAreDelayed(t *testing.T) {
	r := newPoolRig(t, "delayedProcessing=5")
	r.pushJobs(poolItem("", "a", 9), poolItem("", "b", 9), poolItem("", "bulk", 0))
	r.pass(6 * Second)
	two := func(req *PopRequest) { req.Batch = 2 }
	_, err := r.b.Release(t.Context(), DefaultTenant, r.popReq(two).LeaseID.String())
	r.must(err)
	r.pushJobs(poolItem("", "delayed", 9))
	r.pass(Second)
	assert.Equal(t, sortedIDs(r.popReq(two).Messages), "a b")
}
