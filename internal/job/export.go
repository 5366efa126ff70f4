package job

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"strings"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/membudget"
	"queend/internal/state"
)

// Record is an outcome in an export. Its time is a wall time, and its texts are not encrypted.
type Record struct {
	Kind  string // a value of recordKinds, or timerCancelled
	Group string // "": all groups
	Place
	Time               int64
	Attempts, Failures int64
	Worker, Error      string
	Value              []byte
	First, To          Place  // of a link
	Timer              string // the key of the timer that is cancelled for Group
}

// Place is a job in an export.
type Place struct {
	Ref
	Offset queend.Offset // in Partition; queend.NoOffset if it has no message
}

// recordKinds has the names of the outcomes that an export has. They are part of its format.
var recordKinds = map[outcome.Kind]string{
	outcome.Completed: "completed", outcome.Filed: "deadLettered", outcome.Dropped: "dropped",
	outcome.Expired: "expired", outcome.Cancelled: "cancelled", outcome.Replayed: "replayed",
	outcome.Progress: "progress",
}

const timerCancelled = "timerCancelled"

// Export returns a page of the outcomes that a queue's jobs have now, and where the next begins, or "" at the end.
func (svc *Service) Export(ctx context.Context, scope Scope, after string) (records []Record, next string, err error) {
	r := svc.newReader(ctx, scope)
	defer r.release()
	if strings.HasPrefix(after, timerPlace) {
		records, next, err = r.exportTimerCancels(after)
		return records, next, cmp.Or(err, svc.confirm(ctx))
	}
	at, err := parsePlace(after, 1)
	size := 0
	for step := 0; step < MaxIDs/examinedPerHold && size < maxValueBytes && at.source == 0 && err == nil; step++ {
		var some []Record
		began := at
		err = r.plan(func() error {
			some, at = r.exportSome(began)
			return nil
		})
		for i := range some {
			err = cmp.Or(err, r.checkKey(some[i].Value))
			size += r.reveal(&some[i])
		}
		records = append(records, some...)
		r.release()
	}
	next = timerPlace
	if at.source == 0 {
		next = at.String()
	}
	return records, next, cmp.Or(err, membudget.From(ctx).Take(2*int64(size)), svc.confirm(ctx))
}

// reveal makes a record fit for a client, and returns its size. The caller does not hold the lock.
func (r *reader) reveal(x *Record) int {
	plain, _ := r.svc.engine.Keys.Decrypt(x.Value)
	x.Value, x.ID = bytes.Clone(plain), bytes.Clone(x.ID)
	x.Error, x.Time = r.svc.engine.Keys.DecryptText(x.Error), r.State.Clock.Wall(x.Time)
	return len(x.Value) + len(x.ID) + len(x.First.ID) + len(x.To.ID) + len(x.Error)
}

// exportSome returns the next records of one outcome partition, and the place after them, which has source 1 at the
// end.
func (r *reader) exportSome(at place) (records []Record, next place) {
	if r.queue == nil || r.State.OutcomeQueueOf(r.queue) == nil {
		return nil, place{source: 1}
	}
	ids := new(r.State.OutcomeQueueOf(r.queue).WalkFrom(at.partition)).Next(1)
	if len(ids) == 0 {
		return nil, place{source: 1}
	}
	outcomePartition := r.State.Partitions.Peek(ids[0])
	_, name := state.SplitOutcomePartitionName(outcomePartition.Name)
	owner := r.queue.Groups[name]
	if name == "" {
		owner = outcome.AllGroups(r.queue)
	}
	from := outcomePartition.Start
	if outcomePartition.ID == at.partition {
		from = max(from, at.offset)
	}
	if owner == nil || from >= outcomePartition.End || !outcome.HoldsJobs(outcomePartition) {
		return nil, place{partition: outcomePartition.ID + 1}
	}
	end := min(from+examinedPerHold, outcomePartition.End)
	for off := from; off < end; off++ {
		if entry := r.At(outcomePartition, off); recordKinds[entry.Kind] != "" && entry.Group == owner.ID &&
			r.isCurrent(owner, &entry) {
			records = append(records, r.recordOf(owner, &entry))
		}
	}
	return records, place{partition: outcomePartition.ID, offset: end}
}

// isCurrent reports whether a look-up could show an entry, and could not take the same from a dead letter.
func (r *reader) isCurrent(owner *state.Group, x *outcome.Entry) bool {
	s := r.subjectOf(x.Job)
	if r.Find(owner, x.Kind, x.Job, 0).Stored != x.Stored {
		return false
	}
	if !retains(r.State.Partitions.Peek(x.At.Partition), x.At.Offset) { // it must not pass to a later job with its id
		_, later, found := r.findMessage(owner, r.homes(x.Home, x.ID), x.Job, false)
		if found && later.At != x.At && later.pushed > s.pushed {
			return x.At == outcome.Nowhere && later.pushed < x.StoredAt
		}
	}
	if x.Kind == outcome.Progress || x.LeadsBack() {
		return true
	}
	v := r.statusOf(owner, s)
	hasLetter := x.Kind == outcome.Filed && !v.DeadLetter.IsZero()
	return v.ending.Kind == x.Kind && v.ending.Time == x.Time && !hasLetter
}

func (r *reader) recordOf(owner *state.Group, x *outcome.Entry) Record {
	record := Record{
		Kind: recordKinds[x.Kind], Group: owner.Name, Place: r.placeOf(x.Job), Time: x.Time,
		Attempts: x.Attempts, Failures: x.Failures, Worker: x.Worker, Error: x.Error, Value: x.Value,
	}
	if x.Kind == outcome.Replayed {
		record.First, record.To = r.placeOf(x.First), r.placeOf(x.To)
	}
	return record
}

func (r *reader) placeOf(job outcome.Job) Place {
	if p := r.State.Partitions.Peek(job.At.Partition); retains(p, job.At.Offset) {
		return Place{Ref{p.Name, job.ID}, job.At.Offset}
	}
	return Place{Ref{job.Home, job.ID}, queend.NoOffset}
}

// timerPlace begins the places among the annotations for timers. The key and the group follow in hexadecimal.
const timerPlace = "timers."

func (r *reader) exportTimerCancels(after string) (records []Record, next string, err error) {
	key, group, _ := strings.Cut(strings.TrimPrefix(after, timerPlace), ".")
	timerKey, badKey := hex.DecodeString(key)
	name, badGroup := hex.DecodeString(group)
	from := state.AnnotationKey{Kind: state.TimerCancellation, Timer: string(timerKey), Group: string(name)}
	if badKey != nil || badGroup != nil || !from.Fits() {
		return nil, "", badRequest("after is not the next of a page")
	}
	err = r.plan(func() error {
		from.Queue = cmp.Or(r.queue, &state.Queue{}).ID
		for annotation := range r.State.AnnotationsFrom(from) {
			if annotation.Queue != from.Queue {
				break
			}
			if len(records) == examinedPerHold {
				next = fmt.Sprintf("%s%x.%x", timerPlace, annotation.Timer, annotation.Group)
				break
			}
			records = append(records, Record{
				Kind: timerCancelled, Group: annotation.Group, Time: r.State.Clock.Wall(annotation.Time),
				Timer: annotation.Timer,
				Place: Place{Ref{ID: []byte(annotation.TxnID)}, queend.NoOffset},
			})
		}
		return nil
	})
	return records, next, err
}
