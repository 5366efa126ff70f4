package retention

import (
	"cmp"
	"container/heap"

	"queend"
	"queend/internal/state"
)

// pageTimers has one timer for each page of partitions (state.PageOf), for the first of them that may be due. A timer
// for each partition would be a third of the memory of a dormant one.
type pageTimers struct {
	byPage map[queend.PartitionID]*pageTimer
	byTime timerHeap
}

type pageTimer struct {
	page  queend.PartitionID
	due   int64
	index int // in byTime
}

// set makes the timer of a partition's page fire at due or earlier.
func (t *pageTimers) set(id queend.PartitionID, due int64) {
	page, _ := state.PageOf(id)
	switch timer := t.byPage[page]; {
	case timer == nil:
		t.byPage[page] = &pageTimer{page: page, due: due}
		heap.Push(&t.byTime, t.byPage[page])
	case due < timer.due:
		timer.due = due
		heap.Fix(&t.byTime, timer.index)
	}
}

// take removes at most n timers that are due, and returns their pages.
func (t *pageTimers) take(now int64, n int) (pages []queend.PartitionID) {
	for len(pages) < n && len(t.byTime) > 0 && t.byTime[0].due <= now {
		page := heap.Pop(&t.byTime).(*pageTimer).page
		delete(t.byPage, page)
		pages = append(pages, page)
	}
	return pages
}

// timerHeap is a heap.Interface with the earliest timer on top.
type timerHeap []*pageTimer

func (h timerHeap) Len() int { return len(h) }

func (h timerHeap) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].due, h[j].due), cmp.Compare(h[i].page, h[j].page)) < 0
}

func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *timerHeap) Push(x any) {
	timer := x.(*pageTimer)
	timer.index = len(*h)
	*h = append(*h, timer)
}

func (h *timerHeap) Pop() any {
	last := len(*h) - 1
	timer := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return timer
}
