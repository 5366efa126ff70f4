package admin

import (
	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// jobRepeat is the jobs in [from, end), which a seek with OnlyBack makes new again. Moving the cursor there would skip
// the open jobs before them (P9).
type jobRepeat struct {
	group     *state.Group
	partition *state.Partition
	from, end queend.Offset
}

// jobSeek is a seek to a target among open jobs. There may be a million, so they are counted without the lock.
type jobSeek struct {
	jobRepeat
	open     *state.Jobs   // a copy from before the seek
	position queend.Offset // of the group before the seek
	total    int64         // the jobs in [from, end), open or done
}

// noteJobs leaves a partition to finishJobs if the target is among its open jobs, and reports whether it is.
func (s *seeker) noteJobs(g *state.Group, p *state.Partition, pos delivery.Position, target queend.Offset) bool {
	end := pos.Untouched()
	if target < pos.Next || target >= end {
		return false
	}
	total := p.CountFor(g.Name, target, end)
	s.jobs = append(s.jobs, jobSeek{jobRepeat{g, p, target, end}, pos.Cursor.Jobs().Copy(), pos.Next, total})
	return true
}

// finishJobs counts the jobs of one partition and, with OnlyBack, repeats them. The caller does not hold the lock.
func (s *seeker) finishJobs(j *jobSeek) {
	done := j.total - j.open.Count(j.from, j.end)
	s.result.Repeated += done
	if !s.req.OnlyBack {
		s.result.Skipped += j.open.Count(j.position, j.from)
	} else if done > 0 && !s.req.DryRun {
		for j.from < j.end {
			s.svc.engine.Locked(func() { s.repeatSome(&j.jobRepeat) })
		}
	}
}

// repeatSome commits the next step of a repeat. Workers may have moved the cursor since the last.
func (s *seeker) repeatSome(r *jobRepeat) {
	g, p, from := r.group, r.partition, r.from
	cur := p.Cursors.Find(g.ID)
	r.from = cur.Jobs().StepEnd(from, r.end)
	if cur == nil || !p.Listed || s.svc.state.Groups[g.ID] != g {
		return
	}
	rec := s.svc.engine.Begin()
	if from <= cur.Committed+1 {
		rec.Add(&state.CursorSet{Partition: p.ID, Cursor: cur.SetTo(g.ID, from)})
		r.from = r.end
	} else if from < cur.Untouched() {
		edit := state.EditJobs(p, g, cur)
		for first, end := range p.RangesFor(g.Name, from, min(r.from, cur.Untouched())) {
			edit.Put(state.JobSpan{First: first, Last: end - 1})
		}
		edit.AddTo(rec)
	}
	s.lsn = s.svc.engine.Commit(rec)
}
