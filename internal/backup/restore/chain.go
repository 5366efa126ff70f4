package restore

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"queend"
	"queend/internal/backup/timeline"
)

// Each timeline names the one that it has left, so they form a tree. A timeline has ended if another one succeeds it,
// and it has no record beyond that point. If exactly one has not ended, that is the history of the broker (OS35).

// The errors of Choose that a caller can explain.
var (
	ErrNoBackup = errors.New("there is no backup at this URL; " +
		"it must be the broker's QUEEN_OBJECT_URL, with its prefix and without a timeline")
	ErrAmbiguous = errors.New("several timelines have records, and none of them is known to continue all the others")
	errNoBase    = errors.New("nothing can be restored yet, because the first base is not complete")
)

// Choose returns the timeline with an id or, if that is zero, the end of the chain of those that began before a
// moment. At a fork it cannot prefer the branch that went on for longer, which may be that of a test.
func Choose(all []History, id queend.ID, to time.Time) (*History, error) {
	var named []*History
	for i := range all {
		if id.IsZero() || all[i].Timeline == id {
			named = append(named, &all[i])
		}
	}
	switch {
	case len(all) == 0:
		return nil, ErrNoBackup
	case len(named) == 0:
		return nil, fmt.Errorf("there is no timeline %s", id)
	case id.IsZero():
		if ends := openEnds(named, to); len(ends) > 1 {
			return nil, errFork(ends)
		} else if len(ends) == 1 {
			named = ends
		}
	}
	if h := named[0]; len(named) == 1 && len(h.routes(to))+len(h.Damage) > 0 {
		return h, nil
	}
	for _, h := range named {
		if h.parent != nil && h.parent.unlisted { // it may have the base
			return nil, h.parent.unreadable()
		}
		if len(h.Periods) > 0 {
			return nil, fmt.Errorf("the backup does not reach back to %s: it begins at %s",
				Format(to), Format(h.Periods[0].From))
		}
	}
	return nil, errNoBase
}

// errFork names the branches. If the newest cannot be read, that is the more likely cause.
func errFork(ends []*History) error {
	if err := ends[len(ends)-1].unreadable(); err != nil {
		return err
	}
	ids := make([]queend.ID, len(ends))
	for i, h := range ends {
		ids[i] = h.Timeline
	}
	return fmt.Errorf("%w: %s", ErrAmbiguous, ids)
}

// openEnds returns the timelines that had begun by a moment, and that none of those succeeds.
func openEnds(all []*History, to time.Time) []*History {
	begun := slices.DeleteFunc(slices.Clone(all), func(h *History) bool { return !h.mayHave(to) })
	return slices.DeleteFunc(slices.Clone(begun), func(h *History) bool {
		return slices.ContainsFunc(begun, func(later *History) bool { return later.succeeds(h) })
	})
}

// mayHave reports whether a broker may have had a moment in this timeline, even if that cannot be restored.
func (h *History) mayHave(to time.Time) bool {
	if h.Unused {
		return false
	}
	return to.IsZero() || !h.Owner.Began.After(to) || len(h.basesFor(to, 0)) > 0
}

// succeeds reports whether h has all records of an earlier timeline, or was told to go on without the others.
func (h *History) succeeds(earlier *History) bool {
	o := &h.Owner.Origin
	if earlier == h || earlier.unlisted {
		return false
	}
	if lastKey, named := o.Replaces[earlier.Timeline.String()]; named && earlier.lastKey() <= lastKey {
		return true
	}
	// The time tells the records apart if the child has others under the same numbers, as after a repair.
	end := &earlier.end
	return o.Parent == earlier.Timeline && end.Last != 0 && end.Last <= o.LSN && end.LastTime <= o.Time
}

// predecessors returns the timelines that h succeeds, directly or through others.
func (h *History) predecessors() []*History {
	found := []*History{h}
	for i := 0; i < len(found); i++ {
		for _, other := range h.all {
			if found[i].succeeds(other) && !slices.Contains(found, other) {
				found = append(found, other)
			}
		}
	}
	return found[1:]
}

// link connects each timeline to the parent whose log it goes on from, if the beginning of its own is still there.
func link(histories []History) {
	all := make([]*History, len(histories))
	for i := range histories {
		all[i] = &histories[i]
	}
	for _, h := range all {
		h.all = all
		o := &h.Owner.Origin
		if !o.Restored || len(h.logs) == 0 || h.logs[0].Key != timeline.FirstKey {
			continue
		}
		// The LSNs rise along a chain, so it has no cycle.
		i := slices.IndexFunc(all, func(p *History) bool { return p.Timeline == o.Parent })
		if i >= 0 && all[i].Owner.Origin.LSN < o.LSN {
			h.parent = all[i]
		}
	}
}

// route is a base, and the log that may lead from it to a moment.
type route struct {
	base timeline.Base
	leg  leg
}

// leg is the part of a route that lies in one timeline.
type leg struct {
	*History
	since    queend.LSN // of its period
	firstKey queend.LSN
	through  queend.LSN // the record at which next leaves this timeline; 0 in the last leg
	next     *leg
}

// endsAt reports whether the next leg goes on after a record.
func (l *leg) endsAt(lsn queend.LSN) bool { return l.next != nil && lsn == l.through }

// routes returns the ways to a moment, the shortest first. All of them end in the same period.
func (h *History) routes(to time.Time) (routes []route) {
	for at := (leg{History: h}); at.History != nil; {
		bases := at.basesFor(to, at.through)
		for _, b := range bases {
			at.since, at.firstKey = b.Since, b.Log
			routes = append(routes, route{b, at})
		}
		left := at.Owner.Origin.LSN
		if len(bases) > 0 && bases[0].Since != left+1 { // there is a gap before these
			break
		}
		child := at
		child.since, child.firstKey = left+1, timeline.FirstKey
		at = leg{History: child.parent, through: left, next: &child}
	}
	return routes
}

// last returns the leg with which a route ends.
func (r *route) last() *leg {
	l := &r.leg
	for l.next != nil {
		l = l.next
	}
	return l
}

// basesFor returns the timeline's own bases from which the log may lead to a moment, the newest first. Unless through
// is 0, none is later than that record.
func (h *History) basesFor(to time.Time, through queend.LSN) (bases []timeline.Base) {
	for _, b := range slices.Backward(h.bases) {
		switch {
		case !to.IsZero() && b.Time > to.UnixMicro():
		case through != 0 && b.LSN > through:
		case len(bases) == 0 || b.Since == bases[0].Since:
			bases = append(bases, b)
		}
	}
	return bases
}

// origin returns that of the timeline which will go on from a restored state.
func (r *restorer) origin(res *Result) timeline.Origin {
	o := timeline.Origin{Parent: r.source.Timeline, LSN: res.LSN, Time: res.Time.UnixMicro(), Restored: true}
	replaced := r.source.predecessors()
	if r.TakeOver {
		replaced = r.source.all
	} else if res.AtEnd {
		replaced = append(replaced, r.source)
	}
	for _, h := range replaced {
		if !h.Unused {
			o.Replace(h.Timeline, h.lastKey())
		}
	}
	return o
}
