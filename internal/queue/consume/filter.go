package consume

import (
	"slices"
	"sort"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/queue/where"
	"queend/internal/state"
	"queend/segment"
)

// A claim of a filtered group examines messages outside the lock, as part of its read. The cursor moves past those
// before the first match, and the others that do not match are marked as done. Acks, retries and lags then need not
// know of the filter (G6 to G8).

const (
	// What one claim examines of a partition.
	maxFiltered      = 10_000
	maxFilteredBytes = 16 << 20
	// filterStep is the most messages that it holds at once without knowing that they match.
	filterStep = 1000
	// maxGaps ends a batch, because each gap is a range in the cursor. The other half is left for acks out of order.
	maxGaps = state.MaxDoneRanges / 2
	// filterPatience is how long a pop that does not wait looks for a match.
	filterPatience = 5 * state.Second
	// filterGrace is how long every pop does, even if it has been woken at its timeout.
	filterGrace = 20 * state.Millisecond
)

// filtering is the examination of a candidate's messages. Those that match become reading.loaded.
type filtering struct {
	filter           *where.Filter
	queue, partition string
	marks            *state.Marks       // of the cursor; done messages are not examined
	own              state.Reservations // the replays to this group alone, which it gets whether or not they match (G5)
	end              queend.Offset      // every message before it has been examined
	passedBytes      int64              // of the payloads that did not match
	gaps             int                // the ranges of marks that the cursor would have
}

// gatherMatching is gather for a filtered group.
func (oc *orderedClaim) gatherMatching(c *candidate, want int) action {
	part, from := c.partition, c.from
	if !c.read.covers(c, want) || c.read.filtering == nil || c.read.filtering.filter != c.group.Filter {
		until := part.Reservations().Until(c.group.Name, from, min(from+maxFiltered, part.End))
		c.read.start(c, want, oc.svc.store.View(part, from, int64(until-from)))
		c.read.filtering = &filtering{
			filter: c.group.Filter, queue: part.Queue.Name, partition: part.Name, marks: c.pos.Cursor.Marks(),
			own: slices.Clone(part.Reservations().Within(from, until)), end: from,
		}
		return actionLoad
	}
	c.msgs = c.read.first(want)
	if len(c.msgs) > 0 && c.msgs[0].Offset == from && c.atLimit() {
		return actionDeadLetter
	}
	return actionDeliver
}

// nextMatch returns the first offset at or after off that matches or has not been examined.
func (r *reading) nextMatch(off queend.Offset) queend.Offset {
	if r.filtering == nil {
		return off
	}
	i := sort.Search(len(r.loaded), func(i int) bool { return r.loaded[i].Offset >= off })
	if i < len(r.loaded) {
		return r.loaded[i].Offset
	}
	return r.filtering.end
}

// readMatching examines a candidate's view up to the first match that it does not want. Its steps grow, so that a filter
// that most messages match reads little more than the batch. The caller does not hold the lock.
func (rd *popReader) readMatching(c *candidate, maxBytes int64) (matches []segment.Message, err error) {
	f := c.read.filtering
	f.gaps = len(f.marks.DoneFrom(c.read.from))
	matches, maxBytes = []segment.Message{}, min(maxBytes, maxFilteredBytes)
	var read []segment.Message
	for step := min(c.read.want+1, filterStep); ; step = min(4*step, filterStep) {
		read, err = c.read.view.ReadUpTo(read, int64(step), maxBytes)
		if err != nil {
			if f.end > c.read.from && isUnreadable(err) {
				err = nil // the next claim gets the error
			}
			return matches, err
		}
		maxBytes -= payloadBytes(read)
		before, full := len(matches), false
		matches, full = rd.appendMatching(c, matches, read)
		rd.pop.memory.keepOnly(matches[before:], read)
		spent := maxBytes <= 0 || c.read.view.OtherBudget <= 0
		if full || spent || len(read) < step || !rd.pop.memory.mayReadFurther() {
			return matches, nil
		}
	}
}

// appendMatching examines the messages of one step, and reports whether the batch has ended among them.
func (rd *popReader) appendMatching(c *candidate, matches, read []segment.Message) (_ []segment.Message, full bool) {
	f := c.read.filtering
	for i := range read {
		m := &read[i]
		done := f.marks.IsDone(m.Offset)
		if !done && (len(f.own.Within(m.Offset, m.Offset+1)) > 0 ||
			rd.svc.engine.Matches(f.filter, f.queue, f.partition, m)) {
			if len(matches) == c.read.want {
				return matches, true
			}
			matches, f.end = append(matches, *m), m.Offset+1
			continue
		}
		if n := len(matches); !done && n > 0 && matches[n-1].Offset == m.Offset-1 {
			f.gaps++
			if f.gaps > maxGaps {
				return matches, true
			}
		}
		f.end, f.passedBytes = m.Offset+1, f.passedBytes+int64(len(m.Payload))
	}
	return matches, false
}

// countUnmatched counts the pending messages before end as filtered out, except for a number that have matched.
func (c *candidate) countUnmatched(end queend.Offset, matched int) {
	delivery.Of(c.group).Filtered += uint64(c.pos.Count(c.group, c.partition, c.from, end)) - uint64(matched)
}

// markUnmatched returns the marks of a candidate's cursor, with the examined messages between and after those of its
// batch as done.
func (c *candidate) markUnmatched() *state.Marks {
	var gaps []state.DoneRange
	for i := range c.msgs {
		after := c.msgs[i].Offset + 1
		if next := c.read.nextMatch(after); next > after {
			gaps = append(gaps, state.DoneRange{First: after, Last: next - 1})
		}
	}
	c.countUnmatched(c.read.nextMatch(c.msgs[len(c.msgs)-1].Offset+1), len(c.msgs))
	return c.pos.Cursor.Marks().WithDoneRanges(gaps)
}
