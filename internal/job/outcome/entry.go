package outcome

import (
	"bytes"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/state"
	"queend/segment"
)

// Kind is what an Entry says. Its values are on disk.
type Kind uint8

// The kinds of entries.
const (
	_ Kind = iota
	Completed
	Filed   // it became a dead letter
	Dropped // it failed for good, without a dead letter
	Expired
	Cancelled
	Replayed  // a link to the message that its dead letter has become
	Progress  // the last that its worker has reported
	Skipped   // only for a range, like the next two
	Reopened  // format 6: a seek has made it pending again, so its earlier entries are void
	Unknown   // it was imported as done from a source that does not say how it ended
	Named     // the job with this id has an entry of its own
	Renamed   // the id has passed to this job from an earlier one
	Held      // the same for a delayed push that was cancelled, whose id stays a duplicate for the dedup window
	Failed    // an attempt, like the next two
	Postponed // its worker has handed it back without a failure
	Lost      // its lease has expired
	Logged    // lines of its log
	Restored  // a range of copies of the purged messages from First on
	Suspended // a range of messages whose jobs have gone on as timers
	Resumed   // a link from the message of a job that has woken, to the one before in First
	Chunk     // some entries of a journal
	Journaled // the last state.Run of a job that has ended
)

// contents names the content of the outcome partition for each kind that concerns one job. The names are on disk.
var contents = [...]string{
	Completed: "completed", Filed: "filed", Dropped: "dropped", Expired: "expired", Cancelled: "cancelled",
	Replayed: state.LinkContent, Progress: "progress", Named: nameContent, Renamed: nameContent,
	Held: nameContent, Failed: attemptContent, Postponed: attemptContent, Lost: attemptContent, Logged: "log",
	Restored: "restored", Resumed: "resumed", Journaled: "runs",
}

const (
	nameContent    = "names"
	attemptContent = "attempts"
	// A listing of failed jobs must examine each message of a group that has unusual ranges.
	usualRanges   = "passed" // completed, skipped, unknown and suspended
	unusualRanges = "ranges"
)

// Job names a message.
type Job struct {
	Home string // see state.JobHome
	ID   []byte // the transaction id
	At   state.Address
}

// Is reports whether two jobs are the same.
func (j *Job) Is(other *Job) bool { return j.At == other.At && bytes.Equal(j.ID, other.ID) }

// Nowhere is the address of a job that has never been a message, such as a cancelled timer.
var Nowhere = state.Address{Offset: queend.NoOffset}

// JobAt returns the Job for a message.
func JobAt(p *state.Partition, off queend.Offset, id []byte) Job {
	job := Job{state.JobHome(p.Name), id, state.Address{Partition: p.ID, Offset: off}}
	if off == queend.NoOffset {
		job.At = Nowhere
	}
	return job
}

// Entry is one outcome. Its payload is:
//
//	| version u8 | kind u8 | group | partition | offset | end | time | attempts | failures | worker | error
//	| in version 2: started | home | id | gaps | for a log, LogBytes | for a link, First and To
//	| for a chunk, Previous and Index | value: the rest |
//
// Texts have their length first. The id is left out if the key has it. Versions are on disk: add, never change.
type Entry struct {
	Kind Kind
	Job
	End      queend.Offset // of a range, which begins at At and has no Home and ID; otherwise 0
	gaps     []byte        // the offsets that a range leaves out; see Ranges
	Time     int64         // when it happened; 0 stands for the time of its record
	Started  int64         // the time of the last delivery, or 0; of a name, any earliest time of the push
	Attempts int64
	Failures int64
	Worker   string
	Error    string // may be encrypted
	LogBytes int64  // of Logged: how much of its limit the attempt has used
	Value    []byte // a result, progress or lines of a log, which may be encrypted

	isReplaced bool // so that it gets no name; not stored

	// For a link: the job before its first replay, and after this one. Job equals To in the link that leads back.
	First, To Job

	// For a chunk: the offset of the one before it in its partition, and the index of its first entry.
	Previous queend.Offset
	Index    int64

	Reported Reported // not stored

	// Decode sets these.
	Group     queend.GroupID // 0: all
	Stored    queend.Offset  // in its outcome partition
	StoredAt  int64
	version   byte
	storedKey []byte
}

// The versions of an entry. A cluster writes the first until it is upgraded.
const (
	format6Entry byte = iota + 1
	format7Entry
)

// Ended returns an entry for a job with what its group knew of it.
func Ended(kind Kind, p *state.Partition, off queend.Offset, id []byte, job *state.JobState) Entry {
	return Entry{
		Kind: kind, Job: JobAt(p, off, id), Started: startOf(kind, job), Attempts: int64(job.Deliveries),
		Failures: int64(job.Failures), Worker: job.Worker.String(), Error: job.Error.String(),
	}
}

// startOf returns the Started of an end. An ack without a lease can complete a job whose last attempt is over, and then
// must not pass for the end of that attempt (J10).
func startOf(kind Kind, job *state.JobState) int64 {
	if kind == Completed && !job.Unacked {
		return 0
	}
	return job.Claimed
}

