package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"queend"
	"queend/dedup"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// lostError is the error for an object that is missing or has wrong bytes. It counts as damage for readers, so that an
// operator can skip its messages. It marks no member as damaged, because all share the object (OS25).
type lostError struct{ text string }

func (e *lostError) Error() string { return e.text }
func (e *lostError) Unwrap() error { return datadir.ErrDamaged }

var errObjectMissing = errors.New("it is missing or too short")

// IsBucketFailure reports whether a read has failed because the bucket is unavailable or has lost an object.
func IsBucketFailure(err error) bool {
	_, lost := errors.AsType[*lostError](err)
	return lost || errors.Is(err, ErrUnavailable)
}

// Objects writes the objects of offloaded messages, and reads them as segment files. It keeps nothing open.
type Objects struct {
	*fetcher
	store        *Store
	hits, misses atomic.Uint64 // of the cache, once for each chunk in a read

	// Every read begins with the header, which would otherwise cost a whole chunk.
	headers *dedup.Cache[queend.FileID, []byte]

	lostMu sync.Mutex
	lost   map[queend.FileID]error
}

func newObjects(s *Store) *Objects {
	const headerBytes = 4 << 20 // enough for about 25,000 objects
	return &Objects{
		fetcher: newFetcher(s.engine, s.dir.Cache()), store: s,
		headers: dedup.NewCache[queend.FileID, []byte](headerBytes), lost: map[queend.FileID]error{},
	}
}

// intent is what a read from an object knows of the rest of its request.
type intent struct {
	job       engine.TaskKind
	patience  *Patience
	satisfied bool  // the request has messages to return
	runLeft   int64 // about how many bytes of the run follow. The next run is another partition's, and may not be read for long.
}

// use calls fn with the reader of an object. If fn finds damage, it is called once more with chunks that are fetched
// anew, because the network or the cache may be at fault.
func (ob *Objects) use(number queend.FileID, in intent, fn func(*segment.Reader) error) (err error) {
	var o state.ObjectInfo
	ob.engine.LockedFor(in.job, func() {
		if found := ob.state.Objects.Get(number); found != nil {
			o = found.ObjectInfo
		}
	})
	if o.Number == 0 {
		return ErrUnavailable // it was deleted during this read, and the next one does not need it
	}
	if in.patience == nil {
		in.patience = new(Patience)
	}
	for range 2 {
		chunks := &chunkReader{objects: ob, object: &o, intent: in}
		switch err = readAsSegment(chunks, &o, fn); {
		case chunks.err != nil: // without the place of the read, which does not matter
			return ob.noted(&o, chunks.err)
		case err == nil && chunks.data != nil:
			return ob.noted(&o, nil)
		case !errors.Is(err, segment.ErrDamaged):
			return err
		}
		ob.headers.Drop(number)
		for _, index := range chunks.touched {
			ob.cache.forget(chunkKey{number, index})
		}
	}
	return ob.noted(&o, err)
}

func readAsSegment(file io.ReaderAt, o *state.ObjectInfo, fn func(*segment.Reader) error) error {
	r, err := segment.NewReader(file, o.Bytes)
	if err != nil {
		return err
	}
	if r.File() != o.Number {
		return fmt.Errorf("it is another object: %w", segment.ErrDamaged)
	}
	return fn(r)
}

// noted returns the result of fetching from an object, and keeps track of those that are lost. One that was missing is
// found again when it can be read. Wrong bytes may be in another part, so that report stays.
func (ob *Objects) noted(o *state.ObjectInfo, err error) error {
	ob.lostMu.Lock()
	defer ob.lostMu.Unlock()
	before := ob.lost[o.Number]
	switch {
	case err == nil && errors.Is(before, errObjectMissing):
		delete(ob.lost, o.Number)
	case errors.Is(err, errObjectMissing), errors.Is(err, segment.ErrDamaged):
		ob.lost[o.Number] = fmt.Errorf("the object %s with offloaded messages is lost: %w", ObjectKey(o), err)
		err = &lostError{ob.lost[o.Number].Error()}
		if before == nil {
			ob.engine.Config.Log.Error("storage: offloaded messages cannot be read", "error", err)
		}
	}
	return err
}

// FindLost lists the bucket, and reports the objects in use that it lacks as lost, as a read of them would.
func (ob *Objects) FindLost(ctx context.Context) (needed, lost int, err error) {
	var objects []state.ObjectInfo
	ob.engine.LockedFor(engine.TaskOf(ctx), func() { objects = ob.InBucket() })
	absent, err := AbsentObjects(ctx, ob.engine.Bucket, objects)
	if err != nil {
		return 0, 0, err
	}
	outcomes := map[queend.FileID]error{}
	for _, o := range absent {
		outcomes[o.Number] = errObjectMissing
	}
	for i := range objects {
		if ob.noted(&objects[i], outcomes[objects[i].Number]) != nil {
			lost++
		}
	}
	return len(objects), lost, nil
}

