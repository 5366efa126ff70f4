package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// A backup file includes the objects that are only in the bucket (OS30). They need no pin, because an object is deleted
// more than a day after its last run (OS29).

// InBucket returns the objects that have runs and no file. The caller holds the lock.
func (ob *Objects) InBucket() (objects []state.ObjectInfo) {
	for o := range ob.state.Objects.InUse {
		if ob.store.Files.InBucket(o.Number) {
			objects = append(objects, o.ObjectInfo)
		}
	}
	return objects
}

// CountObjects adds the objects in the bucket to the Moment of a backup, and returns those that it includes.
func (m *Moment) CountObjects(objects []state.ObjectInfo, localOnly bool) []state.ObjectInfo {
	if localOnly {
		m.ObjectsLeftOut = len(objects)
		return nil
	}
	for i := range objects {
		m.Bytes, m.SegmentBytes = m.Bytes+objects[i].Bytes, m.SegmentBytes+objects[i].Bytes
	}
	return objects
}

// AddObjects adds objects as the files that a restored directory has of them, with one in memory at a time.
func AddObjects(objects []state.ObjectInfo, read func(*state.ObjectInfo) ([]byte, error), to BackupSink) error {
	for i := range objects {
		data, err := read(&objects[i])
		if err != nil {
			return AdviseLocalOnly(err)
		}
		name := filepath.ToSlash(new(datadir.Dir).ObjectFile(objects[i].Number))
		if err := to.Add(name, int64(len(data)), bytes.NewReader(data)); err != nil {
			return err
		}
	}
	return nil
}

// LostByBucket returns the error for an object that is missing from the bucket, or has wrong bytes there. It counts as
// damage, but does not blame the data directory.
func LostByBucket(o *state.ObjectInfo) error {
	return &lostError{fmt.Sprintf("the bucket has lost the object %s with offloaded messages", ObjectKey(o))}
}

// AdviseLocalOnly completes the error of a backup that cannot read an object.
func AdviseLocalOnly(err error) error {
	const advice = `; mend that first, because a backup with -local-only leaves out all offloaded messages`
	if refusal, ok := errors.AsType[*engine.Refusal](err); ok { // a client sees only its text
		return engine.Refuse(refusal.Code, refusal.Text+advice)
	}
	return fmt.Errorf("%w%s", err, advice)
}

// check finds within seconds most of what would keep objects from being read.
func (ob *Objects) check(ctx context.Context, objects []state.ObjectInfo) error {
	if _, err := ob.chunk(&objects[0], 0, &Patience{Context: ctx}); err != nil {
		return ob.noted(&objects[0], err)
	}
	limited, cancel := context.WithTimeout(ctx, longWait)
	defer cancel()
	suspects, _ := AbsentObjects(limited, ob.engine.Bucket, objects) //nolint:errcheck // the backup reads each object in any case
	if i := slices.IndexFunc(objects, func(o state.ObjectInfo) bool { return ob.IsLost(o.Number) }); i >= 0 {
		suspects = append(suspects, objects[i])
	}
	if len(suspects) == 0 {
		return nil
	}
	_, err := ob.Read(ctx, &suspects[0])
	return err
}

// AbsentObjects returns those objects that a listing of the bucket does not show with their size.
func AbsentObjects(ctx context.Context, bucket objstore.Store, objects []state.ObjectInfo) (absent []state.ObjectInfo, err error) {
	listed := map[queend.ID]map[queend.ID]int64{}
	for _, o := range objects {
		if listed[o.Timeline] == nil {
			if listed[o.Timeline], err = (timeline.Timeline{Store: bucket, ID: o.Timeline}).Objects(ctx); err != nil {
				return nil, err
			}
		}
		if listed[o.Timeline][o.Name] != o.Bytes {
			absent = append(absent, o)
		}
	}
	return absent, nil
}

// ReadAsObject calls fn with the reader of a copy of an object. It returns damage if that is something else.
func ReadAsObject(file io.ReaderAt, size int64, o *state.ObjectInfo, fn func(*segment.Reader) error) error {
	if size != o.Bytes {
		return fmt.Errorf("it has %d bytes, not %d: %w", size, o.Bytes, segment.ErrDamaged)
	}
	return readAsSegment(file, o, fn)
}
