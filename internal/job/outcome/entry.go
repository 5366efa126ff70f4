// Package outcome keeps the results of jobs, and the reason for which a group has passed a message without completing
// it (docs/rules/job-rules.md).
//
// A cursor only shows that a message is done. Whatever ends a job in an unusual way therefore adds an [Entry] to the
// record that moves the cursor. A job that simply completes gets none, so the absence of an entry proves success, but
// only for messages whose entries cannot be missing ([Reader.HasFullHistory]).
//
// An entry is a message in a hidden queue (state.OutcomeQueueKey), with the job's id as its transaction id. It is
// thereby flushed, indexed, replicated, backed up and trimmed by the code for messages, and takes no memory of its own.
// Each kind has an outcome partition for each group, so counting and listing need no search.
//
// Code that moves a cursor without an ack must add an entry with a [Writer], or its messages will read as completed.
package outcome

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/state"
	"queend/segment"
)

// Kind is what an Entry says. Its values are on disk.
type Kind uint8

// The kinds of entries.
const (
	_         Kind = iota
	Completed      // with a result
	Filed          // it became a dead letter
	Dropped        // it failed for good, without a dead letter
	Expired
	Cancelled
	Replayed // a link to the message that its dead letter has become
	Progress // the last that its worker has reported
	Skipped  // only for a range, like the next two
	Reopened // a seek has made it pending again, so its earlier entries are void
	Unknown  // the cursor was moved for a reason that says nothing about the job
)

// contents names the content of the outcome partition for each kind that concerns one job. The names are on disk.
var contents = [...]string{
	Completed: "completed", Filed: "filed", Dropped: "dropped", Expired: "expired", Cancelled: "cancelled",
	Replayed: state.LinkContent, Progress: "progress",
}

// The other outcome partitions. Of all but the first only the time of the newest entry matters.
const (
	rangeContent          = "ranges"
	gapContent            = "doubts"
	positionContent       = "positions"
	leapContent           = "leaps"
	raiseOutcomePartition = "raises"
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
//	| version u8 = 1 | kind u8 | group | partition | offset | end | time | attempts | failures
//	| worker: length, bytes | error: length, bytes | for a link, First and To | value: the rest |
//
// Versions are on disk: add, never change.
type Entry struct {
	Kind Kind
	Job
	End      queend.Offset // of a range, which begins at At and has no Home and ID; otherwise 0
	Time     int64         // when it happened; 0 stands for the time of its record
	Attempts int64
	Failures int64
	Worker   string
	Error    string // may be encrypted
	Value    []byte // a result or progress, which may be encrypted

	// For a link: the job before its first replay, and after this one. Job equals To in the link that leads back.
	First, To Job

	// Decode sets these.
	Group    queend.GroupID // 0: all
	Stored   queend.Offset  // in its outcome partition
	StoredAt int64
}

const entryVersion = 1

func (x *Entry) encode(e *codec.Encoder, group queend.GroupID) {
	e.Byte(entryVersion)
	e.Byte(byte(x.Kind))
	e.Uint(uint64(group))
	encodeAddress(e, x.At)
	e.Offset(x.End)
	e.Int(x.Time)
	e.Int(x.Attempts)
	e.Int(x.Failures)
	e.Text(x.Worker)
	e.Text(x.Error)
	if x.Kind == Replayed {
		x.First.encode(e)
		x.To.encode(e)
	}
	e.Buf = append(e.Buf, x.Value...)
}

// Redacted returns the payload of a decoded entry without its value and its error.
func (x Entry) Redacted() []byte {
	var e codec.Encoder
	x.Value, x.Error = nil, ""
	x.encode(&e, x.Group)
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
	if version := d.Byte(); d.Err == nil && version != entryVersion {
		d.Fail("unknown version of the outcome of a job")
	}
	x.Kind, x.Group, x.At, x.End = Kind(d.Byte()), queend.GroupID(d.Uint()), decodeAddress(&d), d.Offset()
	x.Time, x.Attempts, x.Failures, x.Worker, x.Error = d.Int(), d.Int(), d.Int(), d.Text(), d.Text()
	if x.Kind == Replayed {
		x.First, x.To = decodeJob(&d), decodeJob(&d)
	}
	if x.End == 0 {
		x.Home, x.ID = splitKey(m.TxnID)
	}
	if x.Time == 0 {
		x.Time = m.Time
	}
	x.Value, x.Stored, x.StoredAt = d.Buf, m.Offset, m.Time
	return x, d.Err
}

// key returns the transaction id of a job's entries. For most jobs that is their own, which keeps UUIDs compact and
// ordered. Otherwise it is a zero byte, the length of the home, the home and the id.
func (j *Job) key() []byte {
	if j.Home == state.DefaultPartition && len(j.ID) > 0 && j.ID[0] != 0 {
		return j.ID
	}
	e := codec.Encoder{Buf: make([]byte, 1, 4+len(j.Home)+len(j.ID))}
	e.Text(j.Home)
	return append(e.Buf, j.ID...)
}

func splitKey(key []byte) (home string, id []byte) {
	rest, hasHome := bytes.CutPrefix(key, []byte{0})
	if !hasHome {
		return state.DefaultPartition, key
	}
	d := codec.Decoder{Buf: rest}
	home = d.Text()
	return home, d.Buf
}

// A range is stored under the one or two aligned blocks of offsets that it touches. The size of those blocks is the
// lowest power of 16 that holds its length. A block therefore has few ranges, and an offset lies in few blocks.
const (
	levelBits = 4
	levels    = 64 / levelBits
)

func levelOf(length queend.Offset) int { return max(bits.Len64(uint64(length-1))-1, 0) / levelBits }

func blockKey(p queend.PartitionID, off queend.Offset, level int) []byte {
	key := binary.AppendUvarint([]byte{byte(level)}, uint64(p))
	return binary.AppendUvarint(key, uint64(off)>>(levelBits*(level+1)))
}
