package broker

import "queend"

// latestTimestamp is when a retained message was pushed, or somewhat later: a
// message in a segment counts as if it were the last of its run.
func latestTimestamp(p *partition, off queend.Offset) int64 {
	if off >= p.flushed {
		at, _ := p.timeInTail(off)
		return at
	}
	if i := p.runs().At(off); i < len(p.runs()) {
		return p.runs()[i].LastTime
	}
	return p.lastPush
}

// runStartBound is a bound from below on the stamp of a message in a segment.
func runStartBound(p *partition, off queend.Offset) int64 {
	i := p.runs().At(off)
	if i > 0 && i <= len(p.runs()) {
		return p.runs()[i-1].LastTime
	}
	return p.created
}

// earliestTimestamp bounds the stamp of a retained message from below, from memory.
func earliestTimestamp(p *partition, off queend.Offset) int64 {
	switch {
	case off == p.end-1:
		return p.lastPush
	case off >= p.flushed:
		at, _ := p.timeInTail(off)
		return at
	}
	return runStartBound(p, off)
}