// chunkReader is the io.ReaderAt of one read from an object.
type chunkReader struct {
	objects *Objects
	object  *state.ObjectInfo
	intent

	touched []int64
	err     error // of the last chunk
	// The last chunk that it has fetched. A small cache may have evicted that already.
	index int64
	data  []byte
}

// ReadAt needs no check for the end of the object, because a segment.Reader stays within its size.
func (r *chunkReader) ReadAt(b []byte, at int64) (n int, err error) {
	if at == 0 {
		if header, found := r.objects.headers.Get(r.object.Number); found && len(header) == len(b) {
			return copy(b, header), nil
		}
	}
	for n < len(b) {
		index, within := (at+int64(n))/chunkBytes, (at+int64(n))%chunkBytes
		part := b[n:min(len(b), n+int(chunkBytes-within))]
		if r.err = r.readChunk(index, part, within, at+r.runLeft); r.err != nil {
			return n, r.err
		}
		n += len(part)
	}
	if at == 0 && n <= FileFrame {
		r.objects.headers.Put(r.object.Number, slices.Clone(b), n+entryBytes)
	}
	return n, nil
}

func (r *chunkReader) readChunk(index int64, b []byte, at, runEnd int64) error {
	s, p := r.objects, r.patience
	first := !slices.Contains(r.touched, index)
	if first {
		r.touched = append(r.touched, index)
		s.fetchAhead(r.object, index, runEnd)
	}
	if r.data == nil || r.index != index {
		if s.cache.read(chunkKey{r.object.Number, index}, b, at) {
			if first {
				s.hits.Add(1)
			}
			return nil
		}
		if (r.satisfied || p.HasMessages) && p.MaxFetches > 0 && p.fetches >= p.MaxFetches {
			return ErrNotFetched
		}
		p.fetches++
		s.misses.Add(1)
		data, err := s.chunk(r.object, index, p)
		if err != nil {
			return err
		}
		r.index, r.data = index, data
	}
	copy(b, r.data[at:])
	return nil
}

// Read returns all of an object from the bucket, after verifying it. It passes the cache by.
func (ob *Objects) Read(ctx context.Context, o *state.ObjectInfo) (data []byte, err error) {
	for range 2 {
		if data, err = ob.get(ctx, o, 0, o.Bytes); err == nil {
			err = readAsSegment(bytes.NewReader(data), o, (*segment.Reader).Verify)
		}
		if !errors.Is(err, segment.ErrDamaged) {
			break
		}
	}
	return data, ob.noted(o, err)
}

// IsLost reports whether a read has found an object to be missing or damaged.
func (ob *Objects) IsLost(number queend.FileID) bool {
	ob.lostMu.Lock()
	defer ob.lostMu.Unlock()
	return ob.lost[number] != nil
}

// Unavailable reports whether a retained message is offloaded while the bucket fails. The caller holds the lock.
func (ob *Objects) Unavailable(p *state.Partition, off queend.Offset) bool {
	cold := p.Cold()
	i := cold.At(off)
	return i < len(cold) && ob.engine.Tasks.Failing(engine.TaskObjectRead) && ob.store.Files.InBucket(cold[i].File)
}

// NoteBucket records the outcome of another read from the bucket, so that reads of objects need not find that out.
func (ob *Objects) NoteBucket(err error) { ob.note(err) }

// CheckBucketWith sets how to find out that the bucket is a wrong one, in which a missing object is not lost (OS32). It
// must precede the first read.
func (ob *Objects) CheckBucketWith(check func(context.Context) error) { ob.checkBucket = check }

// ObjectReads describes the reads of offloaded messages since the start.
type ObjectReads struct {
	CacheHits, CacheMisses uint64
	LostObjects            int      // that are in use, and that a read has found missing or damaged
	Lost                   []string // a text for each of the first few
}

// Reads must be called without the lock.
func (ob *Objects) Reads() ObjectReads {
	ob.lostMu.Lock()
	defer ob.lostMu.Unlock()
	ob.engine.Locked(func() {
		maps.DeleteFunc(ob.lost, func(number queend.FileID, _ error) bool {
			object := ob.state.Objects.Get(number)
			return object == nil || object.Runs == 0
		})
	})
	reads := ObjectReads{CacheHits: ob.hits.Load(), CacheMisses: ob.misses.Load(), LostObjects: len(ob.lost)}
	for _, number := range slices.Sorted(maps.Keys(ob.lost))[:min(len(ob.lost), maxDamage)] {
		reads.Lost = append(reads.Lost, ob.lost[number].Error())
	}
	return reads
}
