package restore

import (
	"time"

	"queend"
	"queend/internal/inspect"
	"queend/internal/state"
)

// tracer collects a Loss from records.
type tracer struct {
	*Mistake
	restored *state.State
	queue    *state.Queue // nil if it had only timers
	loss     Loss

	partitions map[queend.PartitionID]*tracedPartition
	audited    bool  // the audit entry has been seen, so later removals belong to other changes
	leasesEnd  int64 // no lease of a purged message lasts longer
	now        int64 // the timestamp of the last record

	currentQueue queend.QueueID // the one with that name, which is another after a deletion
	copies       map[queend.PartitionID]*copiesIn
}

// tracedPartition is a partition of the queue with the leases that it has by now.
type tracedPartition struct {
	*LostPartition
	leases map[queend.GroupID]lease
}

// lease is the lease of an ordered cursor.
type lease struct {
	id    queend.ID
	start queend.Offset // of the partition when the lease began
	next  queend.Offset // the first message that is not completed
	until int64
}

// purpose is what a record does, on which the meaning of its other events depends.
type purpose struct{ removes, pushes, acks, audits bool }

func newTracer(req *Mistake, restored *state.State) *tracer {
	t := &tracer{
		Mistake: req, restored: restored, queue: restored.Queue(req.Tenant, req.Queue),
		loss: Loss{
			Partitions: map[string]*LostPartition{}, Timers: map[string]bool{}, Removed: map[Lineage]int{},
		},
		partitions: map[queend.PartitionID]*tracedPartition{}, copies: map[queend.PartitionID]*copiesIn{},
	}
	if t.queue != nil {
		t.currentQueue = t.queue.ID
	}
	return t
}

// record examines the next record, and reports whether later ones matter.
func (t *tracer) record(lsn queend.LSN, raw []byte) (more bool, err error) {
	var rec purpose
	timestamp, err := state.DecodeRecord(raw, func(ev state.Event) {
		switch v := ev.(type) {
		case *state.LogStart:
			rec.removes = rec.removes || t.partition(v.Partition) != nil
		case *state.Counted:
			rec.pushes, rec.acks = v.PushMessages > 0, v.AckMessages > 0
		case *state.Pushed:
			rec.audits = rec.audits || inspect.AppendsAudit(v, t.Entry, t.RequestID)
		}
	})
	if err == nil && lsn > t.LSN {
		_, err = state.DecodeRecord(raw, func(ev state.Event) { t.event(ev, rec) })
	}
	t.audited, t.now = t.audited || rec.audits, timestamp
	return !t.audited || t.Resumes || timestamp < t.leasesEnd, err
}

// openLeaseEnd returns when the last lease that still has a purged message expires, or zero if there is none.
func (t *tracer) openLeaseEnd() time.Time {
	end := t.now
	for _, p := range t.partitions {
		for _, held := range p.leases {
			if !held.id.IsZero() && max(held.start, held.next) < p.Start {
				end = max(end, held.until)
			}
		}
	}
	if end == t.now {
		return time.Time{}
	}
	return time.UnixMicro(t.restored.Clock.Wall(end))
}

func (t *tracer) event(ev state.Event, rec purpose) {
	if t.Resumes {
		t.followCopies(ev)
	}
	switch v := ev.(type) {
	case *state.TimerGone:
		if v.Tenant == t.Tenant && v.Space == t.Queue && !rec.pushes && !t.audited { // one that fires pushes
			t.loss.Timers[v.Name] = true
		}
	case *state.LogStart:
		if p := t.partition(v.Partition); p != nil && v.Start > p.Start && !t.audited {
			p.Start, p.Purged = v.Start, true
			for _, held := range p.leases {
				t.leasesEnd = max(t.leasesEnd, held.until)
			}
		}
	case *state.QueueGone:
		if t.queue != nil && v.ID == t.queue.ID {
			clear(t.partitions) // with their leases
		}
	case *state.CursorSet:
		if p := t.partition(v.Partition); p != nil {
			t.cursor(p, &v.Cursor, rec)
		}
	case *state.JobsSet:
		p := t.partition(v.Partition)
		for i := 0; i < len(v.Spans) && p != nil && !rec.removes; i++ {
			if span := &v.Spans[i]; span.Done {
				t.complete(p, v.Group, max(span.First, p.Start), span.Last)
			}
		}
	}
}

// cursor notes what a new cursor has completed. A cursor also passes messages because they were removed, so those
// count only if the lease that had them is still held, or an ack has ended it.
func (t *tracer) cursor(p *tracedPartition, cur *state.Cursor, rec purpose) {
	held, f := p.leases[cur.Group], cur.InflightOrZero()
	from := p.Start
	endedByAck := rec.acks && f.Lease.IsZero()
	byHolder := held.id == f.Lease || held.id == cur.Settled || endedByAck
	if byHolder && !held.id.IsZero() {
		from = held.start
	}
	if !rec.removes {
		t.complete(p, cur.Group, from, cur.Committed)
		for _, done := range cur.Marks().DoneFrom(from) {
			t.complete(p, cur.Group, max(done.First, from), done.Last)
		}
	}
	if held.id != f.Lease {
		held = lease{id: f.Lease, start: p.Start}
	}
	held.next, held.until = cur.Committed+1, f.LeaseUntil
	p.leases[cur.Group] = held
	if held.start < p.Start {
		t.leasesEnd = max(t.leasesEnd, held.until)
	}
}

// complete notes that a group is done with the messages from first to last.
func (t *tracer) complete(p *tracedPartition, id queend.GroupID, first, last queend.Offset) {
	if t.audited {
		last = min(last, p.Start-1) // the rest is still in the queue
	}
	if g := t.restored.Groups[id]; g != nil && first <= last {
		known := state.Marks{Done: p.Completed[g.Name]}
		p.Completed[g.Name] = known.WithDoneRanges([]state.DoneRange{{First: first, Last: last}}).Done
	}
}

// partition returns nil for a partition that the restored queue lacks.
func (t *tracer) partition(id queend.PartitionID) *tracedPartition {
	if known := t.partitions[id]; known != nil || t.queue == nil {
		return known
	}
	p := t.restored.Partitions.Peek(id)
	if p == nil || p.Queue != t.queue {
		return nil
	}
	traced := &tracedPartition{
		LostPartition: &LostPartition{Start: p.Start, Completed: map[string][]state.DoneRange{}},
		leases:        map[queend.GroupID]lease{},
	}
	for cur := range p.Cursors.All() {
		if cur.HasLease() {
			traced.leases[cur.Group] = lease{cur.Inflight.Lease, p.Start, cur.Committed + 1, cur.Inflight.LeaseUntil}
		}
	}
	t.partitions[id], t.loss.Partitions[p.Name] = traced, traced.LostPartition
	return traced
}
