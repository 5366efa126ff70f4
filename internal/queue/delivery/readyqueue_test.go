package delivery

import (
	"math/rand/v2"
	"slices"
	"testing"

	"queend"
)

func TestTheReadyQueueLosesAndRepeatsNoPartition(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	parts := make([]queend.PartitionID, 300)
	for i := range parts {
		parts[i] = queend.PartitionID(i + 1)
	}
	var queue ReadyQueue
	var plain []queend.PartitionID
	for step := range 20_000 { // enough for the queue to move its entries down
		i := random.IntN(min(step+1, len(parts)))
		p := parts[i]
		at := slices.Index(plain, p)
		switch op := random.IntN(6); {
		case op < 3:
			queue.add(p)
			if at < 0 {
				plain = append(plain, p)
			}
		case step%5000 > 4000:
			queue.remove(p)
			plain = slices.DeleteFunc(plain, func(id queend.PartitionID) bool { return id == p })
			parts[i] += queend.PartitionID(len(parts))
			if queue.removed > queue.Len() {
				t.Fatalf("step %d: %d deleted partitions are kept", step, queue.removed)
			}
		case op == 3:
			queue.putFirst(p)
			if at >= 0 {
				plain = slices.Insert(slices.Delete(plain, at, at+1), 0, p)
			}
		case len(plain) > 0:
			if queue.take() != plain[0] {
				t.Fatalf("step %d: take has not returned the first partition", step)
			}
			plain = plain[1:]
		}
		if queue.Len() != len(plain) || !slices.Equal(slices.Collect(queue.each), plain) {
			t.Fatalf("step %d: the queue differs from a plain list", step)
		}
	}
}