// CancelledBy is Ended for the job of an annotation.
func CancelledBy(annotation *state.JobAnnotation, p *state.Partition, job *state.JobState) Entry {
	x := Ended(Cancelled, p, annotation.At.Offset, []byte(annotation.TxnID), job)
	x.isReplaced = annotation.Value == Replaced
	return x
}

// The values of a cancellation whose job has made way for a newer version (J11). That of a request has none.
const (
	Replaced       = "replaced"        // the newer version has the id of the message
	ReplacedReplay = "replaced replay" // it has only the first id of the job
)

// MustStop reports whether the worker of a message is asked to stop (J6). A replacement cancels the message without
// asking that, because edits that come faster than an attempt takes would otherwise let none complete.
func MustStop(s *state.State, p *state.Partition, g *state.Group, off queend.Offset) bool {
	annotation, found := s.CancelOf(p, g, off)
	if found && annotation.Value != "" { // a replacement is for all groups, and hides a cancel for this one
		annotation.Group = g.Name
		_, found = s.JobAnnotation(annotation.AnnotationKey)
	}
	return found
}

// HasTimes reports whether an end says when it happened. A completed range does so only with the attempts of its jobs,
// which that of a cursor lacks, and an older member of the cluster does not show.
func (x *Entry) HasTimes() bool {
	hasAttempts := x.Attempts != 0 && x.version != format6Entry
	isBareRange := x.Kind == Completed && x.End != 0 && x.Started == 0 && !hasAttempts
	return !isBareRange && x.Time != Implied
}

// LeadsBack reports whether the entry is the link of a replay's new message.
func (x *Entry) LeadsBack() bool { return x.Kind == Replayed && x.Is(&x.To) }

func (x *Entry) isLink() bool { return x.Kind == Replayed || x.Kind == Restored || x.Kind == Resumed }

func (x *Entry) encode(e *codec.Encoder, version byte, group queend.GroupID) {
	e.Byte(version)
	e.Byte(byte(x.Kind))
	e.Uint(uint64(group))
	encodeAddress(e, x.At)
	e.Offset(x.End)
	e.Int(x.Time)
	e.Int(x.Attempts)
	e.Int(x.Failures)
	e.Text(x.Worker)
	e.Text(x.Error)
	if version == format7Entry {
		id := x.ID
		if x.isKeyedByID(version) {
			id = nil
		}
		e.Int(x.Started)
		e.Text(x.Home)
		e.Text(string(id))
		e.Text(string(x.gaps))
	}
	if x.Kind == Logged {
		e.Int(x.LogBytes)
	}
	if x.isLink() {
		x.First.encode(e)
		x.To.encode(e)
	}
	if x.Kind == Chunk {
		e.Offset(x.Previous)
		e.Int(x.Index)
	}
	e.Buf = append(e.Buf, x.Value...)
}

// Redacted returns the payload of a decoded entry without its error, and with what is kept of its value.
func (x Entry) Redacted(kept []byte) []byte {
	var e codec.Encoder
	x.Value, x.Error = kept, ""
	x.encode(&e, x.version, x.Group)
	return e.Buf
}

func encodeAddress(e *codec.Encoder, at state.Address) {
	e.Uint(uint64(at.Partition))
	e.Offset(at.Offset)
}

func decodeAddress(d *codec.Decoder) state.Address {
	return state.Address{Partition: queend.PartitionID(d.Uint()), Offset: d.Offset()}
}

func (j *Job) encode(e *codec.Encoder) {
	e.Text(j.Home)
	e.Text(string(j.ID))
	encodeAddress(e, j.At)
}

func decodeJob(d *codec.Decoder) Job { return Job{d.Text(), []byte(d.Text()), decodeAddress(d)} }

// Decode reads a message of an outcome partition. The entry aliases it.
func Decode(m *segment.Message) (x Entry, err error) {
	d := codec.Decoder{Buf: m.Payload}
	x.version = d.Byte()
	if d.Err == nil && x.version != format6Entry && x.version != format7Entry {
		d.Fail("unknown version of the outcome of a job")
	}
	x.Kind, x.Group, x.At, x.End = Kind(d.Byte()), queend.GroupID(d.Uint()), decodeAddress(&d), d.Offset()
	x.Time, x.Attempts, x.Failures, x.Worker, x.Error = d.Int(), d.Int(), d.Int(), d.Text(), d.Text()
	if x.version == format7Entry {
		x.Started, x.Home, x.ID, x.gaps = d.Int(), d.Text(), []byte(d.Text()), []byte(d.Text())
	}
	if x.Kind == Logged {
		x.LogBytes = d.Int()
	}
	if x.isLink() {
		x.First, x.To = decodeJob(&d), decodeJob(&d)
	}
	if x.Kind == Chunk {
		x.Previous, x.Index = d.Offset(), d.Int()
	}
	if x.isKeyedByID(x.version) {
		var home string
		home, x.ID = splitKey(m.TxnID)
		if x.version == format6Entry {
			x.Home = home
		}
	}
	if x.Time == 0 {
		x.Time = m.Time
	}
	x.Value, x.Stored, x.StoredAt, x.storedKey = d.Buf, m.Offset, m.Time, m.TxnID
	return x, d.Err
}
