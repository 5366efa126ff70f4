package outcome

import "queend/internal/state"

// A mark is an entry of which only the time matters. Each content has the marks for one kind of change.
const (
	changeContent = "doubts" // the filter or the start time of a group has changed
	leapContent   = "leaps"  // it has set a position beyond the end of a partition
	raiseContent  = "raises" // resultRetentionSeconds has risen
)

// MarkChange notes that the messages pushed until now may have met another filter or start time of the group.
func (w Writer) MarkChange() { w.mark(changeContent) }

// MarkLeap notes that the group passes messages which are yet to be pushed.
func (w Writer) MarkLeap() {
	if p := outcomePartitionOf(w.engine.State, w.group, leapContent); p == nil || p.LastPush < w.group.Created {
		w.mark(leapContent)
	}
}

func (w Writer) mark(content string) {
	w.push(content, []Entry{{Kind: Unknown}}, func(*Entry) []byte { return addressKey(state.Address{}) })
}

// LastChange returns the time of a group's last MarkChange, or 0.
func (r *Reader) LastChange(g *state.Group) int64 { return r.lastMark(g, changeContent) }

// HasLeapt reports whether a group has a MarkLeap.
func (r *Reader) HasLeapt(g *state.Group) bool {
	return r.lastMark(g, leapContent) >= max(g.Created, 1)
}

func (r *Reader) lastMark(g *state.Group, content string) int64 {
	if outcomePartition := outcomePartitionOf(r.State, g, content); outcomePartition != nil {
		return outcomePartition.LastPush
	}
	return 0
}
