package broker

import (
	"path/filepath"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/base/datadir"
)

// populateFormat6 stores what format 6 adds: a filter that selects one of three messages, a packed SQS message, open
// jobs, the retry counts of several ordered messages, and partitionIdleSeconds.
func (r *rig) populateFormat6(stage string) {
	queue := "exact-" + stage
	r.settings(queue, "partitionIdleSeconds=777")
	r.popReq(func(q *PopRequest) {
		q.Queue, q.Group, q.Where = queue, "g", "data.id = 1234567890123456789 and data.test !exists"
	})
	r.pushItems([]PushItem{
		{Queue: queue, TxnID: []byte("neighbour"), Payload: []byte(`{"id":1234567890123456790}`)},
		{Queue: queue, TxnID: []byte("test"), Payload: []byte(`{"id":1234567890123456789,"test":1}`)},
		{Queue: queue, TxnID: []byte("match"), Payload: []byte(`{"id":1234567890123456789}`)},
		{Queue: queue, TxnID: []byte("packed"), Payload: []byte(`{"body":"b"}`), Headers: []byte(`{"sqs.packed":"1"}`)},
	})
	queue = "parallel-" + stage
	r.settings(queue, "delivery=parallel", "ackMode=individual", "retryScope=message", "leaseTime=100000000")
	for _, partition := range []string{"Default", "ordered"} {
		r.pushTo(queue, partition, "a", "b", "c", "d", "e")
		got := r.popReq(func(q *PopRequest) { q.Queue, q.Pinned, q.Partition, q.Batch = queue, true, partition, 4 })
		(&popped{r, got}).ack("a=failed:no b=completed c=failed")
	}
}

func TestTheFiltersInTheSampleOfFormat6StillWork(t *testing.T) {
	t.Parallel()
	dir := unpack(t, filepath.Join(formats, "6", "killed.tar.gz"))
	format, err := datadir.ReadFormat(dir)
	assert.NilError(t, err)
	assert.Equal(t, format, 6)
	r := formatRig(t, dir)
	for _, queue := range []string{"exact-base", "exact-delta", "exact-log"} {
		(&popped{r, r.popReq(func(q *PopRequest) { q.Queue, q.Group = queue, "g" })}).want("match")
	}
}

func TestTheJobsInTheSampleOfFormat6KeepTheirStates(t *testing.T) {
	t.Parallel()
	r := formatRig(t, unpack(t, filepath.Join(formats, "6", "killed.tar.gz")))
	for _, queue := range []string{"parallel-base", "parallel-delta", "parallel-log"} {
		(&popped{r, r.popReq(func(q *PopRequest) { q.Queue, q.Pinned = queue, true })}).want("a c e")
	}
}

// populatePages packs the partitions that are flushed, so that the next checkpoint copies them.
func (r *rig) populatePages() {
	r.flushed()
	e := r.b.engine
	e.PageThreshold, e.State.PackEagerly = 1, true
	e.Pack()
	e.State.PackEagerly = false
}

func TestTheSampleOfFormat6HasPagesInABaseAndInADelta(t *testing.T) {
	t.Parallel()
	isBase := map[bool]bool{}
	for _, file := range checkpointsWithPages(t, unpack(t, filepath.Join(formats, "6", "killed.tar.gz"))) {
		isBase[file.IsBase()] = true
	}
	assert.Equal(t, len(isBase), 2)
}
