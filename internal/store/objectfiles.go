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

// findObjectFiles lists those files.
func (s *Store) findObjectFiles() error {
	onDisk, _, err := datadir.Numbered(s.dir.Cold(), ".seg")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("cold: %w", err)
	}
	for n := range onDisk {
		if number := queend.FileID(n); state.IsObject(number) {
			s.Files.objectFiles[number] = true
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
func (s *Store) AnyInBucket() *state.Object {
	for o := range s.state.Objects.InUse {
		if s.Files.InBucket(o.Number) {
			return o
		}
	}
	return nil
}

// ReadObjectFile returns the contents of the file of an object, after verifying them.
func (s *Store) ReadObjectFile(o *state.ObjectInfo) ([]byte, error) {
	data, err := os.ReadFile(s.dir.ObjectFile(o.Number))
	if err == nil {
		err = ReadAsObject(bytes.NewReader(data), int64(len(data)), o, (*segment.Reader).Verify)
	}
	return data, s.Files.noted(o.Number, err)
}

// WriteObjectFile durably stores an object as a file, on a single node without a bucket.
func (s *Store) WriteObjectFile(number queend.FileID, data []byte) error {
	if err := datadir.WriteFile(s.dir.ObjectFile(number), data); err != nil {
		return err
	}
	s.Files.mu.Lock()
	defer s.Files.mu.Unlock()
	s.Files.objectFiles[number] = true
	return nil
}

// RetireObjectFiles has the files deleted whose objects are unused or meet a condition, once the state that says so is
// durable. uploaded is called under the lock.
func (s *Store) RetireObjectFiles(uploaded func(*state.Object) bool) error {
	retired := false
	s.engine.LockedFor(engine.TaskOffload, func() {
		for _, number := range s.Files.ObjectFiles() {
			if o := s.state.Objects.Get(number); o != nil && o.Runs > 0 && !uploaded(o) {
				continue
			}
			if !retired && s.engine.Replica != nil { // a member's start replays only as far as its journal reaches
				s.engine.Replica.Journal.Append(s.engine.Log.Last(), s.engine.BeginLocal().Encoder.Buf)
			}
			retired = true
			s.Files.mu.Lock()
			delete(s.Files.objectFiles, number)
			s.Files.mu.Unlock()
			s.FileRetired(number)
		}
	})
	if !retired {
		return nil
	}
	return s.engine.SyncLocal()
}
