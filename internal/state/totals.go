package state

import "queend/internal/disk/codec"

// Totals count requests and messages since the data directory was created.
type Totals struct {
	PushRequests, PushMessages uint64
	PopRequests, PopMessages   uint64
	AckRequests, AckMessages   uint64
	AckFailed                  uint64
	Transactions, DeadLetters  uint64
}

// releasedTotals is how many numbers the releases write that keep no outcomes of jobs. They read any count of numbers,
// and a later version never writes this one. That shows without a new data format whether such a release has run on a
// directory, even if it has crashed (see State.OutcomesSince).
const releasedTotals = 9

// totalNumbers are the totals as they are stored. The last is State.OutcomesSince in a checkpoint, and 0 in the log.
type totalNumbers [releasedTotals + 1]uint64

func (t *Totals) numbers() totalNumbers {
	return totalNumbers{
		t.PushRequests, t.PushMessages, t.PopRequests, t.PopMessages, t.AckRequests, t.AckMessages,
		t.AckFailed, t.Transactions, t.DeadLetters,
	}
}

func (n *totalNumbers) totals() Totals {
	return Totals{n[0], n[1], n[2], n[3], n[4], n[5], n[6], n[7], n[8]}
}

// encode leaves out the zeros at the end, unless it must write what a release would.
func (n *totalNumbers) encode(e *codec.Encoder, keepsOutcomes bool) {
	count := releasedTotals
	if keepsOutcomes {
		count = len(n)
		for count > 0 && n[count-1] == 0 {
			count--
		}
		if count == releasedTotals {
			count++
		}
	}
	e.Uint(uint64(count))
	for _, number := range n[:count] {
		e.Uint(number)
	}
}

func (n *totalNumbers) decode(d *codec.Decoder) (keepsOutcomes bool) {
	count := d.Count(1)
	for i := range count {
		number := d.Uint()
		if i < len(n) {
			n[i] = number
		}
	}
	return count != releasedTotals
}

// Counted adds the requests and messages of its record to the totals.
type Counted struct {
	Totals
	keepsOutcomes bool `dump:"-"` // the program that has made the record does
}

func (v *Counted) encode(e *codec.Encoder) {
	e.Byte(kindCounted)
	numbers := v.numbers()
	numbers.encode(e, v.keepsOutcomes)
}

func (v *Counted) decode(d *codec.Decoder) {
	var numbers totalNumbers
	v.keepsOutcomes = numbers.decode(d)
	v.Totals = numbers.totals()
}

func (v *Counted) apply(s *State, timestamp int64) {
	sum := s.Totals.numbers()
	for i, n := range v.numbers() {
		sum[i] += n
	}
	s.Totals = sum.totals()
	if !v.keepsOutcomes {
		s.OutcomesSince = 0
	} else if s.OutcomesSince == 0 {
		s.OutcomesSince = timestamp
	}
}

// movesGroup reports whether an event of a release can make a group pass messages. A release counts no seek or skip, so
// later versions add a Counted to every record with such an event, even an empty one.
func movesGroup(kind byte) bool {
	return kind == kindCursorSet || kind == kindCursorGone || kind == kindGroupSet || kind == kindGroupFiltered
}

// authorship recognizes a record of a release by the lack of that Counted.
type authorship struct{ movesGroup, counted bool }

func (a *authorship) note(kind byte) {
	a.movesGroup, a.counted = a.movesGroup || movesGroup(kind), a.counted || kind == kindCounted
}

func (a *authorship) apply(s *State) {
	if a.movesGroup && !a.counted {
		s.OutcomesSince = 0
	}
}

func (s *State) snapshotTotals(e *codec.Encoder) {
	numbers := s.Totals.numbers()
	numbers[releasedTotals] = uint64(s.OutcomesSince)
	numbers.encode(e, s.OutcomesSince != 0)
}

func (s *State) loadTotals(d *codec.Decoder) {
	var numbers totalNumbers
	numbers.decode(d)
	s.Totals, s.OutcomesSince = numbers.totals(), int64(numbers[releasedTotals])
}
