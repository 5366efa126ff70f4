package store

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/test/faultystore"
)

// fetchRig reads the chunks of one object from a bucket whose calls take some time. It runs in a synctest bubble.
type fetchRig struct {
	*testing.T
	*Objects
	object  state.ObjectInfo
	content []byte
	runEnd  int64 // of the run that is read

	latency           atomic.Int64 // a time.Duration
	calls, busy, most atomic.Int64
}

func withFetchRig(t *testing.T, chunks, cached int64, test func(r *fetchRig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &fetchRig{T: t, object: state.ObjectInfo{Number: 1 << 63, Bytes: chunks*chunkBytes - 100}}
		r.content = make([]byte, r.object.Bytes)
		_, err := rand.NewChaCha8([32]byte{}).Read(r.content)
		assert.NilError(t, err)
		bucket := faultystore.New()
		bucket.Set(ObjectKey(&r.object), r.content)
		bucket.SetHook(r.delay)
		e, err := engine.New(engine.Config{
			Now:     func() int64 { return 0 },
			Objects: engine.ObjectConfig{Store: bucket, CacheBytes: cached * chunkBytes},
		})
		assert.NilError(t, err)
		r.Objects = New(e, &datadir.Dir{Path: t.TempDir()}).Objects
		defer func() {
			r.engine.Tasks.Stop()
			synctest.Wait()
			assert.NilError(t, r.cache.close())
		}()
		test(r)
	})
}

func (r *fetchRig) delay(ctx context.Context, _ faultystore.Call) faultystore.Fault {
	r.calls.Add(1)
	for n, most := r.busy.Add(1), r.most.Load(); most < n && !r.most.CompareAndSwap(most, n); {
		most = r.most.Load()
	}
	defer r.busy.Add(-1)
	select {
	case <-time.After(time.Duration(r.latency.Load())):
	case <-ctx.Done():
	}
	return faultystore.None
}

// read reads a part of the object as one request, checks the bytes, and returns how long that took.
func (r *fetchRig) read(p Patience, at, length int64) (time.Duration, error) {
	began, b := time.Now(), make([]byte, length)
	_, err := (&chunkReader{objects: r.Objects, object: &r.object, intent: intent{patience: &p, runLeft: r.runEnd - at}}).ReadAt(b, at)
	assert.Check(r, err != nil || bytes.Equal(b, r.content[at:at+length]), "%d bytes at %d", length, at)
	return time.Since(began), err
}

func TestOS24_ReadsShareChunksAndAreLimited(t *testing.T) {
	withFetchRig(t, 40, 64, func(r *fetchRig) {
		r.latency.Store(int64(time.Second))
		var reads sync.WaitGroup
		for i := range int64(100) {
			reads.Go(func() {
				_, err := r.read(Patience{}, i%20*2*chunkBytes+i, 10)
				assert.Check(r, err)
			})
		}
		reads.Wait()
		assert.Equal(r, r.calls.Load(), int64(20))
		assert.Equal(r, r.most.Load(), int64(maxFetches))
	})
}

func TestOS24_ASequentialReadFetchesAheadWithinItsRun(t *testing.T) {
	withFetchRig(t, 20, 16, func(r *fetchRig) {
		r.latency.Store(int64(100 * time.Millisecond))
		began := time.Now()
		r.runEnd = 15*chunkBytes - 1
		for at := int64(0); at < r.runEnd; at += 300_000 {
			_, err := r.read(Patience{}, at, min(300_000, r.runEnd-at))
			assert.NilError(r, err)
		}
		synctest.Wait()
		assert.Equal(r, r.calls.Load(), int64(15))
		assert.Assert(r, time.Since(began) <= 600*time.Millisecond, time.Since(began))
	})
}

func TestOS24_ATinyCacheStaysTinyAndCorrect(t *testing.T) {
	for _, cached := range []int64{1, 3} {
		withFetchRig(t, 6, cached, func(r *fetchRig) {
			var reads sync.WaitGroup
			for seed := range uint64(4) {
				reads.Go(func() {
					random := rand.New(rand.NewPCG(seed, 0))
					for range 20 {
						at := random.Int64N(r.object.Bytes)
						_, err := r.read(Patience{}, at, min(1+random.Int64N(2*chunkBytes), r.object.Bytes-at))
						assert.Check(r, err)
					}
				})
			}
			reads.Wait()
			info, err := r.cache.file.Stat()
			assert.NilError(r, err)
			assert.Assert(r, info.Size() <= cached*chunkBytes && r.hits.Load() > 0)
		})
	}
}

