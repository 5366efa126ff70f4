package broker

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

func TestAPushTooLargeForOnePartitionStoresNoneOfItsItemsThere(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.EntryMaxBytes = 4096 })
	item := func(part, txn string, bytes int) produce.PushItem {
		return produce.PushItem{Queue: "q", Partition: part, TxnID: []byte(txn), Payload: []byte(`"` + strings.Repeat("x", bytes) + `"`)}
	}
	results, err := r.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, []produce.PushItem{
		item("large", "a", 2000), item("small", "a", 10), item("large", "a", 10), item("large", "b", 3000), item("large", "c", 10),
	})
	r.must(err)
	for i, want := range []produce.PushStatus{
		produce.PushFailed, produce.PushQueued, produce.PushFailed, produce.PushFailed, produce.PushFailed,
	} {
		if results[i].Status != want {
			t.Errorf("item %d: %+v", i, results[i])
		}
		if want == produce.PushFailed && (results[i].Error != produce.ReasonTooLarge || results[i].Offset != queend.NoOffset || !results[i].ID.IsZero()) {
			t.Errorf("item %d: %+v", i, results[i])
		}
	}
	again, err := r.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil,
		[]produce.PushItem{item("large", "a", 10)})
	r.must(err)
	if again[0].Status != produce.PushQueued || again[0].Offset != 0 {
		t.Errorf("what was refused left a trace: %+v", again[0])
	}
}

func TestMessageIDsOfAPushCountUpInEachPartition(t *testing.T) {
	r := newRig(t)
	items := make([]produce.PushItem, 40)
	for i := range items {
		items[i] = produce.PushItem{Queue: "q", Partition: fmt.Sprint(i % 2), Payload: []byte("1")}
	}
	seen := map[queend.ID]bool{}
	for range 3 { // in one millisecond
		results, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, items)
		r.must(err)
		low := func(i int) uint64 { return binary.BigEndian.Uint64(results[i].ID[8:]) }
		for i, res := range results {
			if seen[res.ID] || !isUUIDv7(res.ID) || i >= 2 && low(i) != low(i-2)+1 {
				t.Fatalf("item %d has id %s", i, res.ID)
			}
			seen[res.ID] = true
		}
	}
}

func isUUIDv7(id queend.ID) bool { return id[6]>>4 == 7 && id[8]>>6 == 0b10 }

func TestAMessageIDDoesNotCountIntoItsVariant(t *testing.T) {
	r := newRig(t)
	for range 100 {
		id := r.b.Engine.NextMessageID(queend.ID{}, r.now)
		binary.BigEndian.PutUint64(id[8:], binary.BigEndian.Uint64(id[8:])+1<<60) // more than any push has
		if next := r.b.Engine.NextMessageID(id, r.now); !isUUIDv7(next) || next == id {
			t.Fatalf("%s follows %s", next, id)
		}
	}
}

// Ids that mostly rise are mostly looked for nowhere. The others are found all the
// same: in their request, in the tail, and in runs whose range a start has forgotten.
func TestR80_RepeatedIDsAreFoundAmongRisingOnes(t *testing.T) {
	r := newRig(t)
	rnd := rand.New(rand.NewPCG(3, 4))
	stored := map[string]map[string]queend.Offset{"a": {}, "b": {}}
	for round := range 150 {
		items := make([]produce.PushItem, 1+rnd.IntN(120))
		for i := range items {
			id := queend.ID{1, byte(max(round-rnd.IntN(3), 0)), 7: byte(rnd.IntN(8)), 15: byte(rnd.IntN(3))}
			items[i] = produce.PushItem{Queue: "q", Partition: []string{"a", "b"}[rnd.IntN(2)], TxnID: id.Append(nil), Payload: []byte("1")}
			if rnd.IntN(10) == 0 {
				items[i].TxnID = append(items[i].TxnID, "/retry"...)
			}
		}
		results, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, items)
		r.must(err)
		for i, res := range results {
			ids, txn, want := stored[items[i].Partition], string(items[i].TxnID), produce.PushDuplicate
			if _, known := ids[txn]; !known {
				ids[txn], want = queend.Offset(len(ids)), produce.PushQueued
			}
			if res.Status != want || res.Offset != ids[txn] {
				t.Fatalf("round %d, %s: status %d at %d, want %d at %d", round, txn, res.Status, res.Offset, want, ids[txn])
			}
		}
		if round%3 == 0 {
			r.flushed()
		}
		if round%20 == 0 {
			r.reopen()
		}
	}
}
