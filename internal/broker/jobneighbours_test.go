package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/consume"
	"queend/internal/state"
)

func TestP4_RetriesTakeTheShareOfNewJobsThatAreDelayed(t *testing.T) {
	r := newPoolRig(t, "delayedProcessing=5")
	r.pushJobs(poolItem("", "a", 9), poolItem("", "b", 9), poolItem("", "bulk", 0))
	r.pass(6 * state.Second)
	two := func(req *consume.PopRequest) { req.Batch = 2 }
	_, err := r.b.Consumer.Release(t.Context(), state.DefaultTenant, r.popReq(two).LeaseID.String())
	r.must(err)
	r.pushJobs(poolItem("", "delayed", 9))
	r.pass(state.Second)
	assert.Equal(t, sortedIDs(r.popReq(two).Messages), "a b")
}

func TestP11_NoJobInheritsTheRetryOfARemovedMessage(t *testing.T) {
	r := newRig(t)
	r.settings("q", "retentionEnabled=true", "retentionSeconds=10", "leaseTime=60")
	r.pushJobs(poolItem("", "old", 0))
	held := r.popReq()
	r.pass(20 * state.Second)
	r.pushJobs(poolItem("", "new", 0))
	r.must(r.b.Maintain())
	failure := consume.AckItem{
		TxnID: []byte("old"), Lease: held.LeaseID.String(), Signal: consume.Failed, DelayMS: 3600_000,
	}
	failure.Partition = held.Messages[0].PartitionUUID.String()
	assert.Assert(t, r.ackItems(held.Group, []consume.AckItem{failure})[0].Success)

	r.settings("q", "delivery=parallel")
	got := r.popReq().Messages
	assert.Equal(t, sortedIDs(got), "new")
	assert.Equal(t, got[0].Attempt, 1)
}
