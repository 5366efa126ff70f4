package query

import (
	"queend"
	"queend/internal/state"
)

// latestTimestamp bounds a retained message's timestamp from above, without a read.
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

// runStartBound bounds a flushed message's timestamp from below.
func runStartBound(p *state.Partition, off queend.Offset) int64 {
	i := p.Runs().At(off)
	if i > 0 && i <= len(p.Runs()) {
		return p.Runs()[i-1].LastTime
	}
	return p.Created
}

// earliestTimestamp bounds a retained message's timestamp from below, without a read.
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
