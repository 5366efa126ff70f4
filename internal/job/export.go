package job

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"iter"
	"slices"
	"strings"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/membudget"
	"queend/internal/state"
)

// Record is an outcome in an export. Its times are wall times or 0, and its texts are not encrypted.
type Record struct {
	Kind  string // a value of recordKinds, timerCancelled or superseded
	Group string // "": all groups
	Place
	Ranges             []state.OffsetRange // of Partition, in order, if it is about many messages and has no id
	Time, Started      int64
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
	Serial int64         // tells a job without a message from the others with its id, or 0; see exportplace.go
}

// recordKinds has the names of the outcomes that an export has. They are part of its format.
var recordKinds = map[outcome.Kind]string{
	outcome.Completed: "completed", outcome.Filed: "deadLettered", outcome.Dropped: "dropped",
	outcome.Expired: "expired", outcome.Cancelled: "cancelled", outcome.Replayed: "replayed",
	outcome.Progress: "progress", outcome.Skipped: "skipped", outcome.Reopened: "reopened",
	outcome.Renamed: "named", outcome.Held: "held",
	outcome.Failed: "failed", outcome.Postponed: "postponed", outcome.Lost: "lost", outcome.Logged: "log",
	outcome.Suspended: "suspended",
}

// These kinds of a Record are not stored as outcomes.
const (
	timerCancelled = "timerCancelled"
	superseded     = "superseded"
)

// MaxRanges bounds the ranges of one Record.
const MaxRanges = 256

// exportSteps are the parts of an export. Each returns some records from a place on, and the place after them. The
// names come last, so that they count before those that the import of the others adds.
var exportSteps = [...]func(*reader, place) ([]Record, place){
	(*reader).exportEntries, (*reader).exportImplied, (*reader).exportSuperseded, (*reader).exportProgress,
	(*reader).exportNames,
}

// Export returns a page of the outcomes that a queue's jobs have now, and where the next begins, or "" at the end.
func (svc *Service) Export(ctx context.Context, scope Scope, after string) (records []Record, next string, err error) {
	r := svc.newReader(ctx, scope)
	defer r.release()
	if strings.HasPrefix(after, timerPlace) {
		records, next, err = r.exportTimerCancels(after)
		return records, next, cmp.Or(err, svc.confirm(ctx))
	}
	at, err := parsePlace(after, len(exportSteps))
	size := 0
	for step := 0; step < MaxIDs/examinedPerHold && at.source < len(exportSteps) && err == nil; step++ {
		var some []Record
		began := at
		err = r.plan(func() error {
			some, at, r.owners = nil, place{source: len(exportSteps)}, map[idInHome]idOwner{}
			if r.queue != nil {
				some, at = exportSteps[began.source](r, began)
			}
			return nil
		})
		for i := range some {
			err = cmp.Or(err, r.checkKey(some[i].Value))
			size += r.reveal(&some[i])
		}
		records = append(records, some...)
		r.release()
		if size >= maxValueBytes || len(records) >= MaxIDs {
			break
		}
	}
	next = timerPlace
	if at.source < len(exportSteps) {
		next = at.String()
	}
	return records, next, cmp.Or(err, membudget.From(ctx).Take(2*int64(size)), svc.confirm(ctx))
}

// reveal makes a record fit for a client, and returns its size. The caller does not hold the lock.
func (r *reader) reveal(x *Record) int {
	plain, _ := r.svc.engine.Keys.Decrypt(x.Value)
	x.Value, x.ID, x.Error = bytes.Clone(plain), bytes.Clone(x.ID), r.svc.engine.Keys.DecryptText(x.Error)
	for _, at := range [...]*int64{&x.Time, &x.Started} {
		if *at > outcome.Implied {
			*at = r.State.Clock.Wall(*at)
		} else {
			*at = 0
		}
	}
	return x.size()
}

func (x *Record) size() int {
	return len(x.Value) + len(x.ID) + len(x.First.ID) + len(x.To.ID) + len(x.Error) + 16*len(x.Ranges)
}

