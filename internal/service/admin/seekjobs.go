package admin

import (
	"queend"
	"queend/internal/core/delivery"
	"queend/internal/core/state"
)

// jobRepeat is the jobs in [from, end), which a seek with OnlyBack makes new again. Moving the cursor there would skip
// the open jobs before them (P9).
type jobRepeat struct {
	group     *state.Group
	partition *state.Partition
	from, end queend.Offset
}

// finishedJobs counts the jobs that are done from an offset on, which is not before the position.
func finishedJobs(g *state.Group, p *state.Partition, pos delivery.Position, from queend.Offset) int64 {
	if pos.Cursor.Jobs() == nil {
		return 0
	}
	return p.CountFor(g.Name, from, p.End) - pos.Count(g, p, from, p.End)
}

// repeatSome commits the next step of a repeat. Workers may have moved the cursor since the last.
func (s *seeker) repeatSome(r *jobRepeat) {
	g, p, from := r.group, r.partition, r.from
	cur := p.Cursors.Find(g.ID)
	r.from = cur.Jobs().StepEnd(from, r.end)
	if cur == nil || p.Ordinal < 0 || s.svc.State.Groups[g.ID] != g {
		return
	}
	rec := s.svc.Begin()
	if from <= cur.Committed+1 {
		rec.Add(&state.CursorSet{Partition: p.ID, Cursor: cur.SetTo(g.ID, from)})
		r.from = r.end
	} else if t := cur.Jobs(); t != nil {
		edit := state.EditJobs(p, g, cur)
		for first, end := range p.RangesFor(g.Name, from, min(r.from, t.Next)) {
			edit.Put(state.JobSpan{First: first, Last: end - 1})
		}
		edit.AddTo(rec)
	}
	s.lsn = s.svc.Commit(rec)
}
