package consume

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"queend"
	"queend/dedup"
	"queend/internal/state"
	"queend/segment"
)

// amongOthers returns the cached ids of a batch that a pop has claimed together with other partitions, and with jobs.
func amongOthers(rnd *rand.Rand, batch []Delivered) *batchIDs {
	var res PopResult
	partitions := 1 + rnd.IntN(5)
	own := rnd.IntN(partitions)
	for n := range partitions {
		messages, c := batch, claimed{partition: &state.Partition{UUID: queend.ID{byte(n + 1)}}}
		if n != own {
			messages = slices.Repeat([]Delivered{{Message: &segment.Message{TxnID: []byte("1")}}}, 1+rnd.IntN(3))
			if rnd.IntN(2) == 0 {
				c.jobs = make([]claimedJob, len(messages))
			}
		}
		for _, m := range messages {
			res.Messages = append(res.Messages, Delivered{m.Message, &DeliveredFrom{PartitionUUID: c.partition.UUID}})
		}
		c.messages = len(messages)
		res.giveBack = append(res.giveBack, c)
	}
	lease, search := queend.ID{1}, leaseSearch{cache: dedup.NewCache[queend.ID, *leaseIDs](batchIDBytes)}
	ids := leaseIDsOf(&res)
	search.cache.Put(lease, ids, ids.bytes)
	search.find(lease, queend.ID{byte(1 + rnd.IntN(6))}) // moves the start of the search
	return search.find(lease, queend.ID{byte(own + 1)})
}

func TestBatchIDsAgreeWithALookAtEveryMessage(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 7))
	for range 200 {
		messages := make([]Delivered, 1+rnd.IntN(40))
		from := queend.Offset(rnd.IntN(5))
		for i := range messages {
			txn := fmt.Appendf(nil, "%.*d", rnd.IntN(3), rnd.IntN(30)) // repeated, and empty ones too
			messages[i].Message = &segment.Message{Offset: from + queend.Offset(i), Time: int64(100 + i), TxnID: txn}
		}
		ids := amongOthers(rnd, messages)
		for range 100 {
			txn := fmt.Appendf(nil, "%.*d", rnd.IntN(3), rnd.IntN(30))
			lo, hi := from+queend.Offset(rnd.IntN(len(messages))), from+queend.Offset(rnd.IntN(len(messages)))
			want := queend.NoOffset
			for _, message := range slices.Backward(messages) {
				if off := message.Offset; off >= lo && off <= hi && string(message.TxnID) == string(txn) {
					want = off
				}
			}
			if !ids.covers(100, lo, hi) {
				t.Fatalf("%d to %d is not covered", lo, hi)
			}
			if got, found := ids.find(txn, lo, hi); got != want || found != (want != queend.NoOffset) {
				t.Fatalf("%q from %d to %d is at %d, want %d", txn, lo, hi, got, want)
			}
		}
		end := from + queend.Offset(len(messages))
		if ids.covers(101, from, from) || ids.covers(0, from-1, from) || ids.covers(0, from, end) {
			t.Fatal("more is covered than there is")
		}
	}
}
