package broker

import (
	"fmt"
	"slices"
	"testing"

	"queend"
	"queend/segment"
)

// unevenLane has pushes that end before, at and behind the end of a piece.
func unevenLane(t *testing.T) *lane1 {
	c := newClock()
	l := newLane(t, openTest(t, testConfig(t.TempDir(), c)), c, DefaultOptions())
	for _, n := range []int{1, pieceMessages - 1, pieceMessages, 1, 1, pieceMessages + 1, 3 * pieceMessages} {
		txns := make([]string, n)
		for i := range txns {
			txns[i] = fmt.Sprint("txn-", len(l.all)+i)
		}
		l.push(5*n, txns...)
	}
	return l
}

func knownOf(m segment.Message) known { return known{string(m.TxnID), m.ID, m.Time} }

func TestATailFindsEveryMessageByOffsetAndByTime(t *testing.T) {
	l := unevenLane(t)
	all := l.p().currentTail()
	for i, want := range l.all {
		off := queend.Offset(i)
		if m := all.message(off); m.Offset != off || knownOf(m) != want || all.timeAt(off) != want.time {
			t.Fatalf("offset %d has %+v, want %+v", off, m, want)
		}
		first := slices.IndexFunc(l.all, func(k known) bool { return k.time >= want.time })
		if got := all.firstAt(want.time); got != queend.Offset(first) {
			t.Fatalf("the push of offset %d begins at %d, want %d", off, got, first)
		}
	}
	if got := all.firstAt(l.p().lastPush + 1); got != l.p().end {
		t.Errorf("a time behind the last push is at %d, want the end", got)
	}
}

func TestATailCutAnywhereKeepsTheRestAndLeavesItsCopiesAlone(t *testing.T) {
	l := unevenLane(t)
	p, whole := l.p(), l.p().currentTail()
	defer func() { p.tail = &whole }() // for the flush at the close
	for cut := range p.end + 1 {
		l.b.engine.state.shortenTail(p, cut)
		for _, read := range []tail{p.currentTail(), whole} {
			var got []known
			var e encoder
			for m := range read.messages(cut) {
				if m.Offset != cut+queend.Offset(len(got)) {
					t.Fatalf("cut at %d: message %d has offset %d", cut, len(got), m.Offset)
				}
				got = append(got, knownOf(m))
				appendMessage(&e, &m)
			}
			if counted := l.b.engine.state.tailBytes.Load(); !slices.Equal(got, l.all[cut:]) || counted != int64(len(e.buf)) {
				t.Fatalf("cut at %d: %d bytes are counted as %d, of %v", cut, len(e.buf), counted, got)
			}
		}
		if knownOf(whole.message(0)) != l.all[0] || p.currentTail().holds(cut-1) {
			t.Fatalf("cut at %d: the copy has changed, or the tail has not", cut)
		}
	}
	if p.tail != nil {
		t.Error("an empty tail is kept")
	}
}
