package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"queend/internal/backup/timeline"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/state"
)

// A chunk is fetched once for all requests that need it, on a goroutine of its own. A request can therefore stop waiting
// for it, and a later one finds it in the cache.

var (
	// ErrUnavailable is the error of every read that has failed because of the bucket. It is never damage (OS25).
	ErrUnavailable = engine.Refuse(engine.CodeStorageUnavailable, "offloaded messages cannot be read now, because the bucket fails or does not answer; /health has the cause")
	// ErrNotFetched is ErrUnavailable for a request whose Patience has ended before the bucket has failed.
	ErrNotFetched = fmt.Errorf("the chunk has not arrived yet: %w", ErrUnavailable)
)

// Patience says how long one request waits for the bucket. A nil Patience is like the zero value, with which each chunk
// may take a few seconds.
type Patience struct {
	Context context.Context // if set, ends every wait
	// Hurried means that the request has other things to do. It waits briefly, and not at all for a bucket in trouble.
	Hurried bool
	// MaxFetches, unless it is 0, is how many uncached chunks the request reads once it has messages to return (OS26).
	// HasMessages tells of those from other views.
	MaxFetches  int
	HasMessages bool

	fetches int
}

// bucketHealth is what the last fetch has shown.
type bucketHealth = int32

const (
	bucketWorks bucketHealth = iota
	bucketSlow
	bucketDown
)

const (
	maxFetches = 16 // at once
	longWait   = 5 * time.Second
	shortWait  = longWait / 10
)

// fetcher gets chunks from the bucket.
type fetcher struct {
	engine *engine.Engine
	state  *state.State
	cache  *chunkCache
	inline bool // a fetch runs on the goroutine of its request, and none runs ahead

	checkBucket func(context.Context) error // see Store.CheckBucketWith

	running chan struct{} // has an element for each call to the bucket
	health  atomic.Int32  // a bucketHealth
	noting  sync.Mutex    // keeps the reports of health in the order of its changes

	mu      sync.Mutex
	pending map[chunkKey]*fetch
}

// fetch is the request for one chunk.
type fetch struct {
	done chan struct{}
	data []byte
	err  error
}

func newFetcher(e *engine.Engine, cacheDir string) *fetcher {
	return &fetcher{
		engine: e, state: e.State, cache: newChunkCache(e, cacheDir), inline: e.Config.Manual,
		running: make(chan struct{}, maxFetches), pending: map[chunkKey]*fetch{},
	}
}

// ObjectKey returns the key of an object in the bucket.
func ObjectKey(o *state.ObjectInfo) string {
	return timeline.Timeline{ID: o.Timeline}.ObjectKey(o.Name)
}

// chunk returns a chunk that is not in the cache.
func (f *fetcher) chunk(o *state.ObjectInfo, index int64, p *Patience) ([]byte, error) {
	wait, health := longWait, f.health.Load()
	switch {
	case p.Hurried && health != bucketWorks:
		wait = 0
	case p.Hurried || health == bucketDown:
		wait = shortWait
	}
	begun := f.begin(o, index, wait == 0)
	if begun == nil {
		return nil, ErrNotFetched
	}
	select {
	case <-begun.done: // it has precedence over a timer that has fired too
		return begun.data, begun.err
	default:
	}
	var ended <-chan struct{}
	if p.Context != nil {
		ended = p.Context.Done()
	}
	select {
	case <-begun.done:
		return begun.data, begun.err
	case <-ended:
		return nil, ErrUnavailable
	case <-time.After(wait):
	}
	if p.Hurried {
		f.health.CompareAndSwap(health, max(health, bucketSlow))
		return nil, ErrNotFetched
	}
	f.note(fmt.Errorf("%s has not arrived within %v", ObjectKey(o), wait))
	return nil, ErrUnavailable
}

// begin starts the fetch of a chunk, or joins it. One that nobody waits for is left out while the bucket is busy.
func (f *fetcher) begin(o *state.ObjectInfo, index int64, speculative bool) *fetch {
	key := chunkKey{o.Number, index}
	f.mu.Lock()
	if begun := f.pending[key]; begun != nil || speculative && len(f.pending) >= maxFetches {
		f.mu.Unlock()
		return begun
	}
	begun := &fetch{done: make(chan struct{})}
	f.pending[key] = begun
	f.mu.Unlock()
	run := func() {
		ctx := engine.WithTask(f.engine.Tasks.Context, engine.TaskObjectRead)
		begun.data, begun.err = f.get(ctx, o, index*chunkBytes, chunkBytes)
		if begun.err == nil {
			f.cache.put(key, begun.data)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.pending, key)
		close(begun.done)
	}
	if f.inline {
		run()
	} else {
		go f.engine.Meters.Run(engine.TaskObjectRead, run)
	}
	return begun
}

// get reads up to length bytes of an object. Its error is ErrUnavailable, or says that the object is lost.
func (f *fetcher) get(ctx context.Context, o *state.ObjectInfo, at, length int64) (data []byte, err error) {
	if f.engine.Bucket == nil { // a member can learn of objects after its start
		return nil, ErrUnavailable
	}
	length = min(length, o.Bytes-at)
	limited, cancel := context.WithTimeout(ctx, objstore.Timeout(length))
	defer cancel()
	select {
	case f.running <- struct{}{}:
		data, err = f.engine.Bucket.GetRange(limited, ObjectKey(o), at, length)
		<-f.running
	case <-limited.Done():
		err = fmt.Errorf("%s: %w", ObjectKey(o), limited.Err())
	}
	if errors.Is(err, objstore.ErrNotFound) && f.checkBucket != nil {
		err = cmp.Or(f.checkBucket(limited), err)
	}
	switch {
	case ctx.Err() != nil:
		return nil, ErrUnavailable
	case err != nil && !errors.Is(err, objstore.ErrNotFound):
		f.note(err)
		return nil, ErrUnavailable
	}
	if f.note(nil); err != nil || int64(len(data)) < length {
		return nil, errObjectMissing
	}
	return data, nil
}

// note records the outcome of a read. It reports only a change, because many reads fail together.
func (f *fetcher) note(err error) {
	health := bucketWorks
	if err != nil {
		health = bucketDown
	}
	f.noting.Lock()
	defer f.noting.Unlock()
	if f.health.Swap(health) != health {
		f.engine.Tasks.Report(engine.TaskObjectRead, err)
	}
}

// aheadChunks is how many chunks a sequential read fetches before it needs them.
const aheadChunks = 3

// fetchAhead fetches the chunks after one that is being read, up to a position, if the one before it has been read too.
// A small cache would evict them before their turn.
func (f *fetcher) fetchAhead(o *state.ObjectInfo, index, end int64) {
	isSequential := f.cache.has(chunkKey{o.Number, index - 1})
	if f.inline || !f.cache.mayHold(maxFetches) || f.health.Load() != bucketWorks || !isSequential {
		return
	}
	for next := index + 1; next <= index+aheadChunks && next*chunkBytes < min(end, o.Bytes); next++ {
		if !f.cache.has(chunkKey{o.Number, next}) {
			f.begin(o, next, true)
		}
	}
}
