package backup

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// OffloadStatus describes the offloaded messages (OS34).
type OffloadStatus struct {
	Objects, Runs int
	ColdBytes     int64       // of the runs in use
	ObjectBytes   int64       // of all objects, with what is unused and what waits to be deleted
	Files         int         // objects from a backup file that are still in the data directory
	Adopted       []queend.ID // the earlier timelines that have objects of this broker, or others' marks for them
	Error         string      // why reading, offloading or deleting objects has failed last
	store.ObjectReads

	// Only a broker that plans knows the following.
	EligibleBytes int64 // that the last passes have found due and not moved
	Kept          Kept
}

// Status waits for neither the log nor the bucket.
func (svc *Offloader) Status() OffloadStatus {
	s := OffloadStatus{ObjectReads: svc.store.Objects.Reads(), Files: len(svc.store.Files.ObjectFiles())}
	s.Error = svc.engine.Tasks.FirstFailure(engine.TaskObjectRead, engine.TaskOffload, engine.TaskObjectCleanup).Error
	svc.mu.Lock()
	s.EligibleBytes, s.Kept = svc.eligible, svc.kept
	svc.mu.Unlock()
	svc.engine.Locked(func() {
		t := &svc.state.Objects
		s.Objects, s.Runs, s.ColdBytes, s.ObjectBytes = t.Len(), t.Runs, t.LiveBytes, t.Bytes
		l, _ := ReadLineage(svc.state) //nolint:errcheck // the cleanup reports it
		if len(l.Ancestors) == 0 {
			return
		}
		hasObjects := t.Timelines(l.Ancestors[len(l.Ancestors)-1].Through)
		for _, a := range l.Ancestors {
			isInFolder := func(mark string) bool { return strings.HasPrefix(mark, a.Timeline.String()) }
			if hasObjects[a.Timeline] || slices.ContainsFunc(s.Kept.Marks, isInFolder) {
				s.Adopted = append(s.Adopted, a.Timeline)
			}
		}
	})
	return s
}

// checkInterval is the time between two checks of the bucket, and the most that one may take.
const checkInterval = 5 * state.Second

// CheckIfDue finds out whether the bucket can be read. A member must know that while there is or will be anything to read
// (OS22). After a failed read any broker checks, because no request may come to show that the bucket is back.
func (svc *Offloader) CheckIfDue() error {
	now := svc.engine.Config.Now()
	if svc.checkedAt != 0 && now-svc.checkedAt < checkInterval {
		return nil
	}
	if !svc.engine.Tasks.Failing(engine.TaskObjectRead) && (svc.engine.Replica == nil || !svc.inUse()) {
		svc.noteCheck(false, nil)
		return nil
	}
	svc.checkedAt = now
	ctx, cancel := context.WithTimeout(svc.engine.Tasks.Context, time.Duration(checkInterval)*time.Microsecond)
	defer cancel()
	err := svc.shipper.CheckBucket(engine.WithTask(ctx, engine.TaskObjectRead))
	known := !errors.Is(err, ErrNotBegun)
	if !known {
		err = nil
	}
	if svc.engine.Tasks.Context.Err() == nil {
		svc.noteCheck(known, err)
		if !svc.inUse() {
			err = nil
		}
		svc.store.Objects.NoteBucket(err)
	}
	return err
}

// inUse reports whether there are offloaded messages, or a queue is to have some.
func (svc *Offloader) inUse() (used bool) {
	svc.engine.LockedFor(engine.TaskObjectRead, func() {
		if svc.engine.Bucket == nil { // the objects of a backup file are read without one
			used = svc.store.Objects.AnyInBucket() != nil
			return
		}
		if used = svc.state.Objects.Runs > 0; used {
			return
		}
		for _, q := range svc.state.Queues {
			if used = svc.offloads(q); used {
				return
			}
		}
	})
	return used
}

func (svc *Offloader) noteCheck(checked bool, err error) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.checked, svc.unread = checked, err
}

// ReadsBucket reports whether the last check has succeeded, and the error if it has failed. It returns false and nil
// while a check is not needed or has not ended.
func (svc *Offloader) ReadsBucket() (bool, error) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	return svc.checked && svc.unread == nil, svc.unread
}
