package broker

// fetchKey names a partition that fetches wait for; it need not exist yet.
type fetchKey struct {
	q    *queue
	name string
}

// fetchWaiters are the fetches that wait, by what they wait for. A push wakes
// all of them: unlike pops they take nothing away.
type fetchWaiters map[fetchKey]map[*waiter]bool

func (l *fetchWaiters) add(at fetchKey, w *waiter) {
	if *l == nil {
		*l = fetchWaiters{}
	}
	if (*l)[at] == nil {
		(*l)[at] = map[*waiter]bool{}
	}
	(*l)[at][w] = true
}

func (l fetchWaiters) remove(at fetchKey, w *waiter) {
	delete(l[at], w)
	if len(l[at]) == 0 {
		delete(l, at)
	}
}

// arrived tells those who wait for p.
func (l fetchWaiters) arrived(p *partition) {
	if len(l) == 0 || p.ordinal < 0 {
		return
	}
	for w := range l[fetchKey{p.queue, p.name}] {
		w.wake()
	}
}

// count is how many fetches wait.
func (l fetchWaiters) count() int {
	waiting := map[*waiter]bool{}
	for _, line := range l {
		for w := range line {
			waiting[w] = true
		}
	}
	return len(waiting)
}
