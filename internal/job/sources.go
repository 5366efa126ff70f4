package job

import (
	"math"
	"sort"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// A source yields the candidates of a listing. Only a status decides whether one is in the state that is listed.
type source interface {
	// collect returns at most n addresses from l.at on, moves that past them, and reports whether it has ended.
	collect(l *lister, g *state.Group, n int) (some []state.Address, ended bool)
	// status returns the status on one of them, unless another candidate stands for its job.
	status(l *lister, g *state.Group, at state.Address) (v status, belongs bool)
}

// sourcesOf has the sources for each state. Jobs with an outcome or a dead letter come first, the newest first. The
// others follow by partition: pending ones in the order of their pushes, and passed ones in the reverse.
var sourcesOf = map[State][]source{
	Waiting:   {messages(nextInStage)},
	Running:   {messages(nextInStage)},
	Retrying:  {messages(nextInStage)},
	Completed: {outcomePartition{kind: outcome.Completed}, messages(previousPassed)},
	Failed:    {letters{}, outcomePartition{kind: outcome.Dropped}, messages(previousInRange)},
	Expired:   {outcomePartition{kind: outcome.Expired}, letters{}, messages(nextMortal), messages(previousMortal)},
	Cancelled: {
		outcomePartition{kind: outcome.Cancelled}, outcomePartition{outcome.Cancelled, true}, messages(nextCancelled),
		messages(previousInRange),
	},
	Skipped: {messages(previousPassed)},
	Done:    {messages(previousPassed)},
}

// outcomePartition is the source of the jobs with one kind of outcome.
type outcomePartition struct {
	kind   outcome.Kind
	forAll bool // the outcome partition of all groups
}

func (s outcomePartition) of(r *reader, g *state.Group) *state.Partition {
	if s.forAll {
		g = outcome.AllGroups(g.Queue)
	}
	return outcome.Partition(r.State, g, s.kind)
}

func (s outcomePartition) collect(l *lister, g *state.Group, n int) (some []state.Address, ended bool) {
	p := s.of(l.reader, g)
	if p == nil {
		return nil, true
	}
	l.at.offset = descendFrom(l.at.offset, p.End)
	for ; l.at.offset >= p.Start && len(some) < n; l.at.offset-- {
		some = append(some, state.Address{Partition: p.ID, Offset: l.at.offset})
	}
	return some, l.at.offset < p.Start
}

// descendFrom returns the offset at which a walk downwards goes on.
func descendFrom(off, end queend.Offset) queend.Offset {
	if off == unbegun {
		return end - 1
	}
	return min(off, end-1)
}

func (s outcomePartition) status(l *lister, g *state.Group, at state.Address) (v status, belongs bool) {
	entry := l.At(s.of(l.reader, g), at.Offset)
	if entry.Kind == 0 {
		return v, false
	}
	v = l.statusOf(g, l.subjectOf(entry.Job))
	return v, v.ending.Kind == s.kind && v.ending.StoredAt == entry.StoredAt && v.ending.Stored == entry.Stored
}

// letters is the source of the jobs that are dead letters. Its offsets are those of their partition.
type letters struct{}

func (letters) collect(l *lister, g *state.Group, n int) (some []state.Address, ended bool) {
	all := &g.Queue.DeadLetters
	l.at.offset = descendFrom(l.at.offset, math.MaxInt64)
	i := countUpTo(all, l.at.offset)
	for ; i > 0 && len(some) < n && l.steps > 0; i-- {
		letter := all.At(i - 1)
		if concerns(letter, g) {
			some = append(some, state.Address{Offset: letter.StoredAt})
		}
		l.at.offset = letter.StoredAt - 1
		l.steps--
	}
	return some, i == 0
}

// countUpTo counts the dead letters that are stored at or before an offset.
func countUpTo(all *state.DeadLetterList, off queend.Offset) int {
	return sort.Search(all.Len(), func(i int) bool { return all.At(i).StoredAt > off })
}

func (letters) status(l *lister, g *state.Group, at state.Address) (v status, belongs bool) {
	letter := g.Queue.DeadLetters.At(countUpTo(&g.Queue.DeadLetters, at.Offset) - 1)
	txn, ready := l.Lookup.TxnAt(g.Queue.DeadLetterPartition, letter.StoredAt)
	p := l.State.Partitions.Peek(letter.Partition)
	if !l.Needs(ready) || p == nil {
		return v, false
	}
	s := l.subjectOf(outcome.JobAt(p, letter.Offset, txn))
	v = l.statusOf(g, s)
	if s.At == outcome.Nowhere && v.DeadLetter != letter.ID { // a later job with its id has that address too
		s.At = outcome.Apart(serialOf(letter))
		v = l.statusOf(g, s)
	}
	// Or the outcome partition of expired jobs has it.
	return v, v.DeadLetter == letter.ID && v.ending.Kind == outcome.Filed
}

// messages is a source that walks over the partitions. The function takes one step in one of them, from an offset that
// may be unbegun. It returns the candidate that it has met or NoOffset, and where to go on or unbegun at the end.
type messages func(l *lister, at cursor, off queend.Offset) (met, next queend.Offset)

// cursor is the position of a group in a partition.
type cursor struct {
	delivery.Position
	group     *state.Group
	partition *state.Partition
}

func (step messages) collect(l *lister, g *state.Group, n int) (some []state.Address, ended bool) {
	walk := g.Queue.WalkFrom(l.at.partition)
	for p := range l.State.Partitions.Views(walk.Rest()) {
		if p.ID != l.at.partition {
			l.at.partition, l.at.offset = p.ID, unbegun
		}
		l.steps -= partitionCost
		pos, exact := delivery.PositionOf(l.Lookup, g, p)
		for more := l.Needs(exact); more; l.steps-- {
			if len(some) == n || l.steps <= 0 {
				return some, false
			}
			var met queend.Offset
			met, l.at.offset = step(l, cursor{pos, g, p}, l.at.offset)
			if met != queend.NoOffset {
				some = append(some, state.Address{Partition: p.ID, Offset: met})
			}
			more = l.at.offset != unbegun
		}
		l.at.partition++
		if l.steps <= 0 {
			return some, false
		}
	}
	return some, true
}

func (messages) status(l *lister, g *state.Group, at state.Address) (v status, belongs bool) {
	p := l.State.Partitions.Peek(at.Partition)
	if !retains(p, at.Offset) {
		return v, false
	}
	v = l.statusOf(g, l.subjectAt(p, at.Offset))
	isVoid := v.ending.Kind == outcome.Unknown || v.ending.Kind == outcome.Reopened
	hasOutcome := v.ending.Kind != 0 && v.ending.End == 0 && !isVoid
	return v, !hasOutcome
}

func nextInStage(l *lister, at cursor, off queend.Offset) (met, next queend.Offset) {
	first, end := at.NextPending(at.group, at.partition, off)
	if first >= end {
		return queend.NoOffset, unbegun
	}
	switch job := at.Standing(at.partition, first); {
	case stageOf(&job, l.Now) == l.state:
		return first, first + 1
	case first >= at.Cursor.TriedEnd() && first > at.Next: // all others are waiting
		return queend.NoOffset, unbegun
	case at.Cursor.Jobs() != nil:
		return queend.NoOffset, end
	}
	return queend.NoOffset, first + 1
}

func nextMortal(_ *lister, at cursor, off queend.Offset) (met, next queend.Offset) {
	first, end := at.NextPending(at.group, at.partition, off)
	if first >= end || !at.partition.ExpiresFrom(first) {
		return queend.NoOffset, unbegun
	}
	return first, first + 1
}

func nextCancelled(l *lister, at cursor, off queend.Offset) (met, next queend.Offset) {
	for annotation := range l.State.Cancels(at.partition, at.group, max(off, at.Next), at.partition.End) {
		if at.IsPending(at.group, at.partition, annotation.At.Offset) {
			return annotation.At.Offset, annotation.At.Offset + 1
		}
		return queend.NoOffset, annotation.At.Offset + 1
	}
	return queend.NoOffset, unbegun
}

func previousPassed(_ *lister, at cursor, off queend.Offset) (met, next queend.Offset) {
	p, end := at.partition, max(at.DoneEnd(), at.Next)
	if reserved := p.Reservations(); len(reserved) > 0 { // one for another group may follow pending messages
		end = max(end, reserved[len(reserved)-1].Last+1)
	}
	off = descendFrom(off, min(end, p.End))
	if off < p.Start {
		return queend.NoOffset, unbegun
	}
	if span := at.Cursor.Jobs().At(off); span != nil {
		return queend.NoOffset, span.First - 1
	}
	if at.IsPending(at.group, p, off) {
		return queend.NoOffset, off - 1
	}
	return off, off - 1
}

// previousMortal is previousPassed for the messages that may have expired within a range.
func previousMortal(l *lister, at cursor, off queend.Offset) (met, next queend.Offset) {
	if !at.partition.ExpiresFrom(at.partition.Start) {
		return queend.NoOffset, unbegun
	}
	return previousInRange(l, at, off)
}

// previousInRange is previousPassed for the messages that may share one outcome with others.
func previousInRange(l *lister, at cursor, off queend.Offset) (met, next queend.Offset) {
	if !outcome.HasUnusualRanges(l.State, at.group) {
		return queend.NoOffset, unbegun
	}
	return previousPassed(l, at, off)
}