func TestOS24_ACacheThatFailsIsReportedAndPassedBy(t *testing.T) {
	withFetchRig(t, 2, 16, func(r *fetchRig) {
		assert.NilError(r, os.WriteFile(r.cache.dir, nil, 0o600))
		_, err := r.read(Patience{}, 100, 10)
		assert.NilError(r, err)
		assert.Assert(r, r.engine.Tasks.Failing(engine.TaskObjectCache))
		assert.NilError(r, os.Remove(r.cache.dir))
		_, err = r.read(Patience{}, 100, 10)
		assert.NilError(r, err)
		assert.Assert(r, !r.engine.Tasks.Failing(engine.TaskObjectCache))
	})
}

func TestOS25_WaitsGetShorterWhileTheBucketHangs(t *testing.T) {
	withFetchRig(t, 2, 1, func(r *fetchRig) {
		r.latency.Store(int64(20 * time.Second))
		ctx, cancel := context.WithTimeout(r.Context(), time.Millisecond)
		defer cancel()
		for i, c := range []struct {
			patience Patience
			took     time.Duration
			down     bool
		}{
			{Patience{Context: ctx}, time.Millisecond, false},
			{Patience{Hurried: true}, shortWait, false},
			{Patience{Hurried: true}, 0, false},
			{Patience{}, longWait, true},
			{Patience{}, shortWait, true},
			{Patience{Hurried: true}, 0, true},
		} {
			took, err := r.read(c.patience, 100, 10)
			assert.Assert(r, errors.Is(err, ErrUnavailable) && !IsDamage(err), "read %d: %v", i, err)
			assert.Equal(r, errors.Is(err, ErrNotFetched), c.patience.Hurried, "read %d", i)
			assert.Equal(r, took, c.took, "read %d", i)
			assert.Equal(r, r.engine.Tasks.Failing(engine.TaskObjectRead), c.down, "read %d", i)
		}
		time.Sleep(20 * time.Second)
		_, err := r.read(Patience{Hurried: true}, 100, 10)
		assert.NilError(r, err, "the chunk has arrived although nobody waited for it")
		assert.Equal(r, r.calls.Load(), int64(1))
		assert.Assert(r, !r.engine.Tasks.Failing(engine.TaskObjectRead))
	})
}

// slowError is an error whose examination takes until a channel is closed.
type slowError struct{ examined, resume chan struct{} }

func (slowError) Error() string { return "the bucket fails" }

func (e slowError) Is(error) bool {
	select {
	case e.examined <- struct{}{}:
	case <-e.resume:
	}
	<-e.resume
	return false
}

func TestOS25_AFailureThatIsReportedLateEndsWithTheNextSuccess(t *testing.T) {
	e, err := engine.New(engine.Config{Now: func() int64 { return 0 }})
	assert.NilError(t, err)
	f, failure := newFetcher(e, t.TempDir()), slowError{make(chan struct{}), make(chan struct{})}
	var reads sync.WaitGroup
	reads.Go(func() { f.note(failure) })
	<-failure.examined
	reads.Go(func() { f.note(nil) })
	time.Sleep(10 * time.Millisecond) // so that the success overtakes the failure, if it can
	close(failure.resume)
	reads.Wait()
	f.note(nil)
	assert.Assert(t, !e.Tasks.Failing(engine.TaskObjectRead))
}

func TestOS24_AHeaderIsFetchedOnce(t *testing.T) {
	withFetchRig(t, 2, 1, func(r *fetchRig) {
		for _, at := range []int64{0, chunkBytes, 0, chunkBytes} {
			_, err := r.read(Patience{}, at, 24)
			assert.NilError(r, err)
		}
		assert.Equal(r, r.calls.Load(), int64(2))
	})
}
