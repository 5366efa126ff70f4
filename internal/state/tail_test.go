package state

import (
	"fmt"
	"slices"
	"testing"

	"queend"
	"queend/internal/disk/codec"
	"queend/segment"
)

// pushedMessage is what a test remembers of a message.
type pushedMessage struct {
	txn  string
	id   queend.ID
	time int64
}

// unevenTail returns a partition whose pushes end before, at and after the end of a piece.
func unevenTail() (s *State, p *Partition, all []pushedMessage) {
	s, rec := New(), NewRecord(1)
	rec.Add(&QueueSet{ID: 1, Name: "q"})
	rec.Add(&PartitionNew{ID: 1, Queue: 1, Name: "p"})
	s.ApplyRecord(rec.Encoder.Buf)
	for _, n := range []int{1, pieceMessages - 1, pieceMessages, 1, 1, pieceMessages + 1, 3 * pieceMessages} {
		rec = NewRecord(rec.Timestamp + 1)
		AppendPushed(&rec.Encoder, 1, queend.Offset(len(all)), n)
		for range n {
			m := segment.Message{ID: queend.ID{byte(len(all))}, TxnID: fmt.Append(nil, "txn-", len(all)), Time: rec.Timestamp, Payload: make([]byte, 5*n)}
			codec.AppendMessage(&rec.Encoder, &m)
			all = append(all, knownOf(m))
		}
		s.ApplyRecord(rec.Encoder.Buf)
	}
	return s, s.Partitions.Get(1), all
}

func knownOf(m segment.Message) pushedMessage { return pushedMessage{string(m.TxnID), m.ID, m.Time} }

func TestATailFindsEveryMessageByOffsetAndByTime(t *testing.T) {
	_, p, sent := unevenTail()
	all := p.CurrentTail()
	for i, want := range sent {
		off := queend.Offset(i)
		if m := all.Message(off); m.Offset != off || knownOf(m) != want || all.TimeAt(off) != want.time {
			t.Fatalf("offset %d has %+v, want %+v", off, m, want)
		}
		first := slices.IndexFunc(sent, func(k pushedMessage) bool { return k.time >= want.time })
		if got := all.FirstAt(want.time); got != queend.Offset(first) {
			t.Fatalf("the push of offset %d begins at %d, want %d", off, got, first)
		}
	}
	if got := all.FirstAt(p.LastPush + 1); got != p.End {
		t.Errorf("a time behind the last push is at %d, want the end", got)
	}
}

func TestATailCutAnywhereKeepsTheRestAndLeavesItsCopiesAlone(t *testing.T) {
	s, p, sent := unevenTail()
	whole := p.CurrentTail()
	for cut := range p.End + 1 {
		s.shortenTail(p, cut)
		for _, read := range []Tail{p.CurrentTail(), whole} {
			var got []pushedMessage
			var e codec.Encoder
			for m := range read.Messages(cut) {
				if m.Offset != cut+queend.Offset(len(got)) {
					t.Fatalf("cut at %d: message %d has offset %d", cut, len(got), m.Offset)
				}
				got = append(got, knownOf(m))
				codec.AppendMessage(&e, &m)
			}
			if counted := s.TailBytes.Load(); !slices.Equal(got, sent[cut:]) || counted != int64(len(e.Buf)) {
				t.Fatalf("cut at %d: %d bytes are counted as %d, of %v", cut, len(e.Buf), counted, got)
			}
		}
		if knownOf(whole.Message(0)) != sent[0] || p.CurrentTail().holds(cut-1) {
			t.Fatalf("cut at %d: the copy has changed, or the tail has not", cut)
		}
	}
	if p.Tail != nil {
		t.Error("an empty tail is kept")
	}
}
