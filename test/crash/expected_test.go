//go:build linux

package crash

import (
	"maps"
	"slices"
	"strings"

	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
)

// partitionKey names a partition, and reader a consumer group on it.
type partitionKey struct{ queue, part string }

type reader struct {
	partitionKey
	group string
}

// expectedState is what a history implies about the stored state. Queues with retention may
// have lost consumed messages, and spooled messages have no order relative to others.
type expectedState struct {
	seen        map[partitionKey]map[int64]string // offsets that a response has revealed, with their IDs
	ids         map[partitionKey]map[string]bool  // all ids that were sent; true: stored for certain
	atomic      [][]item                          // requests that must be stored atomically
	readers     map[reader]*progress
	deadLetters map[address]*expectedDeadLetter
	replays     []*event
	txns        []*event // transactions without a response
	leases      []int64  // possible values of the configured queue's leaseTime
	paused      []bool   // possible states of the group on pausedQueue
	purged      int64    // retainedQueue certainly begins here or later
	after       []ordered
	clash       []string // offsets that had two ids
}

// progress lists the possible committed offsets of a group.
type progress struct {
	floor  int64   // certainly committed
	maybe  []int64 // other possible offsets
	unsure bool    // any higher offset is possible
}

// address is a message in a group.
type address struct {
	reader
	txn string
}

// expectedDeadLetter is a message that a group dead-lettered, or may have.
type expectedDeadLetter struct {
	offset   int64
	certain  bool
	replayed int // 0: no, 1: perhaps, 2: certainly
}

// ordered states that the message txn must be stored after offset, because it was sent after
// the response that reported that offset.
type ordered struct {
	partitionKey
	txn    string
	offset int64
}

const (
	retainedQueue = "kept"
	spooledQueue  = "spool"
	optionsQueue  = "conf"
	pausedQueue   = "held"
)

func (h *history) expectedState() *expectedState {
	f := &expectedState{
		seen: map[partitionKey]map[int64]string{}, ids: map[partitionKey]map[string]bool{},
		readers: map[reader]*progress{}, deadLetters: map[address]*expectedDeadLetter{}, paused: []bool{false},
	}
	for _, e := range h.events {
		f.add(h, e)
	}
	return f
}

func (f *expectedState) add(h *history, e *event) {
	done := e.done != never
	if done && e.Refused != "" {
		for _, it := range e.Items { // not stored by this one
			f.id(partitionKey{it.Queue, it.Part}, it.Txn, false)
		}
		return
	}
	switch e.Op {
	case "push":
		f.addPush(h, e, done)
	case "pop":
		f.addPop(e, done)
	case "ack", "skip":
		f.addAcks(e, done)
	case "pause":
		if done {
			f.paused = nil
		}
		f.paused = append(f.paused, e.On)
	case "purge":
		if done {
			f.purged = e.call.N
		}
	case "transaction":
		for _, it := range e.Items {
			f.id(partitionKey{it.Queue, it.Part}, it.Txn, done)
		}
		f.addAcks(e, done)
		if !done {
			f.atomic = append(f.atomic, e.Items)
			f.txns = append(f.txns, e)
		}
	case "letters":
		for _, l := range e.Letters {
			f.see(partitionKey{l.Queue, l.Part}, l.Offset, l.Txn)
		}
	case "replay":
		f.addReplay(e, done)
	case "configure":
		if e.Queue != optionsQueue {
			return
		}
		if done {
			f.leases = nil
		}
		f.leases = append(f.leases, e.call.N)
	}
}

func (f *expectedState) id(p partitionKey, txn string, certain bool) {
	if f.ids[p] == nil {
		f.ids[p] = map[string]bool{}
	}
	f.ids[p][txn] = f.ids[p][txn] || certain
}

func (f *expectedState) see(p partitionKey, offset int64, txn string) {
	if f.seen[p] == nil {
		f.seen[p] = map[int64]string{}
	}
	if old, ok := f.seen[p][offset]; ok && old != txn {
		f.clash = append(f.clash, old+" and "+txn)
	}
	f.seen[p][offset] = txn
	f.id(p, txn, true)
}

