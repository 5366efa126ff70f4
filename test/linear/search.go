package linear

import (
	"container/heap"
	"fmt"
	"math"
	"math/big"
	"slices"

	"github.com/anishathalye/porcupine"
)

// In a cluster a lost call may take effect at any later time. Porcupine tries the oldest call first,
// so with a dozen of them it no longer decides even a short history. This search prefers orders in
// which few take effect. Its result tells Porcupine which ones to consider, and when.

const (
	maxClients = 8
	// maxPrefixes bounds the time and the memory of a search.
	maxPrefixes = 500_000
	// lostCost is how many answered calls a lost one must explain before its order is preferred.
	lostCost = 10
)

// position is how many answered calls of each client have been placed, and the state after them.
type position struct {
	placed [maxClients]int
	state  state
}

// prefix is the beginning of an order.
type prefix struct {
	position
	used   *big.Int // has a bit for each lost call that has taken effect
	score  int
	parent *prefix
	last   *op
	// revisit is set once the answered calls have been tried. The lost ones follow at a lower score.
	revisit bool
}

// prefixes is a heap with the highest score first.
type prefixes []*prefix

func (h prefixes) Len() int           { return len(h) }
func (h prefixes) Less(i, j int) bool { return h[i].score > h[j].score }
func (h prefixes) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *prefixes) Push(p any)        { *h = append(*h, p.(*prefix)) }

func (h *prefixes) Pop() (p any) {
	p, *h = (*h)[len(*h)-1], (*h)[:len(*h)-1]
	return p
}

// search is a best-first search for an order of the calls.
type search struct {
	model    *cellModel
	answered [maxClients][]*op
	lost     []*op
	open     prefixes
	seen     map[position][]*big.Int
	count    int
}

// findOrder returns the answered calls and those lost calls that take effect, each of the latter with
// a narrow interval. It fails with ErrUndecided, or with another error if there is no order.
func (m *cellModel) findOrder(ops []*op) ([]porcupine.Operation, error) {
	s := &search{model: m, seen: map[position][]*big.Int{}}
	for _, o := range ops {
		if o.lost {
			s.lost = append(s.lost, o)
		} else {
			s.answered[o.client] = append(s.answered[o.client], o)
		}
	}
	s.add(&prefix{position: position{state: newState()}, used: new(big.Int)})
	var stuck *op
	var before state
	for len(s.open) > 0 && s.count < maxPrefixes {
		p := heap.Pop(&s.open).(*prefix)
		due := s.due(p)
		if due == nil {
			return p.order(), nil
		}
		if stuck == nil || due.ret > stuck.ret {
			stuck, before = due, p.state
		}
		if p.revisit {
			s.addLost(p, due.ret)
			continue
		}
		s.addAnswered(p, due.ret)
		p.revisit, p.score = true, p.score-lostCost
		heap.Push(&s.open, p)
	}
	where := fmt.Sprintf("no order explains the call at %.3f ms: %s\nin a state such as %s", float64(stuck.call)/1000, stuck, before)
	if len(s.open) > 0 {
		return nil, fmt.Errorf("%w; so far %s", ErrUndecided, where)
	}
	return nil, fmt.Errorf("not linearizable: %s", where)
}

// due returns the answered call that has returned first among those that are not placed, or nil.
func (s *search) due(p *prefix) (first *op) {
	for client, calls := range s.answered {
		if i := p.placed[client]; i < len(calls) && (first == nil || calls[i].ret < first.ret) {
			first = calls[i]
		}
	}
	return first
}

// addAnswered adds each answered call that has begun by the deadline to a prefix.
func (s *search) addAnswered(p *prefix, deadline int64) {
	for client, calls := range s.answered {
		if i := p.placed[client]; i < len(calls) && calls[i].call <= deadline {
			placed := p.placed
			placed[client]++
			for _, next := range s.model.step(p.state, calls[i]) {
				s.add(&prefix{position: position{placed, next}, used: p.used, score: p.score + 1, parent: p, last: calls[i]})
			}
		}
	}
}

// addLost does the same for the lost calls.
func (s *search) addLost(p *prefix, deadline int64) {
	for i, lost := range s.lost {
		if lost.call > deadline || p.used.Bit(i) == 1 {
			continue
		}
		o, used := *lost, new(big.Int).SetBit(p.used, i, 1)
		o.ret = deadline
		for _, next := range s.model.step(p.state, &o) {
			s.add(&prefix{position: position{p.placed, next}, used: used, score: p.score, parent: p, last: &o})
		}
	}
}

// add queues a prefix, unless another has reached its position with a subset of its lost calls.
func (s *search) add(p *prefix) {
	var extra big.Int
	if slices.ContainsFunc(s.seen[p.position], func(used *big.Int) bool { return extra.AndNot(used, p.used).Sign() == 0 }) {
		return
	}
	s.seen[p.position] = append(s.seen[p.position], p.used)
	s.count++
	heap.Push(&s.open, p)
}

// order returns the calls of a prefix. The interval of a lost call begins with the latest call before it.
func (p *prefix) order() []porcupine.Operation {
	var ops []*op
	for ; p.parent != nil; p = p.parent {
		ops = append(ops, p.last)
	}
	slices.Reverse(ops)
	history, latest := operations(ops), int64(math.MinInt64)
	for i, o := range ops {
		if latest = max(latest, o.call); o.lost {
			history[i].Call = latest
		}
	}
	return history
}
