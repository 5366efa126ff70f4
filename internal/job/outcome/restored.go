package outcome

import (
	"queend"
	"queend/internal/state"
)

// Undoing a purge appends copies of messages whose entries and dead letters are still there. A range of the kind
// Restored leads from the copies to those originals, so that each job is recorded, listed and counted once.

// AddRestored notes that the messages in [from, end) are copies of those of their partition from original on.
func (w Writer) AddRestored(p queend.PartitionID, from, end, original queend.Offset) {
	if w.version() == format7Entry {
		x := rangeEntry(Restored, p, from, end)
		x.First.At = state.Address{Partition: p, Offset: original}
		w.addRange(&x)
	}
}

// HasRestored reports whether a queue has such copies.
func HasRestored(s *state.State, q *state.Queue) bool {
	p := Partition(s, AllGroups(q), Restored)
	return p != nil && !p.Empty()
}

// maxRestores bounds how often a job is followed back through a restore.
const maxRestores = 16

// Originals returns the purged messages of which one is a copy, the newest first.
func (r *Reader) Originals(q *state.Queue, job Job) (all []Job) {
	p := r.State.Partitions.Peek(job.At.Partition)
	for p != nil && len(all) < maxRestores && HasRestored(r.State, q) {
		x := r.rangeOf(AllGroups(q), contents[Restored], job.At, levelOf(max(p.End, 1)))
		if x.Kind == 0 {
			break
		}
		job.At.Offset += x.First.At.Offset - x.At.Offset
		all = append(all, job)
	}
	return all
}
