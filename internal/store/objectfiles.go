package store

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// A backup file brings its objects along, as files in the directory cold (OS30). They are read, pinned and passed on in
// snapshots as segment files are, until the bucket has them.

// findFiles lists those files.
func (ob *Objects) findFiles() error {
	onDisk, _, err := datadir.Numbered(ob.store.dir.Cold(), ".seg")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("cold: %w", err)
	}
	for n := range onDisk {
		if number := queend.FileID(n); state.IsObject(number) {
			ob.store.Files.objectFiles[number] = true
		}
	}
	return nil
}

// path returns the path of a segment file, or of the file of an object.
func (s *segmentFiles) path(id queend.FileID) string {
	if state.IsObject(id) {
		return s.dir.ObjectFile(id)
	}
	return s.dir.Segment(id)
}

// InBucket reports whether a number is that of an object without a file.
func (s *segmentFiles) InBucket(id queend.FileID) bool {
	if !state.IsObject(id) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.objectFiles[id]
}

// ObjectFiles returns the numbers of the objects that have a file, in ascending order.
func (s *segmentFiles) ObjectFiles() []queend.FileID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.objectFiles))
}

// AnyInBucket returns an object whose messages can be read only from the bucket, or nil. The caller holds the lock.
func (ob *Objects) AnyInBucket() *state.Object {
	for o := range ob.state.Objects.InUse {
		if ob.store.Files.InBucket(o.Number) {
			return o
		}
	}
	return nil
}

// ReadFile returns the contents of the file of an object, after verifying them.
func (ob *Objects) ReadFile(o *state.ObjectInfo) ([]byte, error) {
	data, err := os.ReadFile(ob.store.dir.ObjectFile(o.Number))
	if err == nil {
		err = ReadAsObject(bytes.NewReader(data), int64(len(data)), o, (*segment.Reader).Verify)
	}
	return data, ob.store.Files.noted(o.Number, err)
}

// WriteFile durably stores an object as a file, on a single node without a bucket.
func (ob *Objects) WriteFile(number queend.FileID, data []byte) error {
	if err := datadir.WriteFile(ob.store.dir.ObjectFile(number), data); err != nil {
		return err
	}
	ob.store.Files.mu.Lock()
	defer ob.store.Files.mu.Unlock()
	ob.store.Files.objectFiles[number] = true
	return nil
}

// RetireFiles has the files deleted whose objects are unused or meet a condition, once the state that says so is
// durable. uploaded is called under the lock.
func (ob *Objects) RetireFiles(uploaded func(*state.Object) bool) error {
	retired := false
	ob.engine.LockedFor(engine.TaskOffload, func() {
		for _, number := range ob.store.Files.ObjectFiles() {
			if o := ob.state.Objects.Get(number); o != nil && o.Runs > 0 && !uploaded(o) {
				continue
			}
			if !retired && ob.engine.Replica != nil { // a member's start replays only as far as its journal reaches
				ob.engine.Replica.Journal.Append(ob.engine.Log.Last(), ob.engine.Local.Begin().Encoder.Buf)
			}
			retired = true
			ob.store.Files.mu.Lock()
			delete(ob.store.Files.objectFiles, number)
			ob.store.Files.mu.Unlock()
			ob.store.FileRetired(number)
		}
	})
	if !retired {
		return nil
	}
	return ob.engine.Local.Sync()
}
