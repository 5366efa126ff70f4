package linear

import (
	"fmt"
	"hash/maphash"
	"math"

	"github.com/anishathalye/porcupine"
)

const (
	parts  = 2
	groups = 2
)

// slack, in microseconds, widens the interval in which a lease may expire, because timestamps
// are rounded.
const slack = 2000

// cursor is the state of one group on one partition. Expiry is not stored: each operation
// derives it from its own time.
type cursor struct {
	committed int32
	lease     int32 // 0: none; negative: from a pop whose response was lost
	batchEnd  int32
	lo, hi    int64 // bounds of the lease's expiry time
	retry     int32
	// The last delivered span and how often it was delivered, 0: none.
	start, end, attempts int32
	expiries             int32 // of the earlier leases of that span
	// The last lease whose batch was settled completely (R34).
	settled                int32
	settledFrom, settledTo int32
}

// modelState is the model of one queue. It stores logs as strings of two bytes per message, so that it
// is comparable.
type modelState struct {
	log         [parts]string
	cursors     [parts][groups]cursor
	deadLetters uint64 // sum of deadLetterKey over the dead letters
}

// cellModel is the sequential model of a queue with its options.
type cellModel struct {
	retryLimit int32
	dlqOn      bool
}

// number appends a message number to a log.
func number(log string, msg int) string { return log + string([]byte{byte(msg >> 8), byte(msg)}) }

func numbers(log string) []int {
	all := make([]int, len(log)/2)
	for i := range all {
		all[i] = int(log[2*i])<<8 | int(log[2*i+1])
	}
	return all
}

// find returns the offset of a message, or -1. Ids are unique, because the dedup window is longer
// than a history.
func find(log string, msg int) int32 {
	for i := 0; i < len(log); i += 2 {
		if log[i] == byte(msg>>8) && log[i+1] == byte(msg) {
			return int32(i / 2)
		}
	}
	return -1
}

// deadLetterKey returns a dead letter's contribution to state.deadLetters.
func deadLetterKey(part, group int, offset int32) uint64 {
	x := uint64(part)<<40 | uint64(group)<<32 | uint64(uint32(offset)) + 1
	x *= 0x9E3779B97F4A7C15
	return x ^ x>>29
}

func newState() modelState {
	var s modelState
	for p := range s.cursors {
		for g := range s.cursors[p] {
			s.cursors[p][g].committed = -1
		}
	}
	return s
}

var hashSeed = maphash.MakeSeed()

// porcupine returns the model in the form of the checker.
func (m *cellModel) porcupine() porcupine.Model {
	nm := porcupine.NondeterministicModel{
		Init: func() []any { return []any{newState()} },
		Step: func(s, input, _ any) []any {
			var out []any
			for _, next := range m.step(s.(modelState), input.(*op)) {
				out = append(out, next)
			}
			return out
		},
		Equal:             func(a, b any) bool { return a.(modelState) == b.(modelState) },
		Hash:              func(s any) uint64 { return maphash.Comparable(hashSeed, s.(modelState)) },
		DescribeOperation: func(input, _ any) string { return input.(*op).String() },
		DescribeState:     func(s any) string { return s.(modelState).String() },
	}
	return nm.ToModel()
}

func (s modelState) String() string {
	text := ""
	for p := range s.cursors {
		text += fmt.Sprintf("p%d end=%d", p, s.end(p))
		for g, l := range s.cursors[p] {
			text += fmt.Sprintf(" g%d{c=%d L%d..%d ends %d-%d r=%d a=%d@%d-%d settled L%d %d-%d}",
				g, l.committed, l.lease, l.batchEnd, l.lo/1000, l.hi/1000, l.retry, l.attempts, l.start, l.end, l.settled, l.settledFrom, l.settledTo)
		}
		text += "\n  "
	}
	return text
}

// end is the offset the next message gets.
func (s *modelState) end(p int) int32 { return int32(len(s.log[p]) / 2) }

// step returns every state that an operation may lead to, or none if its response is impossible.
// An operation without a response may have had no effect.
func (m *cellModel) step(s modelState, o *op) []modelState {
	var out []modelState
	if o.lost {
		out = append(out, s)
	}
	switch o.kind {
	case opPush:
		out = append(out, s.push(o)...)
	case opPop:
		out = append(out, s.pop(o)...)
	case opAck:
		out = append(out, m.ack(s, o)...)
	case opExtend, opRelease:
		out = append(out, s.renew(o)...)
	case opTxn:
		out = append(out, m.txn(s, o)...)
	case opRead:
		if s.log[o.part] == o.log {
			out = append(out, s)
		}
	case opDeadLetters:
		if s.deadLetters == o.sum {
			out = append(out, s)
		}
	}
	return out
}

// mayLive and mayDead report whether the lease can be live, or expired, while o runs.
func (l *cursor) mayLive(o *op) bool { return l.lease != 0 && o.call < l.hi }
func (l *cursor) mayDead(o *op) bool { return l.lease == 0 || o.ret >= l.lo }

// latestExpiry returns the time by which a lease that o grants or extends has expired.
func (o *op) latestExpiry() int64 {
	if o.late {
		return math.MaxInt64
	}
	return o.ret + o.seconds*1e6 + slack
}

// seenLive and seenDead narrow the expiry interval after o has found the lease live or expired.
func (l cursor) seenLive(o *op) cursor {
	l.lo = max(l.lo, o.call)
	return l
}

func (l cursor) seenDead(o *op) cursor {
	l.hi = min(l.hi, o.ret)
	return l
}

