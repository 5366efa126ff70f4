package broker

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/admin"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// newSmallDiskRig returns an offloading broker on a disk of 100 MiB, whose gate closes with 15 MiB free.
func newSmallDiskRig(t *testing.T) (r *bucketRig, freeMiB *atomic.Uint64) {
	freeMiB = new(atomic.Uint64)
	freeMiB.Store(90)
	r = newOffloadRig(t)
	r.cfg.StatDisk = func(string) (uint64, uint64, error) { return (100 - freeMiB.Load()) << 20, 100 << 20, nil }
	r.reopen()
	return r, freeMiB
}

func TestEverSmallerPartitionsAreOffloadedAsTheDiskFillsOS18(t *testing.T) {
	r, freeMiB := newSmallDiskRig(t)
	sizes := map[string]int{"medium": 100, "small": 8, "tiny": 1}
	for name, kib := range sizes {
		for i := range 400 / kib {
			r.pushKiB(fmt.Sprint(name, i), kib)
		}
	}
	r.flushed()
	for _, step := range []struct {
		free uint64
		want string
	}{{90, "false false false"}, {40, "true false false"}, {25, "true true false"}, {20, "true true true"}} {
		freeMiB.Store(step.free)
		r.work(120 * state.Second)
		isCold := func(name string) bool { return r.part(name).LocalStart() > 0 }
		assert.Equal(t, fmt.Sprint(isCold("medium0"), isCold("small0"), isCold("tiny0")), step.want)
	}
}

func TestSmallPartitionsOfManyQueuesAddUpOS18(t *testing.T) {
	r, freeMiB := newSmallDiskRig(t)
	const queues = 4 // only together do they have a 64th of the reserve
	payload := make([]byte, 100<<10)
	_, err := rand.NewChaCha8([32]byte{}).Read(payload)
	r.must(err)
	settings := []state.Setting{{Name: "offloadAfterSeconds", Int: 60}, {Name: "dedupWindowSeconds", Int: 60}}
	for _, queue := range series("q", queues) {
		_, err := r.b.Admin.Configure(t.Context(),
			admin.Configure{Tenant: state.DefaultTenant, Queue: queue, Settings: settings})
		r.must(err)
		_, err = r.storeEitherWay([]produce.PushItem{{Queue: queue, Partition: "p", Payload: payload}})
		r.must(err)
	}
	r.flushed()
	freeMiB.Store(16)
	r.work(120 * state.Second)
	assert.Equal(t, len(r.coldKeys()), queues)
}

func TestAFewBytesStayOnADiskThatSomethingElseHasFilledOS18(t *testing.T) {
	r, freeMiB := newSmallDiskRig(t)
	r.pushKiB("p", 10)
	r.flushed()
	freeMiB.Store(16)
	r.work(120 * state.Second)
	assert.Equal(t, len(r.coldKeys()), 0)
}

func TestTheCacheGivesWayAsTheDiskFillsOS24(t *testing.T) {
	r, freeMiB := newSmallDiskRig(t)
	r.pushKiB("p", 8000)
	r.offload()
	r.offload() // frees the local copy
	cachedMiB := func() int64 {
		info, err := os.Stat(filepath.Join(r.cfg.Dir, "cache", "chunks"))
		r.must(err)
		return (info.Size() + 1<<20 - 1) >> 20
	}
	readAll := func(group string) {
		read := 0
		for read < 8000 {
			got := r.popAs(group, 500)
			got.ack(string(got.Messages[len(got.Messages)-1].TxnID) + "=completed")
			read += len(got.Messages)
		}
	}
	readAll("first")
	assert.Assert(t, cachedMiB() >= 8)
	freeMiB.Store(10)
	r.work(state.Second)
	assert.Equal(t, cachedMiB(), int64(2))
	readAll("second")
	assert.Equal(t, cachedMiB(), int64(2))
}