// exportEntries returns the next records of one outcome partition.
func (r *reader) exportEntries(at place) (records []Record, next place) {
	var ids []queend.PartitionID
	if hidden := r.State.OutcomeQueueOf(r.queue); hidden != nil {
		ids = new(hidden.WalkFrom(at.partition)).Next(1)
	}
	if len(ids) == 0 {
		return nil, place{source: at.source + 1}
	}
	outcomePartition := r.State.Partitions.Peek(ids[0])
	_, name := state.SplitOutcomePartitionName(outcomePartition.Name)
	owner := r.ownerOf(name)
	from := outcomePartition.Start
	if outcomePartition.ID == at.partition {
		from = max(from, at.offset)
	}
	if owner == nil || from >= outcomePartition.End || outcomePartition == outcome.NamePartition(r.State, r.queue) {
		return nil, place{partition: outcomePartition.ID + 1}
	}
	off, size := from, 0
	for ; off < min(from+examinedPerHold, outcomePartition.End) && size < maxValueBytes; off++ {
		entry := r.At(outcomePartition, off)
		entry.VoidUnknown()
		applies := entry.Group == owner.ID || entry.LeadsBack() // the first id of a replay outlives its group
		if recordKinds[entry.Kind] != "" && applies {
			for _, x := range r.recordsOf(owner, &entry) {
				records, size = append(records, x), size+x.size()
			}
		}
	}
	return records, place{partition: outcomePartition.ID, offset: off}
}

// ownerOf returns the group with a name, or nil. "" stands for all groups.
func (r *reader) ownerOf(name string) *state.Group {
	if name == "" {
		return outcome.AllGroups(r.queue)
	}
	return r.queue.Groups[name]
}

// recordsOf returns what an export has for an entry.
func (r *reader) recordsOf(owner *state.Group, x *outcome.Entry) []Record {
	p := r.State.Partitions.Peek(x.At.Partition)
	switch {
	case x.End != 0 && p != nil && !x.RepeatsRange():
		return withRanges(recordOf(owner, x), p, x.Ranges())
	case x.End != 0:
		return nil
	case x.Kind.IsHistory():
		return r.recordsOfAttempt(owner, x)
	case !r.isCurrent(owner, x):
		return nil
	}
	record := recordOf(owner, x)
	record.Place = r.placeOf(owner.Name, x.Job)
	if x.Kind == outcome.Replayed {
		record.First, record.To = r.placeOf(owner.Name, x.First), r.placeOf(owner.Name, x.To)
	}
	records := []Record{record}
	isLastOfMessage := x.Kind.IsEnding() && !x.LeadsBack()
	if record.Offset == queend.NoOffset && isLastOfMessage { // only this entry still has the id for its history
		history := r.historyOf(owner, x.Job)
		for i := range history {
			attempt := recordOf(owner, &history[i])
			attempt.Place = record.Place
			records = append(records, attempt)
		}
		records = append(records, r.nameOfLast(owner, x)...)
	}
	return records
}

// recordsOfAttempt returns the record for an entry of a history, if its message is retained.
func (r *reader) recordsOfAttempt(owner *state.Group, x *outcome.Entry) []Record {
	p, job := r.State.Partitions.Peek(x.At.Partition), x.Job
	mayHaveCopy := hasTimeOf(p, x.At.Offset) && outcome.HasRestored(r.State, r.queue)
	if mayHaveCopy || retains(p, x.At.Offset) {
		job = r.subjectAt(p, x.At.Offset).Job
	}
	if !r.hasMessage(job) {
		return nil
	}
	record := recordOf(owner, x)
	record.Place = r.placeOf(owner.Name, job)
	return []Record{record}
}

// withRanges returns the records that say x of the retained messages in some ranges.
func withRanges(x Record, p *state.Partition, ranges iter.Seq[state.OffsetRange]) (records []Record) {
	var retained []state.OffsetRange
	for one := range ranges {
		one.From, one.End = max(one.From, p.Start), min(one.End, p.End)
		if one.From < one.End {
			retained = append(retained, one)
		}
	}
	x.Partition, x.Offset = p.Name, queend.NoOffset
	for x.Ranges = range slices.Chunk(retained, MaxRanges) {
		records = append(records, x)
	}
	return records
}

// isCurrent reports whether a look-up or a listing could show an entry, here and after an import.
func (r *reader) isCurrent(owner *state.Group, x *outcome.Entry) bool {
	if x.Kind == outcome.Replayed { // the earlier links of a job lead to its history
		return true
	}
	if r.Find(owner, x.Kind, x.Job, 0).Stored != x.Stored {
		return false
	}
	if x.Kind == outcome.Progress {
		return true
	}
	v := r.statusOf(owner, r.subjectOf(x.Job))
	return v.ending.Kind == x.Kind && v.ending.Time == x.Time
}

