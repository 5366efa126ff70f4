package backup

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

var (
	errNotShipping = errors.New("nothing is offloaded while the log cannot be shipped")
	errVoterLacks  = errors.New(`nothing is offloaded while a member cannot read the bucket; "queend cluster status" shows which`)
	errNewTimeline = errors.New("a new timeline has begun during the upload")
)

// runsPerRecord bounds the time for which a record of runs holds the lock.
const runsPerRecord = 500

// mayUpload returns the timeline for new objects.
func (svc *Offloader) mayUpload() (queend.ID, error) {
	id, works := svc.shipper.Writing()
	if !works {
		return id, errNotShipping
	}
	return id, svc.votersRead()
}

func (svc *Offloader) votersRead() error {
	if svc.engine.Replica != nil && !svc.engine.Replica.VotersReadBucket.Load() {
		return errVoterLacks
	}
	return nil
}

func (svc *Offloader) beginObject(id queend.ID, queue queend.QueueID) (o state.ObjectInfo) {
	svc.engine.LockedFor(engine.TaskOffload, func() {
		rec := svc.engine.Begin()
		o = state.ObjectInfo{Number: state.ObjectNumber(rec), Timeline: id, Queue: queue}
		o.Name = svc.engine.MintID(rec.Timestamp)
		rec.Add(&state.ObjectSet{ObjectInfo: o})
		svc.engine.Commit(rec)
	})
	return o
}

// makeObject makes an object of about the given size, with the runs that fill gives it (OS20). Whichever step fails, it
// leaves at most an object without runs, which is retired later.
func (svc *Offloader) makeObject(queue queend.QueueID, size int64, fill func(*store.ObjectWriter) error) error {
	id, err := svc.mayUpload()
	if err != nil {
		return err
	}
	o := svc.beginObject(id, queue)
	w := svc.store.Objects.NewWriter(o.Number, size)
	if err := fill(w); err != nil {
		return err
	}
	data, runs, err := w.Finish()
	if err != nil || len(runs) == 0 {
		return err
	}
	if err := svc.upload(&o, data, int64(runs[0].Run.Pos)); err != nil {
		return err
	}
	if err := svc.votersRead(); err != nil {
		return err
	}
	svc.change([]queend.FileID{o.Number}, func(o *state.ObjectInfo, _ int64) { o.Bytes = int64(len(data)) })
	for some := range slices.Chunk(runs, runsPerRecord) {
		svc.engine.LockedFor(engine.TaskOffload, func() { err = svc.commitRuns(&o, some) })
		if err != nil {
			return err
		}
	}
	return nil
}

// commitRuns refuses if a timeline has begun since the object, which it may not have adopted (OS31). The caller holds the lock.
func (svc *Offloader) commitRuns(o *state.ObjectInfo, runs []state.PartitionRun) error {
	if l, err := ReadLineage(svc.state); err != nil || l.Timeline != o.Timeline {
		return cmp.Or(err, errNewTimeline)
	}
	rec := svc.engine.Begin()
	rec.Add(&state.ObjectRuns{Number: o.Number, Runs: runs})
	svc.engine.Commit(rec)
	return nil
}

// upload puts an object, and reads it back from a position on. It first ships the log, so that the timeline gets only
// objects that its own history names.
func (svc *Offloader) upload(o *state.ObjectInfo, data []byte, from int64) error {
	if id, err := svc.shipper.Publish(engine.WithTask(svc.engine.Tasks.Context, engine.TaskOffload),
		false); err != nil {
		return err
	} else if id != o.Timeline {
		return errNewTimeline
	}
	key := store.ObjectKey(o)
	if err := svc.engine.Bucket.Put(svc.engine.Tasks.Context, key, data); err != nil {
		return err
	}
	end, err := svc.engine.Bucket.GetRange(svc.engine.Tasks.Context, key, from, int64(len(data))-from+1)
	if err == nil && !bytes.Equal(end, data[from:]) {
		err = fmt.Errorf("%s is not read back as it was uploaded", key)
	}
	return err
}

// trailerBytes covers the trailer of any segment file.
const trailerBytes = 64

// uploadFiles moves the objects that a backup file has brought into this broker's timeline (OS30).
func (svc *Offloader) uploadFiles() (failed error) {
	uploaded := 0
	for _, number := range svc.store.Files.ObjectFiles() {
		id, err := svc.mayUpload()
		if err != nil || uploaded == objectsPerStep {
			return errors.Join(failed, err)
		}
		var o state.Object
		svc.engine.LockedFor(engine.TaskOffload, func() {
			if found := svc.state.Objects.Get(number); found != nil {
				o = *found
			}
		})
		if o.Runs == 0 || o.Timeline == id {
			continue
		}
		data, err := svc.store.Objects.ReadFile(&o.ObjectInfo)
		if err != nil {
			failed = err // the others may be sound
			continue
		}
		o.Timeline = id
		if err := svc.upload(&o.ObjectInfo, data, o.Bytes-trailerBytes); err != nil {
			return err
		}
		svc.change([]queend.FileID{number}, func(o *state.ObjectInfo, _ int64) { o.Timeline = id })
		uploaded++
	}
	return failed
}

// retireFiles lets go of the files of those objects once they are uploaded or unused. Every member does that.
func (svc *Offloader) retireFiles() error {
	if len(svc.store.Files.ObjectFiles()) == 0 {
		return nil
	}
	var owner queend.ID
	var err error
	if svc.engine.Bucket != nil {
		owner, err = svc.store.Owner(engine.TaskOffload)
	}
	// This is read in the same hold of the lock as the objects, because a timeline that begins adopts none that have files.
	lineage := sync.OnceValues(func() (Lineage, error) { return ReadLineage(svc.state) })
	if err == nil {
		var unread error
		err = svc.store.Objects.RetireFiles(func(o *state.Object) bool {
			var l Lineage
			l, unread = lineage()
			return unread == nil && l.Owner == owner && o.Timeline == l.Timeline
		})
		err = errors.Join(err, unread)
	}
	if err != nil {
		svc.engine.Tasks.Report(engine.TaskDelete, err)
	}
	return err
}
