package query

import (
	"cmp"
	"container/heap"
	"context"
	"maps"
	"math"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/scan"
	"queend/internal/state"
	"queend/internal/store"
)

// browser walks messages of many partitions from the newest to the oldest by
// their stamps: a merge of the partitions, each read backwards. It begins at
// a time without looking at anything newer, and reads from the disk only the
// stamps it needs to know.
type browser struct {
	svc    *Service
	q      *MessagesQuery
	from   int64 // stamps of the page: from <= stamp < to, microseconds
	to     int64
	dead   []state.Address // messages with a dead letter, sorted
	heads  headHeap
	skip   int
	picked []picked // the page, without payloads
}

// picked is a message of the page.
type picked struct {
	p    *state.Partition
	off  queend.Offset
	time int64
}

// head is the newest message of a partition that is not passed yet.
type head struct {
	p    *state.Partition
	off  queend.Offset
	time int64 // its stamp; a bound from above unless exact
	// With exact false, off is only known if placed is true: else the head is
	// the newest message stamped before time.
	exact, placed bool
}

func newestFirst(x, y head) int {
	if x.time != y.time {
		return cmp.Compare(y.time, x.time)
	}
	return cmp.Compare(y.p.ID, x.p.ID)
}

// headHeap is a heap of heads, the newest first. A head whose stamp is only
// bounded stands where it would with the highest possible stamp, so nothing
// that precedes it is missed.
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

// pick finds the messages of the page, and which of them have a dead letter.
func (w *browser) pick(ctx context.Context, queues []*state.Queue) error {
	if err := w.gather(ctx, queues); err != nil {
		return err
	}
	if w.q.Status != "" {
		w.findDead(queues, func(state.Address) bool { return true })
		return w.run(ctx)
	}
	if err := w.run(ctx); err != nil {
		return err
	}
	// Without a filter, only the dead letters of the page matter.
	onPage, withLetters := map[state.Address]bool{}, map[*state.Queue]bool{}
	w.svc.Locked(func() {
		for _, m := range w.picked {
			if m.p.DeadLetters > 0 {
				onPage[state.Address{Partition: m.p.ID, Offset: m.off}], withLetters[m.p.Queue] = true, true
			}
		}
	})
	w.findDead(slices.Collect(maps.Keys(withLetters)), func(at state.Address) bool { return onPage[at] })
	return nil
}

// findDead notes the messages of the queues that have a dead letter and are wanted.
func (w *browser) findDead(queues []*state.Queue, wanted func(state.Address) bool) {
	for _, q := range queues {
		selection := w.svc.deadLetters.OfQueue(q)
		selection.From = w.from // a message fails after it is pushed
		for some := range selection.Batches() {
			for _, l := range some {
				if at := (state.Address{Partition: l.Partition, Offset: l.Offset}); wanted(at) {
					w.dead = append(doubled(w.dead), at)
				}
			}
		}
	}
	slices.SortFunc(w.dead, state.Address.Compare)
}

// gather collects the heads of all partitions the query names. Without a filter by status
// every exact head is a row, so only the newest up to the end of the page are needed.
func (w *browser) gather(ctx context.Context, queues []*state.Queue) error {
	newest := top[head]{limit: scan.PageEnd(scan.Page{Offset: w.skip, Limit: w.q.Limit}), compare: newestFirst}
	if w.q.Status != "" {
		newest.limit = math.MaxInt
	}
	var found, bounded []head
	visit := func(_ *store.IDLookup, p *state.Partition) bool {
		switch {
		case p.Empty() || p.LastPush < w.from:
		case p.LastPush < w.to:
			found = append(found, head{p: p, off: p.End - 1, time: p.LastPush, exact: true, placed: true})
		case p.Created < w.to:
			found = append(found, head{p: p, time: w.to - 1})
		}
		return true
	}
	keep := func() error {
		for _, h := range found {
			if h.exact {
				newest.add(h)
			} else {
				bounded = append(doubled(bounded), h)
			}
		}
		found = found[:0]
		return nil
	}
	for _, q := range queues {
		if w.q.Partition != "" {
			w.svc.Locked(func() {
				if p := w.svc.State.Partition(q, w.q.Partition); p != nil {
					visit(nil, p)
				}
			})
		} else if err := w.svc.scanner.Partitions(ctx, q, scan.Page{}, visit, keep); err != nil {
			return err
		}
	}
	w.heads = append(append(newest.items, bounded...), found...)
	heap.Init(&w.heads)
	return nil
}

// run fills the page. Each finder serves one hold's worth of steps, so that skipping many
// messages does not keep all their stamps in memory.
func (w *browser) run(ctx context.Context) error {
	for !w.done() {
		if ctx.Err() != nil {
			return engine.ErrReadDeadline
		}
		work := 0
		err := w.svc.store.PlanWithLookup(func(lookup *store.IDLookup) bool {
			for ; work < scan.StepCursors && !w.done(); work += scan.StepCursors / scan.Step {
				work += len(w.heads[0].p.Queue.Groups)
				if !w.step(lookup) {
					work = 0 // the step must be repeated with this finder
					return false
				}
				if lookup.LoadedItems() > maxBrowseChunks {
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

// maxBrowseChunks is how many chunks of stamps a browser reads before it drops them.
const maxBrowseChunks = 256

func (w *browser) done() bool {
	return len(w.heads) == 0 || len(w.picked) >= w.q.Limit || w.heads[0].time < w.from
}

// step looks at the newest head: it learns its stamp, or passes it.
func (w *browser) step(lookup *store.IDLookup) (ready bool) {
	h := &w.heads[0]
	p := h.p
	switch {
	case p.Ordinal < 0 || p.Empty() || h.placed && h.off < p.Start:
		heap.Pop(&w.heads)
		return true
	case !h.placed:
		first, ready := lookup.FirstAt(p, h.time+1)
		if !ready {
			return false
		}
		h.off, h.placed = first-1, true
		return true
	case w.q.Status != "":
		v, ready := w.statusOf(lookup, p)
		if !ready {
			return false
		}
		if v.status(h.off) != w.q.Status {
			// Skip all that share its status. The stamp of the head bounds theirs.
			h.off, h.exact = v.below(h.off), false
			return true
		}
	}
	if !h.exact {
		at, ready := w.svc.store.TimestampOf(lookup, p, h.off)
		if !ready {
			return false // and the bound stands
		}
		h.time, h.exact = at, true
		heap.Fix(&w.heads, 0)
		return true
	}
	w.pass(h)
	heap.Fix(&w.heads, 0)
	return true
}

// statusOf is Broker.statusOf with the dead letters that the browser has found.
func (w *browser) statusOf(lookup *store.IDLookup, p *state.Partition) (statusView, bool) {
	v, ready := w.svc.statusOf(lookup, p)
	v.dead = w.dead
	return v, ready
}

// pass takes the head into the page, or counts it as skipped, and goes on to
// the message below it.
func (w *browser) pass(h *head) {
	if w.skip > 0 {
		w.skip--
	} else {
		w.picked = append(w.picked, picked{h.p, h.off, h.time})
	}
	h.off, h.exact = h.off-1, false
}
