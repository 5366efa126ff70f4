package fsck

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"queend"
	"queend/internal/backup"
	"queend/internal/backup/timeline"
	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// An object with offloaded messages is read from its file in cold/ if it has one, and otherwise from the bucket (OS30).
// Damage in any part of an object with runs counts, because it is uploaded, rewritten and backed up only as a whole.

// objectCheck holds what is needed to check the objects of a state.
type objectCheck struct {
	state *state.State
	dir   *datadir.Dir
	runs  map[queend.FileID][]damagedRun // all cold runs, each without a reason
}

func newObjectCheck(r *store.Recovery) *objectCheck {
	c := &objectCheck{state: r.State, dir: r.Dir, runs: map[queend.FileID][]damagedRun{}}
	for p := range r.State.Partitions.All() {
		for _, run := range p.Cold() {
			c.runs[run.File] = append(c.runs[run.File], damagedRun{partition: p, run: run})
		}
	}
	return c
}

// lostObject is an object that is missing or damaged.
type lostObject struct {
	state.ObjectInfo
	why  error
	runs []damagedRun // those that cannot be read
}

// objectReading calls a function with the reader of one object.
type objectReading func(func(*segment.Reader) error) error

// missingError counts as damage, without saying so.
type missingError struct{}

func (missingError) Error() string { return "it is missing" }
func (missingError) Unwrap() error { return segment.ErrDamaged }

var errNoObject error = missingError{}

func noObject(func(*segment.Reader) error) error { return errNoObject }

// check returns nil for a sound object that has the runs which the state expects in it.
func (c *objectCheck) check(o *state.ObjectInfo, read objectReading) (*lostObject, error) {
	sound := map[segment.Entry]bool{}
	why := read(func(r *segment.Reader) error {
		if err := r.Verify(); err != nil {
			return err
		}
		return r.Entries(func(e segment.Entry) error {
			e.IDs = segment.Range{} // as in store.EntryOf
			sound[e] = true
			return nil
		})
	})
	if why != nil && !errors.Is(why, segment.ErrDamaged) {
		return nil, why
	}
	lost := &lostObject{ObjectInfo: *o, why: why}
	for _, r := range c.runs[o.Number] {
		entry := store.EntryOf(r.partition.Queue.ID, r.partition.ID, &r.run)
		if sound[entry] {
			continue
		}
		r.why = read(func(file *segment.Reader) error { return file.VerifyRun(entry) })
		if errors.Is(r.why, segment.ErrDamaged) {
			lost.runs = append(lost.runs, r)
		} else if r.why != nil {
			return nil, r.why
		}
	}
	if why == nil && len(lost.runs) == 0 {
		return nil, nil
	} else if why == nil {
		lost.why = errors.New("it does not have the messages that the log names")
	}
	return lost, nil
}

// files checks the files of the objects that have runs, and lists the objects that are in the bucket instead. One that is
// in no timeline of the broker has come with a backup file, so its file is missing.
func (c *objectCheck) files() (lost []*lostObject, inBucket []state.ObjectInfo, err error) {
	lineage, err := backup.ReadLineage(c.state)
	if err != nil {
		return nil, nil, err
	}
	for o := range c.state.Objects.All() {
		if o.Runs == 0 {
			continue
		}
		read := c.readFile(&o.ObjectInfo)
		switch there, err := datadir.Exists(c.dir.ObjectFile(o.Number)); {
		case err != nil:
			return nil, nil, err
		case !there && lineage.Includes(o.Timeline):
			inBucket = append(inBucket, o.ObjectInfo)
			continue
		case !there:
			read = noObject
		}
		if found, err := c.check(&o.ObjectInfo, read); err != nil {
			return nil, nil, err
		} else if found != nil {
			lost = append(lost, found)
		}
	}
	return lost, inBucket, nil
}

func (c *objectCheck) readFile(o *state.ObjectInfo) objectReading {
	return func(fn func(*segment.Reader) error) error {
		return readFile(c.dir.ObjectFile(o.Number), func(f *os.File, size int64) error { return store.ReadAsObject(f, size, o, fn) })
	}
}

// objectFiles verifies the files in cold/.
func (v *verifier) objectFiles() error {
	if err := v.unusedObjectFiles(); err != nil {
		return err
	}
	v.objects = newObjectCheck(v.recovered)
	lost, inBucket, err := v.objects.files()
	for _, o := range lost {
		// Without the rest of the log, it is unknown whether the object has been uploaded since.
		if v.replayErr == nil || o.why != errNoObject {
			v.reportLost(v.dir.ObjectFile(o.Number), o)
		}
	}
	v.inBucket = inBucket
	return err
}

// unusedObjectFiles verifies the files that a start ignores or deletes.
func (v *verifier) unusedObjectFiles() error {
	files, rest, err := datadir.Numbered(v.dir.Cold(), ".seg")
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	for _, name := range rest {
		v.report(Damage{File: filepath.Join(v.dir.Cold(), name), Offset: -1, Text: "this is no segment file", Moot: true})
	}
	for _, n := range slices.Sorted(maps.Keys(files)) {
		if o := v.recovered.State.Objects.Get(queend.FileID(n)); o != nil && o.Runs > 0 {
			continue
		}
		path := v.dir.ObjectFile(queend.FileID(n))
		if err := readSegment(path, (*segment.Reader).Verify); errors.Is(err, segment.ErrDamaged) {
			v.report(Damage{File: path, Offset: errorOffset(err), Text: "no message is kept in this file: " + err.Error(), Moot: v.replayErr == nil})
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (v *verifier) reportLost(name string, o *lostObject) {
	v.reportFile(name, o.why)
	for _, r := range o.runs {
		v.reportFile(name, fmt.Errorf("%s cannot be read: %w", r.name(), r.why))
	}
}

// download returns the bytes of an object, or reports that it is lost and returns none. It reads a damaged one twice,
// because the network may be at fault. Its error is never damage.
func (v *verifier) download(ctx context.Context, bucket objstore.Store, o *state.ObjectInfo) ([]byte, error) {
	var lost *lostObject
	for range 2 {
		data, err := bucket.GetRange(ctx, store.ObjectKey(o), 0, o.Bytes)
		read := func(fn func(*segment.Reader) error) error {
			return store.ReadAsObject(bytes.NewReader(data), int64(len(data)), o, fn)
		}
		if errors.Is(err, objstore.ErrNotFound) {
			read, err = noObject, v.checkBucket(ctx, bucket, o)
		}
		if err != nil {
			return nil, fmt.Errorf("offloaded messages cannot be read: %w", err)
		}
		if lost, err = v.objects.check(o, read); lost == nil {
			return data, err
		}
	}
	v.reportLost(store.ObjectKey(o), lost)
	return nil, nil
}

// checkBucket keeps a wrong URL from being taken for the loss of every object (OS32).
func (v *verifier) checkBucket(ctx context.Context, bucket objstore.Store, missing *state.ObjectInfo) error {
	lineage, err := backup.ReadLineage(v.recovered.State)
	if err != nil {
		return err
	}
	for _, id := range []queend.ID{missing.Timeline, lineage.Timeline} {
		switch _, err := (timeline.Timeline{Store: bucket, ID: id}).Owner(ctx); {
		case errors.Is(err, timeline.ErrMissing):
		case errors.Is(err, timeline.ErrDamaged):
			return nil
		default:
			return err
		}
	}
	return fmt.Errorf("QUEEN_OBJECT_URL is not their bucket: it has no timeline %s", missing.Timeline)
}
