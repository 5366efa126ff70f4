package consume

import (
	"bytes"
	"cmp"
	"slices"

	"queend"
	"queend/internal/core/state"
)

// The stream runners of the SDKs sort a batch, and ack the last message that they have processed. Where ids do not
// rise, moving the cursor to that message would repeat some messages and skip others (ST46).

// sortKey is what a runner sees of a message when it sorts.
type sortKey struct {
	offset    queend.Offset
	createdAt int64
	id        queend.ID
	txnID     []byte
}

// byMessageID is the order of the runners for JavaScript and Python.
func byMessageID(a, b sortKey) int {
	byTime := cmp.Compare(a.createdAt/state.Millisecond, b.createdAt/state.Millisecond)
	return cmp.Or(byTime, bytes.Compare(a.id[:], b.id[:]))
}

// byTxnID is the order of the runner for Go.
func byTxnID(a, b sortKey) int {
	return cmp.Or(cmp.Compare(a.createdAt, b.createdAt), bytes.Compare(a.txnID, b.txnID))
}

// processedOutOfOrder returns the messages that an ack stands for, if only a runner's order explains its count.
// Otherwise it returns nil.
func (x *cyclePlan) processedOutOfOrder(cur *state.Cursor, at queend.Offset) []queend.Offset {
	if !x.mayBeSorted(cur, at) {
		return nil
	}
	batch := x.sortKeys(cur)
	if batch == nil {
		return nil
	}
	for _, order := range []func(a, b sortKey) int{byMessageID, byTxnID} {
		first := slices.SortedStableFunc(slices.Values(batch), order)[:x.Ack.Count]
		if !bytes.Equal(first[len(first)-1].txnID, x.Ack.TxnID) {
			continue
		}
		offsets := make([]queend.Offset, len(first))
		for i := range first {
			offsets[i] = first[i].offset
		}
		if x.canComplete(cur, offsets) {
			return offsets
		}
	}
	return nil
}

// mayBeSorted reports whether an ack has the form that a runner sends, and its count is not the number of its message
// in the batch. It reads no message, so the usual ack costs nothing more.
func (x *cyclePlan) mayBeSorted(cur *state.Cursor, at queend.Offset) bool {
	ack, f := x.Ack, cur.InflightOrZero()
	if !ack.Counted || ack.Lease == "" || f.Conflated {
		return false
	}
	numberOf := func(off queend.Offset) int64 {
		return int64(off+1-f.AttemptStart) - f.Marks.CountDone(f.AttemptStart, off+1)
	}
	isFirstAck := cur.Committed < f.AttemptStart && f.AttemptEnd == f.BatchEnd
	isWhole := !ack.KeepLease && ack.Count == numberOf(f.BatchEnd)
	isPart := ack.KeepLease && ack.Count > 0 && ack.Count < numberOf(f.BatchEnd)
	return isFirstAck && (isWhole || isPart) && ack.Count != numberOf(at)
}

// sortKeys reads the leased batch. It returns nil if a message has been removed, or if it has cleared acks.ready.
func (x *cyclePlan) sortKeys(cur *state.Cursor) []sortKey {
	a, f := x.acks, cur.Inflight
	var batch []sortKey
	whole := true
	for off := f.Marks.Next(f.AttemptStart); off <= f.BatchEnd; off = f.Marks.Next(off + 1) {
		m, found, ready := a.messages.Get(x.source, off)
		a.ready = a.ready && ready
		whole = whole && found
		batch = append(batch, sortKey{off, a.svc.State.Clock.CreatedAt(x.source.UUID, m.Time), m.ID, m.TxnID})
	}
	if !whole {
		return nil
	}
	return batch
}

// canComplete reports whether the cursor can be stored afterwards. Older members of a cluster know no marks.
func (x *cyclePlan) canComplete(cur *state.Cursor, offsets []queend.Offset) bool {
	return withProcessed(cur, offsets).Marks() == nil || x.acks.svc.RequireFormat(state.FormatSteady) == nil
}

// withProcessed returns the cursor after some messages of its batch were completed. The first message of the batch
// has been answered for, so its delivery does not count as lost.
func withProcessed(before *state.Cursor, offsets []queend.Offset) *state.Cursor {
	cur := before.Clone()
	cur.Inflight.Marks = cur.Marks().WithDone(offsets...)
	cur.Inflight.HeadAttempts = 0
	cur.PassMarks()
	return cur
}
