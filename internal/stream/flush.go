package stream

import (
	"slices"

	"queend"
	"queend/internal/state"
)

// A flush is a cycle without an ack that deletes rows. A runner reads the rows that are ready to
// close, and then deletes them and pushes their results. It holds no lease, so the main loop may
// change a row between the two requests, and the flush is then stale: it would delete messages that
// its result does not count (ST57).
//
// The protocol does not say which read a flush follows from, or which runner sent either. So the
// broker remembers the reads that no cycle has answered yet, and reasons about their number. A read is
// fresh if it saw the present rows, and stale otherwise. A flush commits only if
//
//  1. a fresh read is unanswered, or there has been no read at all, and
//  2. the same flush has arrived more often than stale ones can be on their way. One of its
//     arrivals then came from a fresh read, so its results are those of the present rows.
//
// Usually no stale flush can be on its way, and the first arrival commits. A flush that yields costs
// only time, because the runner reads and flushes again at its next tick.

// maxFlushDelay is how long after its read a flush can arrive. The SDKs make four attempts of 30
// seconds. It must stay well below the five minutes after which they stop flushing an idle partition.
const maxFlushDelay = 150 * state.Second

// flush has the facts about a flush that the two rules need.
type flush struct {
	changed int64  // the timestamp of the last write to a row that it deletes
	content uint64 // a hash of its operations and pushes; not 0
	pushes  bool
}

// read is a state read that returned rows.
type read struct {
	saw      int64  // the timestamp of the last record in its snapshot
	time     int64  // when it was made
	closing  bool   // it returned a window or session that had ended, so a flush is likely to follow
	filtered bool   // it asked only for ripe rows, which the main loop never does
	answer   uint64 // the content hash of the flush that is taken to follow from this read, or 0
	unsure   bool   // that flush may have been the repetition of an older one, so the real answer may yet come
}

func (r *read) freshFor(f flush) bool { return r.saw >= f.changed }

// pending reports whether a flush that follows from the read can still arrive.
func (r *read) pending(now int64) bool { return r.closing && now-r.time <= maxFlushDelay }

// reads are those of one query on one partition, the oldest first.
type reads []read

// How many reads of a partition are kept. Of those that are not closing, the last ones of the idle
// flush and of the main loop are enough.
const (
	maxClosingReads = 32
	maxOtherReads   = 2
)

// with adds a read.
func (all reads) with(added read) reads {
	limit, count := maxOtherReads, 0
	if added.closing {
		limit = maxClosingReads
	}
	for _, r := range all {
		if r.closing == added.closing {
			count++
		}
	}
	if count == limit {
		oldest := slices.IndexFunc(all, func(r read) bool { return r.closing == added.closing && r.answer != 0 })
		if oldest < 0 || oldest == len(all)-1 {
			oldest = slices.IndexFunc(all, func(r read) bool { return r.closing == added.closing })
		}
		all = slices.Delete(all, oldest, oldest+1)
	}
	return append(all, added)
}

// withoutMainLoop removes the read that the main loop has made under a lease that began at a time.
func (all reads) withoutMainLoop(claimed int64) reads {
	for i, r := range slices.Backward(all) {
		if r.saw >= claimed && !r.filtered && r.answer == 0 {
			return slices.Delete(all, i, i+1)
		}
	}
	return all
}

// admit applies the two rules to a flush, and counts it as the answer to a read. forgotten means that
// an earlier broker may have served a stale read.
func (all reads) admit(f flush, now int64, forgotten bool) bool {
	answered := all.answerWith(f, now)
	if answered == nil || !answered.freshFor(f) {
		mayBeFrom := func(r read) bool { return r.answer == 0 || r.answer == f.content || r.unsure && r.pending(now) }
		return !forgotten && !slices.ContainsFunc(all, mayBeFrom)
	}
	var arrivals, staleFlushes, repeats int
	for _, r := range all {
		switch {
		case r.freshFor(f):
			if r.answer == f.content {
				arrivals++
			}
		case !r.pending(now):
		case r.answer == 0 || r.unsure:
			staleFlushes++
		case r.answer == f.content:
			repeats = 1 // the client sends a flush again if the response was lost
		}
	}
	if !f.pushes {
		// Its results go to an effect in the runner, which every further tick would repeat.
		return arrivals > staleFlushes
	}
	if forgotten {
		staleFlushes++
	}
	if staleFlushes > 0 {
		repeats = 1
	}
	return arrivals > staleFlushes+repeats
}

// answerWith marks the read that a flush counts as following from, and returns it. That is the newest
// unanswered one, because the stale flushes must never be underestimated. It is nil if there is none.
func (all reads) answerWith(f flush, now int64) *read {
	awaited := func(r read) bool { return r.answer == 0 && r.pending(now) }
	for i, r := range slices.Backward(all) {
		if r.answer != 0 || !awaited(r) && slices.ContainsFunc(all, awaited) {
			continue
		}
		// A flush that has answered a fresh read may have been stale, and one that has answered a stale
		// read may be repeated. This one may then be from a read that is answered already.
		counted := func(other read) bool { return other.answer == f.content || other.answer != 0 && other.freshFor(f) }
		if !r.freshFor(f) && slices.ContainsFunc(all, counted) {
			return nil
		}
		repeated := func(other read) bool { return other.answer == f.content && other.saw != r.saw && other.pending(now) }
		all[i].unsure, all[i].answer = slices.ContainsFunc(all, repeated), f.content
		return &all[i]
	}
	return nil
}

// source names a query and a partition.
type source struct{ query, partition queend.ID }

// forgetAfter is how long at least the reads of a partition are kept after its last use.
const forgetAfter = state.Hour

// readLog has the reads of all queries. They are not logged, so a broker that starts or takes over knows
// only that there may have been some. The state lock guards it.
type readLog struct {
	current, previous map[source]reads // the reads used since the last rotation, and in the period before
	rotatedAt         int64

	startedAt   int64 // when this broker began to serve
	lastForeign int64 // the timestamp of the last record that an earlier broker wrote
}

func (l *readLog) get(s source) reads {
	if all, found := l.current[s]; found {
		return all
	}
	return l.previous[s]
}

func (l *readLog) put(s source, all reads) {
	delete(l.previous, s)
	if len(all) == 0 {
		delete(l.current, s)
		return
	}
	l.current[s] = all
}

// rotate forgets the partitions that have not been used for a period, in constant time.
func (l *readLog) rotate(now int64) {
	if now-l.rotatedAt >= forgetAfter {
		l.current, l.previous, l.rotatedAt = map[source]reads{}, l.current, now
	}
}

// admit reports whether a flush of a query is known not to be stale.
func (l *readLog) admit(q *Query, partition queend.ID, f flush, now int64) bool {
	forgotten := q.Created <= l.lastForeign && now-min(l.startedAt, f.changed) <= maxFlushDelay
	return l.get(source{q.ID, partition}).admit(f, now, forgotten)
}
