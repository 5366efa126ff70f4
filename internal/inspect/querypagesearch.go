package inspect

import (
	"cmp"
	"container/heap"
	"context"
	"maps"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// pageSearch finds a page of messages, newest first, by merging partitions backwards from a time.
// It reads from disk only the timestamps that it needs.
type pageSearch struct {
	svc   *Queries
	query *MessagesQuery
	from  int64 // the range is [from, to)
	to    int64
	dead  []state.Address // messages with a dead letter, sorted
	heads headHeap
	skip  int
	page  []messageRef
	spare []progress // see statusOf

	// Set only for a search, which takes one page after another from the same merge.
	searching bool
	group     string    // if set, statuses are those for this group
	after     *position // if set, the merge begins after this message
}

type messageRef struct {
	partition *state.Partition
	off       queend.Offset
	time      int64
}

// head is the newest message of a partition that the merge has not passed.
type head struct {
	partition queend.PartitionID
	off       queend.Offset
	time      int64 // the message's timestamp if exact is set, otherwise an upper bound of it
	// Until located, off is unknown and the head is the newest message at or before time.
	exact, located bool
	// others are further partitions of the same page (state.PageOf), whose heads come later. They enter the heap when
	// this one reaches its top, so that millions of partitions take little memory.
	others uint64
}

func newestFirst(x, y head) int {
	if x.time != y.time {
		return cmp.Compare(y.time, x.time)
	}
	return cmp.Compare(y.partition, x.partition)
}

// headHeap has the newest head first. An inexact head is ordered by its upper bound, so no newer
// message is missed.
type headHeap []head

func (h headHeap) Len() int           { return len(h) }
func (h headHeap) Less(i, j int) bool { return newestFirst(h[i], h[j]) < 0 }
func (h headHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *headHeap) Push(x any)        { *h = append(*h, x.(head)) }
func (h *headHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// find fills the page and notes which messages have a dead letter.
func (s *pageSearch) find(ctx context.Context, queues []*state.Queue) error {
	if err := s.collectHeads(ctx, queues); err != nil {
		return err
	}
	if s.query.Status != "" {
		s.findDead(queues, func(state.Address) bool { return true })
		return s.run(ctx)
	}
	if err := s.run(ctx); err != nil {
		return err
	}
	// Without a filter, only the dead letters of the page matter.
	onPage, withDead := map[state.Address]bool{}, map[*state.Queue]bool{}
	s.svc.engine.Locked(func() {
		for _, m := range s.page {
			if m.partition.DeadLetters > 0 {
				onPage[state.Address{Partition: m.partition.ID, Offset: m.off}], withDead[m.partition.Queue] = true, true
			}
		}
	})
	s.findDead(slices.Collect(maps.Keys(withDead)), func(at state.Address) bool { return onPage[at] })
	return nil
}

// findDead collects the wanted addresses that have a dead letter.
func (s *pageSearch) findDead(queues []*state.Queue, wanted func(state.Address) bool) {
	for _, q := range queues {
		selection := s.svc.deadLetters.OfQueue(q)
		selection.From = s.from // a message fails after it is pushed
		for some := range selection.Batches() {
			if s.group != "" {
				s.svc.engine.Locked(func() {
					some = slices.DeleteFunc(some, func(l *state.DeadLetter) bool { return l.Group != s.group })
				})
			}
			for _, l := range some {
				if at := (state.Address{Partition: l.Partition, Offset: l.Offset}); wanted(at) {
					s.dead = append(growIfFull(s.dead), at)
				}
			}
		}
	}
	slices.SortFunc(s.dead, state.Address.Compare)
}

// collectHeads builds the heap.
func (s *pageSearch) collectHeads(ctx context.Context, queues []*state.Queue) error {
	var found []head
	err := s.eachPartition(ctx, queues, func(p *state.Partition) {
		if h, ok := s.firstHead(p, s.to); ok {
			found = append(found, h)
		}
	}, func() {
		for _, h := range found {
			last := len(s.heads) - 1
			if last < 0 || !s.heads[last].absorb(h) {
				s.heads = append(growIfFull(s.heads), h)
			}
		}
		found = found[:0]
	})
	heap.Init(&s.heads)
	return err
}

// absorb makes h stand for another head too, if that is of the same page.
func (h *head) absorb(other head) (absorbed bool) {
	page, bit := state.PageOf(h.partition)
	otherPage, otherBit := state.PageOf(other.partition)
	switch {
	case page != otherPage:
		return false
	case newestFirst(other, *h) < 0:
		other.others = h.others | bit
		*h = other
	default:
		h.others |= otherBit
	}
	return true
}

// expand gives the other partitions of the newest head their own. It leaves out what they have received since, which
// the merge may have passed.
func (s *pageSearch) expand() {
	h := s.heads[0]
	s.heads[0].others = 0
	page, _ := state.PageOf(h.partition)
	for p := range s.svc.state.Partitions.Views(state.InPage(page, h.others)) {
		if other, ok := s.firstHead(p, h.time+1); ok {
			heap.Push(&s.heads, other)
		}
	}
}

// firstHead returns where the merge enters a partition, unless it has no message in the range, which ends before to.
func (s *pageSearch) firstHead(p *state.Partition, to int64) (h head, ok bool) {
	switch at := s.after; {
	case p.Empty() || p.LastPush < s.from:
		return h, false
	case at == nil || at.time >= to:
	case p.ID == at.partition:
		return head{partition: p.ID, off: min(at.off, p.End) - 1, time: at.time, located: true}, true
	case p.ID > at.partition: // its messages of the same time came first, see newestFirst
		to = at.time
	default:
		to = at.time + 1
	}
	if p.LastPush < to {
		return head{partition: p.ID, off: p.End - 1, time: p.LastPush, exact: true, located: true}, true
	}
	return head{partition: p.ID, time: to - 1}, p.Created < to
}

// eachPartition calls visit under the lock for each partition that the query selects, and
// afterHold without the lock after some of them.
func (s *pageSearch) eachPartition(ctx context.Context, queues []*state.Queue, visit func(*state.Partition), afterHold func()) error {
	for _, q := range queues {
		name, namesPool := s.query.Partition, false
		if name != "" {
			s.svc.engine.Locked(func() { namesPool = q.Options.NamesPool(name) })
		}
		if name != "" && !namesPool {
			s.svc.engine.Locked(func() {
				if p := s.svc.state.Partition(q, name); p != nil {
					visit(p)
				}
			})
			afterHold()
			continue
		}
		err := s.svc.scanner.Each(ctx, q, func(p *state.Partition) {
			if !namesPool || p.BelongsTo(name) {
				visit(p)
			}
		}, afterHold)
		if err != nil {
			return err
		}
	}
	return nil
}

// run fills the page. Each lookup serves one hold of the lock, so that skipping many messages does
// not keep all their timestamps in memory.
func (s *pageSearch) run(ctx context.Context) error {
	for !s.done() {
		if ctx.Err() != nil {
			return engine.ErrReadDeadline
		}
		work := 0
		err := s.svc.store.NewLookupUntil(ctx).Plan(func(lookup *store.IDLookup) bool {
			for ; work < store.ScanStepCursors && !s.done(); work += store.ScanStepCursors / store.ScanStep {
				if s.heads[0].others != 0 {
					s.expand()
					work += store.ScanStep
					continue
				}
				p := s.svc.state.Partitions.Peek(s.heads[0].partition)
				if p != nil {
					work += len(p.Queue.Groups)
				}
				if !s.step(lookup, p) {
					work = 0 // repeat the step after loading
					return false
				}
				if lookup.LoadedItems() > maxLoadedChunks {
					break
				}
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// maxLoadedChunks bounds the chunks of timestamps that one lookup keeps.
const maxLoadedChunks = 256

func (s *pageSearch) done() bool {
	return len(s.heads) == 0 || len(s.page) >= s.query.Limit || s.heads[0].time < s.from
}

// step resolves the offset or timestamp of the newest head, or advances it. p is its partition, or nil.
func (s *pageSearch) step(lookup *store.IDLookup, p *state.Partition) (ready bool) {
	h := &s.heads[0]
	switch {
	case p == nil, p.Empty(), h.located && h.off < p.Start:
		heap.Pop(&s.heads)
		return true
	case !h.located:
		first, ready := lookup.FirstAt(p, h.time+1)
		if !ready {
			return false
		}
		h.off, h.located = first-1, true
		return true
	case s.query.Status != "":
		v, ready := s.statusOf(lookup, p)
		if !ready {
			return false
		}
		if v.status(h.off) != s.query.Status {
			// Skip all messages with this status. The head's time remains an upper bound.
			h.off, h.exact = v.nextChange(h.off), false
			return true
		}
	}
	if !h.exact {
		at, ready := lookup.TimeAt(p, h.off)
		if !ready {
			return false
		}
		h.time, h.exact = at, true
		heap.Fix(&s.heads, 0)
		return true
	}
	s.advance(h)
	heap.Fix(&s.heads, 0)
	return true
}

// statusOf is Queries.statusOf plus the dead letters found. The view is valid until the next call.
func (s *pageSearch) statusOf(lookup *store.IDLookup, p *state.Partition) (statusView, bool) {
	v, ready := s.svc.statusOf(lookup, p, s.group, s.spare)
	v.dead, s.spare = s.dead, v.deciding
	return v, ready
}

// advance adds the head to the page or skips it, and moves to the next older message.
func (s *pageSearch) advance(h *head) {
	if s.skip > 0 {
		s.skip--
	} else {
		s.page = append(s.page, messageRef{s.svc.state.Partitions.Get(h.partition), h.off, h.time})
	}
	h.off, h.exact = h.off-1, false
}
