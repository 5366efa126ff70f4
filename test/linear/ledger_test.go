package linear

import (
	"fmt"
	"sync"

	"queend/internal/queue/consume"
	"queend/internal/state"
)

// groupKey names a consumer group on a partition.
type groupKey struct{ queue, part, group string }

// hold is a batch that a client may still hold under a lease.
type hold struct {
	res    *consume.PopResult
	got    int64 // when the pop's response arrived
	until  int64 // the lease cannot expire before this time
	ending bool  // a call that may end the lease has started
}

// groupRecord is the known deliveries of one group on one partition.
type groupRecord struct {
	holds     []*hold
	delivered map[string]int64  // id: offset
	done      map[string]string // by ID: how it was settled; it must never be delivered again
}

// ledger records what all clients of a stress run have observed.
type ledger struct {
	mu          sync.Mutex
	ids         int
	pushed      map[string]groupKey
	places      map[groupKey]map[int64]string // offset: id
	groups      map[groupKey]*groupRecord
	disruptions map[groupKey]*disruption // by queue and group
}

// disruption tracks administrative calls that can end a group's leases on a queue.
type disruption struct {
	running int
	ended   int64 // when the last one finished
}

func newLedger() *ledger {
	return &ledger{pushed: map[string]groupKey{}, places: map[groupKey]map[int64]string{}, groups: map[groupKey]*groupRecord{}, disruptions: map[groupKey]*disruption{}}
}

func (l *ledger) newID() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ids++
	return fmt.Sprint("m", l.ids)
}

func (l *ledger) size() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ids
}

// stored records a message that an exact queue must deliver. offset is -1 if it is unknown.
func (l *ledger) stored(id string, at groupKey, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pushed[id] = at
	if offset >= 0 {
		l.place(at, offset, id)
	}
}

// place records the message at an offset.
func (l *ledger) place(at groupKey, offset int64, id string) (was string, fits bool) {
	if l.places[at] == nil {
		l.places[at] = map[int64]string{}
	}
	was, known := l.places[at][offset]
	if !known {
		l.places[at][offset] = id
	}
	return was, !known || was == id
}

func (l *ledger) line(k groupKey) *groupRecord {
	if l.groups[k] == nil {
		l.groups[k] = &groupRecord{delivered: map[string]int64{}, done: map[string]string{}}
	}
	return l.groups[k]
}

// byPartition groups the messages of a pop by partition.
func byPartition(res *consume.PopResult) map[groupKey][]*consume.Delivered {
	all := map[groupKey][]*consume.Delivered{}
	for i := range res.Messages {
		m := &res.Messages[i]
		k := groupKey{m.Queue, m.Partition, res.Group}
		all[k] = append(all[k], m)
	}
	return all
}

// delivered checks and records the result of a pop, given the times of its request and
// response.
func (l *ledger) delivered(res *consume.PopResult, req *consume.PopRequest, asked, answered int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for k, messages := range byPartition(res) {
		n := l.line(k)
		for _, h := range n.holds {
			// The earlier lease was live throughout this pop.
			if !h.ending && h.got < asked && answered < h.until {
				return fmt.Errorf("%v: %s is delivered under %s while %s is live", k, messages[0].TxnID, res.LeaseID, h.res.LeaseID)
			}
		}
		var live []*hold
		for _, h := range n.holds {
			if answered < h.until && !h.ending {
				live = append(live, h)
			}
		}
		n.holds = live
		if !req.AutoAck {
			u := l.upsetOf(k.queue, k.group)
			n.holds = append(n.holds, &hold{
				res: res, got: answered, until: asked + req.LeaseSeconds*state.Second, ending: u.running > 0 || u.ended >= asked,
			})
		}
		for i, m := range messages {
			if i > 0 && m.Offset <= messages[i-1].Offset {
				return fmt.Errorf("%v: offset %d after %d", k, m.Offset, messages[i-1].Offset)
			}
			if !isExact(k.queue) {
				continue
			}
			id := string(m.TxnID)
			if how := n.done[id]; how != "" {
				return fmt.Errorf("%v: %s at %d comes again after it was %s", k, id, m.Offset, how)
			}
			if was, fits := l.place(groupKey{k.queue, k.part, ""}, int64(m.Offset), id); !fits {
				return fmt.Errorf("%v: offset %d is %s and was %s", k, m.Offset, id, was)
			}
			n.delivered[id] = int64(m.Offset)
			if req.AutoAck {
				n.done[id] = "consumed by its delivery"
			}
		}
	}
	return nil
}

// ending records that a batch's lease may have ended.
func (l *ledger) ending(res *consume.PopResult) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for k := range byPartition(res) {
		for _, h := range l.line(k).holds {
			h.ending = h.ending || h.res == res
		}
	}
}

func (l *ledger) upsetOf(queue, group string) *disruption {
	k := groupKey{queue, "", group}
	if l.disruptions[k] == nil {
		l.disruptions[k] = &disruption{}
	}
	return l.disruptions[k]
}

// disrupt runs a call that may end every lease of some groups on a queue.
func (l *ledger) disrupt(queue string, groups []string, now func() int64, do func() error) error {
	l.mu.Lock()
	for _, group := range groups {
		l.upsetOf(queue, group).running++
		for k, n := range l.groups {
			if k.queue != queue || k.group != group {
				continue
			}
			for _, h := range n.holds {
				h.ending = true
			}
		}
	}
	l.mu.Unlock()
	err := do()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, group := range groups {
		u := l.upsetOf(queue, group)
		u.running--
		u.ended = now()
	}
	return err
}

// settled records the messages that must never be delivered again: those completed below the
// lowest other signal of an accepted call (R23, R28).
func (l *ledger) settled(res *consume.PopResult, items []consume.AckItem, said []consume.AckResult) {
	l.mu.Lock()
	defer l.mu.Unlock()
	stopped := map[groupKey]bool{}
	for i := range items {
		m := &res.Messages[i]
		k := groupKey{m.Queue, m.Partition, res.Group}
		if items[i].Signal != consume.Completed {
			stopped[k] = true
		}
		if said[i].Success && !stopped[k] {
			l.line(k).done[string(m.TxnID)] = "completed"
		}
	}
}

// missing lists messages that a group never got.
func (l *ledger) missing() (all []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, at := range l.pushed {
		for _, group := range stressGroups {
			if _, ok := l.line(groupKey{at.queue, at.part, group}).delivered[id]; !ok {
				all = append(all, fmt.Sprintf("%s of %s/%s for %s", id, at.queue, at.part, group))
			}
		}
	}
	return all
}
