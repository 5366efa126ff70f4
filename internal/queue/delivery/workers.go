package delivery

import (
	"iter"
	"net/netip"

	"queend"
	"queend/internal/state"
)

// Caller says who sent a pop. Every field may be zero.
type Caller struct {
	Worker  string     // the name that the client gave itself
	Address netip.Addr // without the port, which changes with every connection
	Subject string     // of its token
}

// Identity returns the part of c that tells workers apart: the name, or without one the address.
func (c Caller) Identity() Caller {
	if c.Worker != "" {
		return Caller{Worker: c.Worker}
	}
	return Caller{Address: c.Address}
}

// Worker is what the broker has observed of one worker in one group, or in one discovery label.
// None of it is logged, so a restart forgets it.
type Worker struct {
	Caller                  // the sender of its last pop
	Group    queend.GroupID // 0 if Label is set
	Label    *state.Label
	LastPoll int64

	Expired     int64 // leases that it has let expire
	Lately      int64 // recent expiries; reset once it ends forgivenAfter leases in a row in time
	LastExpired int64
	inTime      int64 // leases that it has ended since LastExpired
}

// forgivenAfter is how many leases in a row a worker must end in time to count as healthy again.
const forgivenAfter = 10

type workerKey struct {
	group   queend.GroupID
	label   *state.Label
	name    string
	address netip.Addr
}

// Polls records when a group or label was asked for messages.
type Polls struct {
	Last    int64 // the last pop, or 0 if there was none since the broker started
	LastAny int64 // the last pop that would take any partition
}

func (p *Polls) note(now int64, pinned bool) {
	p.Last = max(p.Last, now)
	if !pinned {
		p.LastAny = p.Last
	}
}

// NotePoll records a pop of a group, and returns its worker.
func (d *Dispatcher) NotePoll(g *state.Group, c *Caller, pinned bool, now int64) *Worker {
	Of(g).Polls.note(now, pinned)
	return d.noteWorker(g.ID, nil, c, now)
}

// NoteDiscovery is NotePoll for a label. It costs the same however many groups the label covers.
func (d *Dispatcher) NoteDiscovery(l *state.Label, c *Caller, now int64) *Worker {
	OfLabel(l).Polls.note(now, false)
	return d.noteWorker(0, l, c, now)
}

func (d *Dispatcher) noteWorker(g queend.GroupID, l *state.Label, c *Caller, now int64) *Worker {
	id := c.Identity()
	w := d.workers.use(workerKey{g, l, id.Worker, id.Address})
	w.Caller, w.Group, w.Label, w.LastPoll = *c, g, l, max(w.LastPoll, now)
	return w
}

// NoteHolder records that w has taken a lease, whose first partition belongs to g.
func (d *Dispatcher) NoteHolder(id queend.ID, g *state.Group, w *Worker) {
	if w.Label != nil {
		w = d.noteWorker(g.ID, nil, &w.Caller, w.LastPoll)
	}
	if l, ok := d.leases[id]; ok { // jobs with a timeout of 0 have left it already
		l.holder = w
	}
}

// NoteCutShort records that the holder of a lease wants a message to come back early, at end. A lease that
// runs out by then is not charged to it.
func (d *Dispatcher) NoteCutShort(id queend.ID, end int64) {
	if l, ok := d.leases[id]; ok {
		l.cutTo = max(l.cutTo, end)
	}
}

// chargeExpiry charges a lease that has expired to its holder, once for all of its partitions. A receive with a
// timeout of 0 has no time that it could exceed.
func (d *Dispatcher) chargeExpiry(id queend.ID, claimed, until int64) {
	l := d.leases[id]
	if l != nil && l.holder != nil && !l.expired && until > max(l.cutTo, claimed) {
		w := l.holder
		w.Expired++
		w.Lately++
		w.LastExpired, w.inTime, l.expired = until, 0, true
	}
}

// noteEnded credits a lease that has ended before it expired to its holder.
func (l *lease) noteEnded() {
	if w := l.holder; w != nil && !l.expired {
		if w.inTime++; w.inTime >= forgivenAfter {
			w.Lately = 0
		}
	}
}

// Holder returns who holds the lease of a cursor. Of a lease from before the last start, only the
// worker's name is known.
func (d *Dispatcher) Holder(cur *state.Cursor) Caller {
	return d.HolderOf(cur.Inflight.Lease, cur.Inflight.Worker)
}

// HolderOf is Holder for a lease and the worker's name that is stored with it.
func (d *Dispatcher) HolderOf(lease queend.ID, worker string) Caller {
	if l := d.leases[lease]; l != nil && l.holder != nil {
		return l.holder.Caller
	}
	return Caller{Worker: worker}
}

// Workers returns the workers that have popped most recently. Their groups may have been deleted.
func (d *Dispatcher) Workers() []*Worker { return d.workers.values() }

// WaitingWorkers yields the worker of each long poll. As with any Go map, polls may come and go
// meanwhile, so the caller may release the lock between two of them.
func (d *Dispatcher) WaitingWorkers() iter.Seq[*Worker] {
	return func(yield func(*Worker) bool) {
		for _, w := range d.waiters {
			if w.Worker != nil && !yield(w.Worker) {
				return
			}
		}
	}
}

// Demand sums up the pops that ask for the messages of a group, discovery pops included.
type Demand struct {
	LastPoll, LastPollAny int64 // as in Polls
	Waiting, WaitingAny   int   // parked pops, and those of them that would take any partition
}

// DemandOf returns the demand for the messages of a group.
func DemandOf(g *state.Group) Demand {
	own := Of(g)
	s := Demand{own.Polls.Last, own.Polls.LastAny, CountParked(g), len(own.Waiters.Waiters)}
	for _, l := range own.labels {
		label := OfLabel(l)
		s.LastPoll, s.LastPollAny = max(s.LastPoll, label.Polls.Last), max(s.LastPollAny, label.Polls.Last)
		s.Waiting += len(label.Waiters.Waiters)
		s.WaitingAny += len(label.Waiters.Waiters)
	}
	return s
}
