package delivery

import "queend/internal/state"

// FetchKey names a partition that fetches wait for. The partition need not exist yet.
type FetchKey struct {
	Queue     *state.Queue
	Partition string
}

// fetchWaiters holds the waiting fetches by partition. A push wakes all of them, because a fetch,
// unlike a pop, takes nothing from the others.
type fetchWaiters map[FetchKey]map[*Waiter]bool

func (l fetchWaiters) Add(at FetchKey, w *Waiter) {
	if l[at] == nil {
		l[at] = map[*Waiter]bool{}
	}
	l[at][w] = true
}

func (l fetchWaiters) Remove(at FetchKey, w *Waiter) {
	delete(l[at], w)
	if len(l[at]) == 0 {
		delete(l, at)
	}
}

// arrived wakes the fetches that wait for p.
func (l fetchWaiters) arrived(p *state.Partition) {
	if len(l) == 0 || !p.Listed {
		return
	}
	for w := range l[FetchKey{p.Queue, p.Name}] {
		w.wake()
	}
}

// count returns how many fetches wait.
func (l fetchWaiters) count() int {
	waiting := map[*Waiter]bool{}
	for _, line := range l {
		for w := range line {
			waiting[w] = true
		}
	}
	return len(waiting)
}
