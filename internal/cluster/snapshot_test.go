package cluster

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/harness"
)

// fill stores megabytes of messages that hardly compress.
func fill(t *testing.T, b *broker.Broker, megabytes int) {
	random, raw := rand.NewChaCha8([32]byte{}), make([]byte, 3<<18)
	for range megabytes {
		_, err := random.Read(raw)
		assert.NilError(t, err)
		payload := fmt.Appendf(nil, "%q", base64.StdEncoding.EncodeToString(raw))
		results, err := b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{{Queue: "bulk", Payload: payload}})
		assert.Assert(t, err == nil && results[0].Status == produce.PushQueued, err)
	}
}

// keepWriting pushes until stop is called, which returns the number of pushes and the largest heap.
func keepWriting(t *testing.T, b *broker.Broker) (stop func() (written int, peak uint64)) {
	var done sync.WaitGroup
	var stopped atomic.Bool
	written, peak := 0, uint64(0)
	done.Go(func() {
		for ; !stopped.Load(); time.Sleep(5 * time.Millisecond) {
			_, err := b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, []produce.PushItem{{Queue: "q", Payload: []byte("1")}})
			if !assert.Check(t, err) {
				return
			}
			var memory runtime.MemStats
			runtime.ReadMemStats(&memory)
			written, peak = written+1, max(peak, memory.HeapInuse)
		}
	})
	stop = func() (int, uint64) {
		stopped.Store(true)
		done.Wait()
		return written, peak
	}
	t.Cleanup(func() { stop() })
	return stop
}

// SNAPSHOT_MB sets the size. The heap is judged only then, because make test SUITE=cluster-snapshot runs this
// test alone.
func TestABrokenSnapshotResumesWhileWritesGoOn(t *testing.T) {
	harness.SkipUnderRace(t)
	skipIfShort(t)
	megabytes, err := strconv.Atoi(cmp.Or(os.Getenv("SNAPSHOT_MB"), "96"))
	assert.NilError(t, err)
	first, b := startAlone(t, func(c *engine.Config) { c.LogSegmentBytes, c.TailBytes, c.SegmentBytes = 0, 16<<20, 8<<20 })
	fill(t, b, megabytes)
	stopWriting := keepWriting(t, b)
	whileWriting := func(what string, holds func() bool) {
		harness.Await(t, patience+time.Duration(megabytes)*100*time.Millisecond, time.Millisecond, what, holds)
	}

	m := newTestMember(t)
	m.joinThrough(first)
	whileWriting("a third has arrived", func() bool { return m.Status().Members[0].SnapshotBytes > int64(megabytes)<<20/3 })
	m.stop()
	arrived, err := filepath.Glob(filepath.Join(m.config.Broker.Dir, "incoming", "segments", "*.seg"))
	assert.Assert(t, err == nil && len(arrived) > 0, err)
	// A second name keeps the file, so that a copy which is sent again cannot get the same inode.
	witness := filepath.Join(t.TempDir(), "witness")
	assert.NilError(t, os.Link(arrived[0], witness))

	m.start()
	c := testCluster{first, m}
	whileWriting("it is a voter", func() bool { return m.Status().State == "follower" })
	written, peak := stopWriting()
	assert.Assert(t, written > 0)
	c.awaitEqualDigests()
	installed, err := filepath.Glob(filepath.Join(m.config.Broker.Dir, "replica", "*", "segments", filepath.Base(arrived[0])))
	assert.Assert(t, err == nil && len(installed) == 1, err)
	before, beforeErr := os.Stat(witness)
	after, afterErr := os.Stat(installed[0])
	assert.Assert(t, beforeErr == nil && afterErr == nil && os.SameFile(before, after), "the file was sent twice")

	t.Logf("%d MB, %d writes meanwhile, at most %d MB of heap for both members", megabytes, written, peak>>20)
	if os.Getenv("SNAPSHOT_MB") != "" {
		assert.Assert(t, peak < 512<<20)
	}
}
