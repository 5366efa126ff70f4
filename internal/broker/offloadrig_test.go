package broker

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/faultystore"
)

// newOffloadRig returns a broker whose queue q offloads what is older than a minute.
func newOffloadRig(t *testing.T, change ...func(*engine.Config)) *bucketRig {
	r := newBucketRig(t, change...)
	r.options(func(o *state.Options) { o.OffloadAfterSeconds, o.DedupWindowSeconds = 60, 60 })
	return r
}

// offload lets enough time pass that even a few bytes are offloaded.
func (r *bucketRig) offload() {
	r.Helper()
	r.flushed()
	r.work(state.Day + 2*state.Minute)
}

// offloaded pushes messages to a partition of q, and checks that they are offloaded.
func (r *bucketRig) offloaded(part string, ids ...string) {
	r.Helper()
	r.pushTo("q", part, ids...)
	r.offload()
	assert.Equal(r, r.part(part).LocalStart(), r.part(part).End)
}

// pushKiB pushes messages of one KiB, which do not compress, to a partition of q.
func (r *bucketRig) pushKiB(part string, n int) {
	r.Helper()
	random := rand.NewChaCha8([32]byte{byte(r.ops), byte(r.ops >> 8)})
	items := make([]produce.PushItem, n)
	for i := range items {
		items[i] = produce.PushItem{Queue: "q", Partition: part, Payload: make([]byte, 1<<10)}
		_, err := random.Read(items[i].Payload)
		r.must(err)
	}
	_, err := r.storeEitherWay(items)
	r.must(err)
}

// days lets whole days pass, with a record and the background work on each, so that bases are made and expire.
func (r *bucketRig) days(n int) {
	r.Helper()
	for range n {
		r.options(func(*state.Options) {})
		r.work(state.Day)
	}
}

// coldKeys returns the keys of the objects of all timelines.
func (r *bucketRig) coldKeys() (keys []string) {
	for _, key := range r.bucket.Keys() {
		if isCold(faultystore.Call{Key: key}) {
			keys = append(keys, key)
		}
	}
	return keys
}

func isCold(c faultystore.Call) bool     { return strings.Contains(c.Key, "/cold/") }
func isColdRead(c faultystore.Call) bool { return isCold(c) && c.Op == faultystore.GetRange }

// countColdReads counts the reads of objects from now on.
func (r *bucketRig) countColdReads() *atomic.Int64 {
	reads := new(atomic.Int64)
	r.bucket.SetHook(func(_ context.Context, c faultystore.Call) faultystore.Fault {
		if isColdRead(c) {
			reads.Add(1)
		}
		return faultystore.None
	})
	return reads
}

// tryPop is pop for one partition, and may fail.
func (r *rig) tryPop(change ...func(*consume.PopRequest)) (*popped, error) {
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 100, Partitions: 1, Mode: "all"}
	for _, f := range change {
		f(&req)
	}
	res, err := r.popEitherWay(req)
	return &popped{r, res}, err
}

// messageLines returns the lines of an inventory that describe messages.
func messageLines(inventory []string) []string {
	return slices.DeleteFunc(inventory, func(line string) bool { return !strings.HasPrefix(line, "message ") })
}

// faultOn gives a fault to the calls for which a condition holds.
func (r *bucketRig) faultOn(when func(faultystore.Call) bool, fault faultystore.Fault) {
	r.bucket.SetHook(func(_ context.Context, c faultystore.Call) faultystore.Fault {
		if when(c) {
			return fault
		}
		return faultystore.None
	})
}

// coldHas reports whether any object contains a text. Short runs are not compressed.
func (r *bucketRig) coldHas(text string) bool {
	return slices.ContainsFunc(r.coldKeys(), func(key string) bool { return strings.Contains(string(r.bucket.Object(key)), text) })
}

// purge removes the messages of q, or those before a time.
func (r *bucketRig) purge(before *int64) {
	r.Helper()
	_, err := r.b.Admin.Purge(r.Context(), admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Before: before})
	r.must(err)
}
