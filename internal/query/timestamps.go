package query

import (
	"queend"
	"queend/internal/state"
)

// latestTimestamp is when a retained message was pushed, or somewhat later: a
// message in a segment counts as if it were the last of its run.
func latestTimestamp(p *state.Partition, off queend.Offset) int64 {
	if off >= p.Flushed {
		at, _ := p.TimeInTail(off)
		return at
	}
	if i := p.Runs().At(off); i < len(p.Runs()) {
		return p.Runs()[i].LastTime
	}
	return p.LastPush
}

// runStartBound is a bound from below on the stamp of a message in a segment.
func runStartBound(p *state.Partition, off queend.Offset) int64 {
	i := p.Runs().At(off)
	if i > 0 && i <= len(p.Runs()) {
		return p.Runs()[i-1].LastTime
	}
	return p.Created
}

// earliestTimestamp bounds the stamp of a retained message from below, from memory.
func earliestTimestamp(p *state.Partition, off queend.Offset) int64 {
	switch {
	case off == p.End-1:
		return p.LastPush
	case off >= p.Flushed:
		at, _ := p.TimeInTail(off)
		return at
	}
	return runStartBound(p, off)
}
