package broker

// fetchLine names a partition that fetches wait for; it need not exist yet.
type fetchLine struct {
	q    *queue
	name string
}

// fetchLines are the fetches that wait, by what they wait for. A push wakes
// all of them: unlike pops they take nothing away.
type fetchLines map[fetchLine]map[*waiter]bool

func (l *fetchLines) add(at fetchLine, w *waiter) {
	if *l == nil {
		*l = fetchLines{}
	}
	if (*l)[at] == nil {
		(*l)[at] = map[*waiter]bool{}
	}
	(*l)[at][w] = true
}

func (l fetchLines) remove(at fetchLine, w *waiter) {
	delete(l[at], w)
	if len(l[at]) == 0 {
		delete(l, at)
	}
}

// arrived tells those who wait for p.
func (l fetchLines) arrived(p *partition) {
	if len(l) == 0 || p.ord < 0 {
		return
	}
	for w := range l[fetchLine{p.q, p.name}] {
		w.rouse()
	}
}

// count is how many fetches wait.
func (l fetchLines) count() int {
	waiting := map[*waiter]bool{}
	for _, line := range l {
		for w := range line {
			waiting[w] = true
		}
	}
	return len(waiting)
}
