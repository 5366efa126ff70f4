package consume

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/base/where"
	"queend/internal/core/delivery"
	"queend/internal/core/state"
	"queend/internal/core/store"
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

// filtering is the examination of a candidate's messages. Those that match become candidate.loaded.
type filtering struct {
	filter           *where.Filter
	queue, partition string
	marks            *state.Marks       // of the cursor; done messages are not examined
	own              state.Reservations // the replays to this group alone, which it gets whether or not they match (G5)
	end              queend.Offset      // every message before it has been examined
	passedBytes      int64              // of the payloads that did not match
	gaps             int                // the ranges of marks that the cursor would have
}

// gatherMatching is gather for a filtered group, whose batch has at most a number of messages.
func (p *popPlan) gatherMatching(c *candidate, from queend.Offset, most int, visible, maxBytes int64) outcome {
	part, want := c.partition, most
	if c.readsAhead {
		want += maxExpired
	}
	if c.loaded == nil || c.filtering == nil || c.filtering.filter != c.group.Filter || c.from != from ||
		c.loadedFor != c.pos.Cursor || want > c.want && len(c.loaded) == c.want {
		c.release()
		c.from, c.loadedFor, c.want = from, c.pos.Cursor, want
		until := part.Reservations().Until(c.group.Name, from, min(from+maxFiltered, part.End))
		c.filtering = &filtering{
			filter: c.group.Filter, queue: part.Queue.Name, partition: part.Name, marks: c.pos.Cursor.Marks(),
			own: slices.Clone(part.Reservations().Within(from, until)), end: from,
		}
		c.view = p.svc.store.View(part, from, int64(until-from))
		return outcomeLoad
	}
	if len(c.loaded) > 0 && c.loaded[0].Offset == from && c.overDelivered(from) {
		return p.gatherHead(c)
	}
	c.msgs = c.loaded[:min(want, len(c.loaded))]
	v := p.deliverable(c, most, visible, maxBytes)
	if v == outcomeNone && c.nextMatch(from) > from {
		c.msgs = nil
		return outcomeReady
	}
	return v
}

// nextMatch returns the first offset at or after off that matches or has not been examined.
func (c *candidate) nextMatch(off queend.Offset) queend.Offset {
	i, _ := slices.BinarySearchFunc(c.loaded, off, func(m segment.Message, off queend.Offset) int { return cmp.Compare(m.Offset, off) })
	if i < len(c.loaded) {
		return c.loaded[i].Offset
	}
	return c.filtering.end
}

// readMatching examines a candidate's view up to the first match that it does not want. Its steps grow, so that a filter
// that most messages match reads little more than the batch. The caller does not hold the lock.
func (p *popPlan) readMatching(c *candidate, maxBytes int64) (matches []segment.Message, err error) {
	f := c.filtering
	f.gaps = len(f.marks.DoneFrom(c.from))
	matches, maxBytes = []segment.Message{}, min(maxBytes, maxFilteredBytes)
	var read []segment.Message
	for step := min(c.want+1, filterStep); ; step = min(4*step, filterStep) {
		if read, err = c.view.ReadUpTo(read, int64(step), maxBytes); err != nil {
			if f.end > c.from && (store.IsDamage(err) || store.IsBucketFailure(err)) {
				err = nil // the next claim gets the error
			}
			return matches, err
		}
		for i := range read {
			maxBytes -= int64(len(read[i].Payload))
		}
		before, full := len(matches), false
		matches, full = p.appendMatching(c, matches, read)
		p.keepOnly(matches[before:], read)
		spent := maxBytes <= 0 || c.view.OtherBudget <= 0
		if full || spent || len(read) < step || !p.mayReadFurther() {
			return matches, nil
		}
	}
}

// appendMatching examines the messages of one step, and reports whether the batch has ended among them.
func (p *popPlan) appendMatching(c *candidate, matches, read []segment.Message) (_ []segment.Message, full bool) {
	f := c.filtering
	for i := range read {
		m := &read[i]
		done := f.marks.IsDone(m.Offset)
		if !done && (len(f.own.Within(m.Offset, m.Offset+1)) > 0 || p.svc.Matches(f.filter, f.queue, f.partition, m)) {
			if len(matches) == c.want {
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

// passUnmatched plans moving the cursor to the first match of a candidate, whose claim then begins there.
func (p *popPlan) passUnmatched(rec *state.Record, c *candidate) {
	if first := c.nextMatch(c.from); first > c.from {
		delivery.Of(c.group).Filtered += uint64(c.pos.Count(c.group, c.partition, c.from, first))
		p.pass(rec, c, first-1)
		p.passingSince = cmp.Or(p.passingSince, p.svc.Now())
	}
}

// markUnmatched returns the marks of a candidate's cursor, with the examined messages between and after those of its
// batch as done.
func (c *candidate) markUnmatched() *state.Marks {
	var gaps []state.DoneRange
	for i := range c.msgs {
		after := c.msgs[i].Offset + 1
		if next := c.nextMatch(after); next > after {
			gaps = append(gaps, state.DoneRange{First: after, Last: next - 1})
		}
	}
	end := c.nextMatch(c.msgs[len(c.msgs)-1].Offset + 1)
	delivery.Of(c.group).Filtered += uint64(c.pos.Count(c.group, c.partition, c.from, end)) - uint64(len(c.msgs))
	return c.pos.Cursor.Marks().WithDoneRanges(gaps)
}

// stopsExamining reports whether the pop has spent its time on messages that did not match. The next goes on from there.
func (p *popPlan) stopsExamining() bool {
	if p.passingSince == 0 {
		return false
	}
	end := p.deadline
	if !p.req.Wait {
		end = p.startedAt + filterPatience
	}
	return p.svc.Now() >= max(end, p.passingSince+filterGrace) || p.svc.delivery.Closing
}
