package job

import (
	"queend"
	"queend/internal/queue/where"
	"queend/internal/state"
	"queend/segment"
)

// inferFormat6 returns the state of a message from before all ends were recorded, if it has no record. It has then
// completed, unless that record could be missing. reopened means that a seek has gone back over it.
func (r *reader) inferFormat6(g *state.Group, p *state.Partition, s subject, reopened bool) State {
	off := s.At.Offset
	switch {
	case !retains(p, off), !r.HasFullHistory(g, s.pushed):
		return Done
	case g.Created < s.pushed && s.pushed < g.SeedFor(p) && r.HadGap(g): // a seek may have anticipated the start
		return Done
	case s.pushed < g.SeedFor(p) && !reopened, !r.isFor(g, p, off):
		return Skipped
	case g.Conflation: // a later message may have stood for it
		return Done
	}
	return Completed
}

// filterQuestion asks whether a message matches a filter, which must not be examined under the lock.
type filterQuestion struct {
	filter    *where.Filter
	partition string
	at        state.Address
}

// isFor reports whether a message passes the filter of a group, or is reserved for it (G5).
func (r *reader) isFor(g *state.Group, p *state.Partition, off queend.Offset) bool {
	if g.Filter == nil || len(p.Reservations().Within(off, off+1)) > 0 {
		return true
	}
	question := filterQuestion{g.Filter, p.Name, state.Address{Partition: p.ID, Offset: off}}
	matches, known := r.matches[question]
	if known {
		return matches
	}
	if m, found := r.message(p, off); found {
		if r.unmatched == nil {
			r.unmatched = map[filterQuestion]segment.Message{}
		}
		r.unmatched[question], r.Ready = m, false
	}
	return true
}
