package broker

import (
	"fmt"
	"slices"
	"testing"

	"queend"
	"queend/segment"
)

// pushedMessage is what a test remembers of a message.
type pushedMessage struct {
	txn  string
	id   queend.ID
	time int64
}

// unevenTail returns a partition whose pushes end before, at and after the end of a piece.
func unevenTail() (s *state, p *partition, all []pushedMessage) {
	s, rec := newState(), newRecord(1)
	rec.add(&queueSet{id: 1, name: "q"})
	rec.add(&partitionNew{id: 1, queue: 1, name: "p"})
	s.applyRecord(rec.encoder.buf)
	for _, n := range []int{1, pieceMessages - 1, pieceMessages, 1, 1, pieceMessages + 1, 3 * pieceMessages} {
		rec = newRecord(rec.timestamp + 1)
		appendPushed(&rec.encoder, 1, queend.Offset(len(all)), n)
		for range n {
			m := segment.Message{ID: queend.ID{byte(len(all))}, TxnID: fmt.Append(nil, "txn-", len(all)), Time: rec.timestamp, Payload: make([]byte, 5*n)}
			appendMessage(&rec.encoder, &m)
			all = append(all, knownOf(m))
		}
		s.applyRecord(rec.encoder.buf)
	}
	return s, s.partitions.get(1), all
}

func knownOf(m segment.Message) pushedMessage { return pushedMessage{string(m.TxnID), m.ID, m.Time} }

func TestATailFindsEveryMessageByOffsetAndByTime(t *testing.T) {
	_, p, sent := unevenTail()
	all := p.currentTail()
	for i, want := range sent {
		off := queend.Offset(i)
		if m := all.message(off); m.Offset != off || knownOf(m) != want || all.timeAt(off) != want.time {
			t.Fatalf("offset %d has %+v, want %+v", off, m, want)
		}
		first := slices.IndexFunc(sent, func(k pushedMessage) bool { return k.time >= want.time })
		if got := all.firstAt(want.time); got != queend.Offset(first) {
			t.Fatalf("the push of offset %d begins at %d, want %d", off, got, first)
		}
	}
	if got := all.firstAt(p.lastPush + 1); got != p.end {
		t.Errorf("a time behind the last push is at %d, want the end", got)
	}
}

func TestATailCutAnywhereKeepsTheRestAndLeavesItsCopiesAlone(t *testing.T) {
	s, p, sent := unevenTail()
	whole := p.currentTail()
	for cut := range p.end + 1 {
		s.shortenTail(p, cut)
		for _, read := range []tail{p.currentTail(), whole} {
			var got []pushedMessage
			var e encoder
			for m := range read.messages(cut) {
				if m.Offset != cut+queend.Offset(len(got)) {
					t.Fatalf("cut at %d: message %d has offset %d", cut, len(got), m.Offset)
				}
				got = append(got, knownOf(m))
				appendMessage(&e, &m)
			}
			if counted := s.tailBytes.Load(); !slices.Equal(got, sent[cut:]) || counted != int64(len(e.buf)) {
				t.Fatalf("cut at %d: %d bytes are counted as %d, of %v", cut, len(e.buf), counted, got)
			}
		}
		if knownOf(whole.message(0)) != sent[0] || p.currentTail().holds(cut-1) {
			t.Fatalf("cut at %d: the copy has changed, or the tail has not", cut)
		}
	}
	if p.tail != nil {
		t.Error("an empty tail is kept")
	}
}
