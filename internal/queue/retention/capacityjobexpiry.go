package retention

import (
	"maps"
	"slices"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// jobExpiries says when to read the open jobs of a share again. Any number of finished jobs may lie between them, so
// unlike lifetimes it keeps only one time for each block of readMessages offsets.
type jobExpiries struct {
	end    queend.Offset           // the jobs before it have been read
	blocks map[queend.Offset]int64 // the next expiry in each block that has one, by the block's first offset
	next   int64                   // at most the earliest of those
}

func (x *jobExpiries) annotation(off queend.Offset, expiry int64) {
	block := off - off%readMessages
	if known, has := x.blocks[block]; has {
		expiry = min(expiry, known)
	}
	if expiry < state.Never {
		x.blocks[block], x.next = expiry, min(x.next, expiry)
	}
}

func (s *share) jobsMayExpire(now int64) bool {
	if s.Open == 0 || now < s.readAfter || !s.partition.ExpiresFrom(s.First) {
		return false
	}
	return s.expiries == nil || s.expiries.end < s.Untouched || s.expiries.next <= now
}

// offsets is the range [from, end).
type offsets struct{ from, end queend.Offset }

// takeDue returns the ranges whose open jobs must be read now, and forgets what it knew of them.
func (s *share) takeDue(now int64) (due []offsets) {
	if s.expiries == nil {
		s.expiries = &jobExpiries{blocks: map[queend.Offset]int64{}}
	}
	x := s.expiries
	x.next = state.Never
	for _, block := range slices.Sorted(maps.Keys(x.blocks)) {
		if x.blocks[block] > now && block+readMessages > s.First {
			x.next = min(x.next, x.blocks[block])
			continue
		}
		due = append(due, offsets{block, min(block+readMessages, x.end)})
		delete(x.blocks, block)
	}
	due = append(due, offsets{x.end, s.Untouched})
	x.end = s.Untouched
	return due
}

// expireJobs finishes the open jobs of a partition that have expired, without waiting for their retry delays.
func (svc *Capacity) expireJobs(id queend.PartitionID) (err error) {
	var due []offsets
	svc.withShare(id, func(_ *backlog, s *share) {
		if s.jobsMayExpire(svc.engine.Now()) && !svc.frozen() {
			due = s.takeDue(svc.engine.Now())
		}
	})
	for _, r := range due {
		for r.from < r.end && err == nil && !svc.engine.Tasks.Stopping() {
			r.from, err = svc.expireSome(id, r)
		}
	}
	return err
}

// expireSome is expireJobs for one read at the first open job of a range. It returns where to go on.
func (svc *Capacity) expireSome(id queend.PartitionID, r offsets) (next queend.Offset, err error) {
	var view *store.View
	svc.withShare(id, func(_ *backlog, s *share) {
		if first, _ := delivery.OpenJobsOf(s.partition, nil).Next(max(r.from, s.First), r.end); first < r.end {
			view = svc.store.View(s.partition, first, min(int64(r.end-first), readMessages))
		}
	})
	if view == nil {
		return r.end, nil
	}
	defer view.Release()
	messages, err := view.Read(readBytes)
	next = r.end
	svc.withShare(id, func(_ *backlog, s *share) {
		if err != nil || len(messages) == 0 || s.expiries == nil || svc.frozen() {
			s.expiries = nil // so that everything is read again
			return
		}
		rec := svc.engine.Begin()
		for _, g := range groupsOf(s.partition) {
			svc.finishExpired(rec, s, g, messages)
		}
		svc.engine.Commit(rec)
		next = messages[len(messages)-1].Offset + 1
	})
	return next, err
}

// finishExpired finishes a group's expired jobs among some messages, and notes when the others expire. A running job
// is left to its worker.
func (svc *Capacity) finishExpired(rec *state.Record, s *share, g *state.Group, messages []segment.Message) {
	p := s.partition
	pos, _ := delivery.PositionOf(nil, g, p)
	step := outcome.Step{
		Group: g, Partition: p, Before: pos.CursorFor(g), Jobs: pos.EditJobs(g, p), Kind: outcome.Expired,
	}
	files := p.Queue.Options.FileExpired
	for i := range messages {
		m := &messages[i]
		switch job := pos.Cursor.Jobs().At(m.Offset); {
		case job == nil || m.Offset < p.Start:
		case state.Expiry(m) > rec.Timestamp || job.Leased(rec.Timestamp):
			s.expiries.annotation(m.Offset, state.Expiry(m))
		case svc.state.IsCancelled(p, g, m.Offset):
			step.Jobs.Finish(m.Offset, m.Offset+1)
		// Only a claim knows whether it is the group's.
		case p.Queue.Options.ReportsExpiry() && job.Deliveries == 0 && g.Filter != nil:
		default:
			end := outcome.Ended(outcome.Expired, p, m.Offset, m.TxnID, &job.JobState)
			if files && !m.Gone {
				end = svc.FileExpired(rec, g, p, m, &job.JobState)
			}
			step.Own = append(step.Own, end)
			step.Jobs.Finish(m.Offset, m.Offset+1)
			delivery.Of(g).Expired++
		}
	}
	outcome.Finish(svc.engine, rec, &step)
}
