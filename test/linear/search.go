package linear

import (
	"cmp"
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
	// A prefix scores a point for each answered call. A lost call costs points, and more where the
	// next response does not need it, or for every agePerPoint responses since its client gave up.
	lostCost, needlessCost, maxAgeCost = 3, 6, 12
	agePerPoint                        = 8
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
}

// attempt is work on a prefix that is still to do: adding the answered calls, or one lost call.
type attempt struct {
	*prefix
	lost     int // index in search.lost, or -1
	priority int
}

// attempts is a heap with the highest priority first.
type attempts []attempt

func (h attempts) Len() int           { return len(h) }
func (h attempts) Less(i, j int) bool { return h[i].priority > h[j].priority }
func (h attempts) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *attempts) Push(a any)        { *h = append(*h, a.(attempt)) }

func (h *attempts) Pop() (a any) {
	a, *h = (*h)[len(*h)-1], (*h)[:len(*h)-1]
	return a
}

// search is a best-first search for an order of the calls.
type search struct {
	model    *cellModel
	answered [maxClients][]*op
	lost     []*op         // the latest first
	returns  []int64       // of the answered calls, sorted
	read     [parts]string // the longest that each log was seen
	open     attempts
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
			s.answered[o.client], s.returns = append(s.answered[o.client], o), append(s.returns, o.ret)
		}
		if o.kind == opRead && len(o.log) > len(s.read[o.part]) {
			s.read[o.part] = o.log
		}
	}
	slices.Sort(s.returns)
	slices.SortStableFunc(s.lost, func(a, b *op) int { return cmp.Compare(b.ended, a.ended) })
	s.add(&prefix{position: position{state: newState()}, used: new(big.Int)})
	var stuck *op
	var before state
	for len(s.open) > 0 && s.count < maxPrefixes {
		a := heap.Pop(&s.open).(attempt)
		p := a.prefix
		due := s.due(p)
		if due == nil {
			return p.order(), nil
		}
		if stuck == nil || due.ret > stuck.ret {
			stuck, before = due, p.state
		}
		if a.lost < 0 {
			s.addAnswered(p, due.ret)
		} else {
			s.addLost(a, due.ret)
		}
		s.queueLost(p, a.lost+1, due)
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

// queueLost queues the next lost call from an index on that could follow a prefix.
func (s *search) queueLost(p *prefix, from int, due *op) {
	for i := from; i < len(s.lost); i++ {
		if s.lost[i].call > due.ret || p.used.Bit(i) == 1 {
			continue
		}
		now, _ := slices.BinarySearch(s.returns, due.ret)
		then, _ := slices.BinarySearch(s.returns, s.lost[i].ended)
		cost := lostCost + min(max(now-then, 0)/agePerPoint, maxAgeCost)
		if len(s.model.step(p.state, due)) > 0 {
			cost += needlessCost
		}
		heap.Push(&s.open, attempt{p, i, p.score - cost})
		return
	}
}

// addLost lets a lost call take effect by the deadline.
func (s *search) addLost(a attempt, deadline int64) {
	o, used := *s.lost[a.lost], new(big.Int).SetBit(a.used, a.lost, 1)
	o.ret = deadline
	for _, next := range s.model.step(a.state, &o) {
		if next == a.state || s.contradicts(&next) {
			continue
		}
		score := a.priority
		if next.log != a.state.log { // the final read has confirmed it
			score = a.score + 1
		}
		s.add(&prefix{position: position{a.placed, next}, used: used, score: score, parent: a.prefix, last: &o})
	}
}

// contradicts reports whether a log differs from what a read has seen. Logs only grow.
func (s *search) contradicts(st *state) bool {
	for p, log := range st.log {
		if n := min(len(log), len(s.read[p])); log[:n] != s.read[p][:n] {
			return true
		}
	}
	return false
}

// add queues a prefix, unless another has reached its position with a subset of its lost calls.
func (s *search) add(p *prefix) {
	var extra big.Int
	if slices.ContainsFunc(s.seen[p.position], func(used *big.Int) bool { return extra.AndNot(used, p.used).Sign() == 0 }) {
		return
	}
	s.seen[p.position] = append(s.seen[p.position], p.used)
	s.count++
	heap.Push(&s.open, attempt{p, -1, p.score})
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