// recordOf returns the record for an entry, without its place.
func recordOf(owner *state.Group, x *outcome.Entry) Record {
	return Record{
		Kind: recordKinds[x.Kind], Group: owner.Name, Time: x.Time, Started: x.Started,
		Attempts: x.Attempts, Failures: x.Failures, Worker: x.Worker, Error: x.Error, Value: x.Value,
	}
}

// supersededPerHold is how many messages one hold of the lock examines for exportSuperseded.
const supersededPerHold = 4096

// exportSuperseded returns the next ranges of messages that their runs have left behind (WF5).
func (r *reader) exportSuperseded(at place) (records []Record, next place) {
	walk := r.queue.WalkFrom(at.partition)
	for p := range r.State.Partitions.Views(slices.Values(walk.Next(searchStep))) {
		from := p.Start
		if p.ID == at.partition {
			from = max(from, at.offset)
		}
		if from < p.End && r.State.HasSuperseded(p) {
			end := min(from+supersededPerHold, p.End)
			ranges := outcome.SupersededRanges(r.State, p, from, end)
			return withRanges(Record{Kind: superseded}, p, slices.Values(ranges)), place{at.source, p.ID, end}
		}
	}
	if walk.Done() {
		return nil, place{source: at.source + 1}
	}
	return nil, place{source: at.source, partition: walk.From}
}

// exportProgress returns the next progress that is still in memory.
func (r *reader) exportProgress(at place) (records []Record, next place) {
	from := state.Address{Partition: at.partition, Offset: max(at.offset, 0)}
	examined := 0
	for note := range r.State.AnnotationsFrom(state.AnnotationKey{Kind: state.Progress, Queue: r.queue.ID, At: from}) {
		if note.Queue != r.queue.ID {
			break
		}
		if examined >= examinedPerHold && note.At != from {
			return records, place{at.source, note.At.Partition, note.At.Offset}
		}
		examined, from = examined+1, note.At
		p, g := r.State.Partitions.Peek(note.At.Partition), r.queue.Groups[note.Group]
		if p == nil || g == nil {
			continue
		}
		records = append(records, Record{
			Kind: recordKinds[outcome.Progress], Group: g.Name, Time: note.Time, Value: []byte(note.Value),
			Place: r.placeOf(g.Name, outcome.JobAt(p, note.At.Offset, []byte(note.TxnID))),
		})
	}
	return records, place{source: at.source + 1}
}

// exportNames returns the next records that say which of several jobs an id names.
func (r *reader) exportNames(at place) (records []Record, next place) {
	names := outcome.NamePartition(r.State, r.queue)
	if names == nil || at.offset >= names.End {
		return nil, place{source: at.source + 1}
	}
	from := max(at.offset, names.Start)
	end := min(from+examinedPerHold, names.End)
	for off := from; off < end; off++ {
		x := r.At(names, off)
		if recordKinds[x.Kind] != "" && !x.RepeatsName() && r.ownerOfID(x.Job).name.Stored == off {
			name := Record{Kind: recordKinds[x.Kind], Place: r.placeOf("", x.Job), Time: x.Time, Started: x.Started}
			records = append(records, name)
		}
	}
	return records, place{source: at.source, offset: end}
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
		records, next, from.Queue = nil, "", cmp.Or(r.queue, &state.Queue{}).ID
		examined := 0
		for annotation := range r.State.AnnotationsFrom(from) {
			if annotation.Queue != from.Queue {
				break
			}
			if examined == examinedPerHold {
				next = fmt.Sprintf("%s%x.%x", timerPlace, annotation.Timer, annotation.Group)
				break
			}
			examined++
			if r.isRescheduled(&annotation) {
				continue
			}
			records = append(records, Record{
				Kind: timerCancelled, Group: annotation.Group, Time: r.State.Clock.Wall(annotation.Time),
				Timer: annotation.Timer,
				Place: Place{Ref: Ref{ID: []byte(annotation.TxnID)}, Offset: queend.NoOffset},
			})
		}
		return nil
	})
	return records, next, err
}

// isRescheduled reports whether the cancel of a timer is about an earlier body than the one that its key has now.
func (r *reader) isRescheduled(cancel *state.JobAnnotation) bool {
	t, pending := r.State.Timers.Get(state.Key{Tenant: r.queue.Tenant, Space: r.queue.Name, Name: cancel.Timer})
	if !pending {
		return false
	}
	job, found := r.LoadTimer(t)
	return found && !job.Message.IsCancelledBy(cancel)
}