func (f *expectedState) addPush(h *history, e *event, done bool) {
	for i, it := range e.Items {
		p := partitionKey{it.Queue, it.Part}
		f.id(p, it.Txn, done)
		if done && e.Pushed[i].Status != produce.PushBuffered && e.Pushed[i].Offset >= 0 {
			f.see(p, e.Pushed[i].Offset, it.Txn)
		}
	}
	if done {
		return
	}
	f.atomic = append(f.atomic, e.Items)
	for _, it := range e.Items {
		p := partitionKey{it.Queue, it.Part}
		last := int64(-1)
		for _, before := range h.events {
			if before.Op != "push" || before.done > e.sent {
				continue
			}
			for i, other := range before.Items {
				if (partitionKey{other.Queue, other.Part}) == p && before.Refused == "" {
					last = max(last, before.Pushed[i].Offset)
				}
			}
		}
		f.after = append(f.after, ordered{p, it.Txn, last})
	}
}

func (f *expectedState) reader(r reader) *progress {
	if f.readers[r] == nil {
		f.readers[r] = &progress{floor: -1}
	}
	return f.readers[r]
}

func (f *expectedState) addPop(e *event, done bool) {
	if e.Auto && !done {
		for p := range f.ids {
			if p.queue == e.Queue {
				f.reader(reader{p, e.Group}).unsure = true
			}
		}
	}
	for _, m := range e.Messages {
		p := partitionKey{m.Queue, m.Part}
		f.see(p, m.Offset, m.Txn)
		r := f.reader(reader{p, e.Group})
		if e.Auto {
			r.floor = max(r.floor, m.Offset)
		}
	}
}

// addAcks records the acks of a call. Those for one partition all have the same signal.
func (f *expectedState) addAcks(e *event, done bool) {
	targets := map[reader]int64{}
	for i, a := range e.Acks {
		r := reader{partitionKey{a.Queue, a.Part}, e.Group}
		f.reader(r)
		if done && e.Op == "ack" && !e.Acked[i].Success {
			continue
		}
		filed := a.Signal == consume.DLQ || a.Signal == consume.Failed
		if filed && done && e.Op == "ack" && !e.Acked[i].DLQ || a.Signal == consume.Retry {
			continue
		}
		if filed {
			at := address{r, a.Txn}
			if f.deadLetters[at] == nil {
				f.deadLetters[at] = &expectedDeadLetter{offset: a.Offset}
			}
			f.deadLetters[at].certain = f.deadLetters[at].certain || done
		}
		targets[r] = max(targets[r], a.Offset)
	}
	for r, target := range targets {
		if p := f.reader(r); done {
			p.floor = max(p.floor, target)
		} else {
			p.maybe = append(p.maybe, target)
		}
	}
}

func (f *expectedState) addReplay(e *event, done bool) {
	it := e.Items[0]
	p := partitionKey{it.Queue, it.Part}
	at := address{reader{p, e.Group}, it.Txn}
	again := replayed + e.Of
	f.id(p, again, done)
	if l := f.deadLetters[at]; l != nil {
		l.replayed = max(l.replayed, 1)
		if done {
			l.replayed = 2
		}
	}
	if done {
		f.see(p, e.Pushed[0].Offset, again)
	}
	f.replays = append(f.replays, e)
}

// replayed is the prefix of the ids of replayed dead letters.
const replayed = "dlq:"

// original is the id that a payload was made from.
func (f *expectedState) original(txn string) string {
	id, again := strings.CutPrefix(txn, replayed)
	if !again {
		return txn
	}
	for _, e := range f.replays {
		if e.Of == id {
			return f.original(e.Items[0].Txn)
		}
	}
	return txn
}

// may reports whether the group's committed offset can be offset.
func (p *progress) may(offset, start int64) bool {
	return p.unsure && offset >= p.floor || offset == max(p.floor, start-1) ||
		slices.ContainsFunc(p.maybe, func(m int64) bool { return m > p.floor && offset == max(m, start-1) })
}

// partitions lists the partitions in a fixed order.
func (f *expectedState) partitions() []partitionKey {
	return slices.SortedFunc(maps.Keys(f.ids), func(a, b partitionKey) int {
		return strings.Compare(a.queue+"\x00"+a.part, b.queue+"\x00"+b.part)
	})
}
