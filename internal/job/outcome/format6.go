package outcome

import "queend/internal/state"

// Format 6 has no record of a job that simply completed, and keys every entry by the id of its job. It has marks where
// another end may lack its entry too.
const (
	positionContent = "positions" // the group has set a position, and may have done so again for positionPeriod
	positionPeriod  = state.Hour
)

// IsFromFormat6 reports whether a message that was pushed at a time may have ended without a record.
func (r *Reader) IsFromFormat6(pushed int64) bool {
	return r.State.EndsSince == 0 || pushed < r.State.EndsSince
}

// HasFullHistory reports whether a group would still have an entry for such a message, if it had not simply completed.
func (r *Reader) HasFullHistory(g *state.Group, pushed int64) bool {
	if since := r.State.OutcomesSince; since == 0 || pushed < since {
		return false
	}
	positioned := r.lastMark(g, positionContent)
	nearPosition := positioned != 0 && pushed <= positioned+positionPeriod
	if nearPosition || pushed <= r.LastChange(g) || r.HasLeapt(g) {
		return false
	}
	return r.keepsSince(g, pushed, endings[1:]) // a job whose result is gone has still completed
}

// HadGap reports whether a group has a mark of any kind.
func (r *Reader) HadGap(g *state.Group) bool {
	return max(r.LastChange(g), r.lastMark(g, positionContent)) != 0
}

// NewestByID returns the last entry that ends a job and has its id as the key, whichever message that was. Besides
// those of format 6, that is a link.
func (r *Reader) NewestByID(g *state.Group, home string, id []byte) (newest Entry) {
	if r.State.OutcomeQueueOf(g.Queue) == nil {
		return newest
	}
	for _, owner := range [...]*state.Group{g, AllGroups(g.Queue)} {
		for _, kind := range endings {
			isOwn := func(x *Entry) bool { return x.Group == owner.ID && x.isKeyedByID(x.version) }
			newest = later(newest, r.last(Partition(r.State, owner, kind), idKey(home, id), 0, isOwn))
		}
	}
	return newest
}