// push stores the messages that are not duplicates (R1, R80, R81).
func (s modelState) push(o *op) []modelState {
	for i, msg := range o.msgs {
		at := find(s.log[o.part], msg)
		want := pushResult{at >= 0, at}
		if at < 0 {
			want.offset = s.end(o.part)
			s.log[o.part] = number(s.log[o.part], msg)
		}
		if !o.lost && o.pushed[i] != want {
			return nil
		}
	}
	return []modelState{s}
}

// pop models a claim (R2, R3, R6, R7, R10).
func (s modelState) pop(o *op) []modelState {
	switch {
	case o.lost:
		return s.lostPop(o)
	case len(o.runs) == 0:
		return s.emptyPop(o)
	}
	left := int32(o.batch)
	for _, r := range o.runs {
		l := s.cursors[r.part][o.group]
		n := int32(len(r.msgs) / 2)
		first := l.committed + 1
		if !l.mayDead(o) || o.part >= 0 && o.part != r.part || r.first != first || n != min(left, s.end(r.part)-first) || n == 0 ||
			s.log[r.part][2*first:2*(first+n)] != r.msgs {
			return nil
		}
		left -= n
		l = l.claim(o, o.got, n)
		want := l.attempts
		if o.auto {
			want = 1
		}
		if r.attempt != want {
			return nil
		}
		s.cursors[r.part][o.group] = l
	}
	return []modelState{s}
}

// claim is the cursor after a claim of n messages.
func (l cursor) claim(o *op, lease int32, n int32) cursor {
	from, last := l.committed+1, l.committed+n
	if o.auto {
		next := cursor{committed: last, settled: l.settled, settledFrom: l.settledFrom, settledTo: l.settledTo}
		if l.end > last { // the rest of the span keeps its count (R9)
			next.start, next.end, next.attempts = l.start, l.end, l.attempts
		}
		return next
	}
	if l.attempts > 0 && from >= l.start && from <= l.end {
		l.attempts++
		l.expiries = l.losses()
	} else {
		l.attempts, l.expiries = 1, 0
	}
	l.start, l.end, l.batchEnd = from, last, last
	l.lease, l.lo, l.hi = lease, o.call+o.seconds*1e6-slack, o.latestExpiry()
	return l
}

// losses returns how many deliveries the next message has lost at most, once the lease has expired.
func (l *cursor) losses() int32 {
	if l.lease == 0 {
		return l.expiries
	}
	return l.expiries + 1
}

// mayWaitFor reports whether the broker may keep this partition apart from the lease of the other (A3).
func (l *cursor) mayWaitFor(other *cursor, o *op) bool {
	bothSuspect := l.losses() > 0 && other.expiries > 0
	return bothSuspect && max(l.losses(), other.expiries) > 1 && other.mayLive(o)
}

// emptyPop requires a moment at which none of the pop's partitions can deliver.
func (s modelState) emptyPop(o *op) []modelState {
	for p := range parts {
		if o.part >= 0 && o.part != p {
			continue
		}
		l := &s.cursors[p][o.group]
		if l.committed+1 >= s.end(p) || l.mayWaitFor(&s.cursors[parts-1-p][o.group], o) {
			continue
		}
		if !l.mayLive(o) {
			return nil
		}
		*l = l.seenLive(o)
	}
	return []modelState{s}
}

// lostPop models a pop whose response was lost, so its lease ID is unknown. If the client
// disconnected, the broker may also undo the claim at any time (R11).
func (s modelState) lostPop(o *op) []modelState {
	orders := [][]int{{0}, {1}, {0, 1}, {1, 0}}
	var out []modelState
	for _, order := range orders {
		if len(order) > o.partitions || o.part >= 0 && (len(order) > 1 || order[0] != o.part) {
			continue
		}
		kept, back, possible := s, s, true
		left := int32(o.batch)
		for _, p := range order {
			l := s.cursors[p][o.group]
			n := min(left, s.end(p)-l.committed-1)
			if !l.mayDead(o) || n == 0 {
				possible = false
				break
			}
			left -= n
			claimed := l.claim(o, o.got, n)
			kept.cursors[p][o.group] = claimed
			// The lease is live until the claim is undone, which restores the previous delivered
			// span.
			claimed.lo, claimed.start, claimed.end, claimed.attempts = 0, l.start, l.end, l.attempts
			back.cursors[p][o.group] = claimed
		}
		if !possible {
			continue
		}
		out = append(out, kept)
		if o.hungUp && !o.auto {
			out = append(out, back)
		}
	}
	return out
}

// renew extends or releases the live cursors of a lease (R16, A6).
func (s modelState) renew(o *op) []modelState {
	type fork struct {
		s     modelState
		count int
	}
	forks := []fork{{s, 0}}
	for p := range parts {
		for g := range groups {
			l := s.cursors[p][g]
			if l.lease != o.lease {
				continue
			}
			var next []fork
			for _, f := range forks {
				if l.mayDead(o) {
					dead := f
					dead.s.cursors[p][g] = l.seenDead(o)
					next = append(next, dead)
				}
				if l.mayLive(o) {
					f.count++
					f.s.cursors[p][g] = l.renewed(o)
					next = append(next, f)
				}
			}
			forks = next
		}
	}
	var out []modelState
	for _, f := range forks {
		if o.lost || f.count == o.count {
			out = append(out, f.s)
		}
	}
	return out
}

func (l cursor) renewed(o *op) cursor {
	if o.kind == opRelease {
		l.lease, l.batchEnd, l.lo, l.hi = 0, 0, 0, 0
		return l
	}
	l = l.seenLive(o)
	l.lo = max(l.lo, o.call+o.seconds*1e6-slack)
	l.hi = max(l.hi, o.latestExpiry())
	return l
}
