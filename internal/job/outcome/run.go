package outcome

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"strconv"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/state"
)

// A journal is a chain of chunks in one partition, each of which points to the one before. The journals that begin in
// one period share a partition, so that their space is freed by removing that.

// JournalPeriod is the length of that period.
const JournalPeriod = state.Hour

// JournalPartition returns the name of the partition for the journals that begin at a time. Those that a compaction has
// moved are likely to last, so they are kept apart.
func JournalPartition(now int64, moved bool) string {
	content := state.JournalContent + strconv.FormatInt(now/JournalPeriod, 10)
	if moved {
		content += "-moved"
	}
	return state.OutcomePartitionName(content, "")
}

// AddChunk appends encoded entries to a journal of a run, whose Last it sets. The caller then counts the entries. A
// journal without a chunk begins in the named partition.
func (w Writer) AddChunk(run *state.Run, j *state.Journal, partition string, entries []byte) {
	chunk := Entry{Kind: Chunk, Job: Job{Home: run.Home, At: run.At}, Index: j.Length, Value: entries}
	chunk.Previous = queend.NoOffset
	if p := w.engine.State.Partitions.Peek(j.Last.Partition); p != nil {
		partition = p.Name
	}
	if j.Length > 0 {
		chunk.Previous = j.Last.Offset
	}
	j.Last = *w.nextSlot(partition)
	w.pushOne(partition, &chunk, binary.AppendUvarint(append(make([]byte, 0, 20), run.ID[:]...), uint64(chunk.Index)))
}

// IsChunkOf reports whether a decoded entry is a chunk of a run.
func (x *Entry) IsChunkOf(run queend.ID) bool {
	return x.Kind == Chunk && bytes.HasPrefix(x.storedKey, run[:])
}

// JobOf returns the message or the timer that a run is.
func JobOf(run *state.Run) Job {
	job := Job{Home: run.Home, ID: []byte(run.TxnID), At: run.At}
	if run.Scheduled {
		job.At = Nowhere
	}
	return job
}

// KeepRun stores the run of a job that has ended, so that its journal can be read for as long as its outcome. The
// Writer is that of all groups.
func (w Writer) KeepRun(run *state.Run) {
	var e codec.Encoder
	e.ID(run.ID)
	run.EncodeFields(&e)
	w.Add(Entry{Kind: Journaled, Job: JobOf(run), Value: e.Buf})
	// The partition stays for the retention after its last chunk, which may be old.
	p := w.engine.State.Partitions.Peek(run.Journal.Last.Partition)
	if p != nil && p.LastPush+JournalSlack < w.rec.Timestamp {
		w.AddChunk(&state.Run{}, &state.Journal{}, p.Name, nil)
	}
}

// JournalSlack is by how much the end of a run may follow the last chunk of its partition.
const JournalSlack = state.Minute

// KeptRun returns what KeepRun has stored for a job since a time, unless that is erased.
func (r *Reader) KeptRun(q *state.Queue, job Job, since int64) (run state.Run, found bool) {
	x := r.Find(AllGroups(q), Journaled, job, since)
	if len(x.Value) == 0 {
		return run, false
	}
	d := codec.Decoder{Buf: x.Value}
	run.RunKey = state.RunKey{Tenant: q.Tenant, Queue: q.Name, ID: d.ID()}
	run.DecodeFields(&d)
	r.Err = cmp.Or(r.Err, d.Err)
	return run, d.Err == nil
}

// Resume adds the events that move a run from its timer to the message which the record has pushed. If other groups
// read the queue, the message is reserved until Release.
func (w Writer) Resume(run state.Run, at state.Address) {
	s, before := w.engine.State, Job{At: run.At}
	run.Scheduled, run.At, run.WakeEvents, run.WakeEnded = false, at, 0, 0
	w.rec.Add(&state.RunSet{Run: run})
	owner := s.OwnerOf(&run)
	if owner == nil {
		return
	}
	if len(owner.Queue.Groups) > 1 {
		only := state.Reservation{First: at.Offset, Last: at.Offset, Group: owner.Name}
		w.rec.Add(&state.Reserved{Partition: at.Partition, Reservation: only})
	}
	if Partition(s, owner, Logged) != nil || Partition(s, owner, Failed) != nil { // only a history needs the link
		w.Add(Entry{Kind: Resumed, Job: Job{At: at}, First: before})
	}
}

// BeforeSuspensions returns the earlier messages of a job that has woken, the oldest first, as far as a history shows
// them.
func (r *Reader) BeforeSuspensions(q *state.Queue, job Job) (all []Job) {
	for len(all) < MaxAttempts {
		link := r.Find(AllGroups(q), Resumed, job, 0)
		if link.Kind == 0 {
			break
		}
		job = link.First
		all = append([]Job{job}, all...)
	}
	return all
}
