package linear

import (
	"cmp"
	"container/heap"
	"fmt"
	"math"
	"math/big"
	"slices"
	"sort"

	"github.com/anishathalye/porcupine"
)

// In a cluster a lost call may take effect at any later time. Porcupine tries the oldest call first,
// so with a dozen of them it no longer decides even a short history. This search prefers orders in
// which few take effect. Porcupine then confirms the order that it has found.

const (
	maxClients = 8
	// maxPrefixes bounds the time and the memory of a search.
	maxPrefixes = 500_000
	// A prefix scores a point for each answered call. A lost call costs points, and more where the
	// next response does not need it, or for every agePerPoint responses since its client gave up.
	lostCost, needlessCost, maxAgeCost = 3, 6, 12
	agePerPoint                        = 8
)

// delays are how long after its client has given up a lost call may take effect, in microseconds, in
// each round of the search. Without a bound, the ways to spend all earlier lost calls multiply through
// the whole history. An order within a bound is also one without it, so only the last round can refute.
var delays = []int64{0, 3e6, unbounded}

const unbounded = math.MaxInt64 / 2

// position is how many answered calls of each client have been placed, and the state after them.
type position struct {
	placed [maxClients]int
	state  modelState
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
	letters  *op           // the last listing of the dead letters, or nil
	delay    int64         // one of delays
	open     attempts
	seen     map[position][]*big.Int
	count    int
}

// findOrder returns the answered calls and those lost calls that take effect, one after the other. It
// fails with ErrUndecided, or with another error if there is no order.
func (m *cellModel) findOrder(ops []*op) (order []porcupine.Operation, err error) {
	for _, delay := range delays {
		if order, err = m.newSearch(ops, delay).run(); err == nil {
			break
		}
	}
	return order, err
}

func (m *cellModel) newSearch(ops []*op, delay int64) *search {
	s := &search{model: m, delay: delay, seen: map[position][]*big.Int{}}
	for _, o := range ops {
		if o.lost {
			s.lost = append(s.lost, o)
		} else {
			s.answered[o.client], s.returns = append(s.answered[o.client], o), append(s.returns, o.ret)
		}
		if o.kind == opDeadLetters && !o.lost {
			s.letters = o
		}
		if o.kind == opRead && len(o.log) > len(s.read[o.part]) {
			s.read[o.part] = o.log
		}
	}
	slices.Sort(s.returns)
	slices.SortStableFunc(s.lost, func(a, b *op) int { return cmp.Compare(b.ended, a.ended) })
	return s
}

func (s *search) run() ([]porcupine.Operation, error) {
	s.add(&prefix{position: position{state: newState()}, used: new(big.Int)})
	var stuck *op
	var before modelState
	for len(s.open) > 0 && s.count < maxPrefixes {
		a := heap.Pop(&s.open).(attempt)
		p := a.prefix
		due := s.due(p)
		if due == nil {
			return p.order()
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

// pending returns how many lost calls, from the latest on, are not too old to take effect at a position.
func (s *search) pending(at *position) int {
	var now int64
	for client, n := range at.placed {
		if n > 0 {
			now = max(now, s.answered[client][n-1].call)
		}
	}
	return sort.Search(len(s.lost), func(i int) bool { return s.lost[i].ended+s.delay < now })
}

// queueLost queues the next lost call from an index on that could follow a prefix.
func (s *search) queueLost(p *prefix, from int, due *op) {
	for i, end := from, s.pending(&p.position); i < end; i++ {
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
		if next == a.state {
			continue
		}
		score := a.priority
		if next.log != a.state.log { // the final read has confirmed it
			score = a.score + 1
		}
		s.add(&prefix{position: position{a.placed, next}, used: used, score: score, parent: a.prefix, last: &o})
	}
}

// contradicts reports whether a state cannot lead to what the final reads have seen. Logs only grow, and
// a message becomes a dead letter when the cursor passes it, or never.
func (s *search) contradicts(st *modelState) bool {
	for p, log := range st.log {
		if n := min(len(log), len(s.read[p])); log[:n] != s.read[p][:n] {
			return true
		}
	}
	if s.letters == nil {
		return false
	}
	var sum uint64
	for _, l := range s.letters.letters {
		if l.offset <= st.cursors[l.part][l.group].committed {
			sum += deadLetterKey(l.part, l.group, l.offset)
		}
	}
	return sum != st.deadLetters
}

// add queues a prefix, unless it has no future, or another has reached its position with a subset of the
// lost calls that still matter.
func (s *search) add(p *prefix) {
	var extra big.Int
	pending := s.pending(&p.position)
	covers := func(used *big.Int) bool {
		return extra.AndNot(used, p.used).Sign() == 0 || int(extra.TrailingZeroBits()) >= pending
	}
	if s.contradicts(&p.state) || slices.ContainsFunc(s.seen[p.position], covers) {
		return
	}
	s.seen[p.position] = append(s.seen[p.position], p.used)
	s.count++
	heap.Push(&s.open, attempt{p, -1, p.score})
}

// order returns the calls of a prefix, after checking that each fits into its interval. It numbers them in
// place of their times, with which Porcupine would repeat the search.
func (p *prefix) order() ([]porcupine.Operation, error) {
	var ops []*op
	for ; p.parent != nil; p = p.parent {
		ops = append(ops, p.last)
	}
	slices.Reverse(ops)
	history, latest := operations(ops), int64(math.MinInt64)
	for i, o := range ops {
		if latest = max(latest, o.call); latest > o.ret {
			return nil, fmt.Errorf("the search has placed a call after its end: %s", o)
		}
		history[i].Call, history[i].Return = int64(i), int64(i)
	}
	return history, nil
}
