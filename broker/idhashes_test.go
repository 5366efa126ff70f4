package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"queend"
	"queend/segment"
)

func TestHashesOfARunGiveEveryOffsetOfAnIDInOrder(t *testing.T) {
	const first = 1 << 40
	rnd := rand.New(rand.NewPCG(1, 2))
	var h idHashes
	want := map[uint64][]queend.Offset{1 << 60: nil}
	for i := range uint32(5000) {
		hash := rnd.Uint64()&0x81818181_00000000 | 0xffffffff // they repeat, and differ in every digit
		h = append(h, hashEntry(hash, i))
		want[hash] = append(want[hash], first+queend.Offset(i))
	}
	h = h.sorted()
	for hash := range want {
		got := slices.Collect(func(yield func(queend.Offset) bool) { h.each(first, hash, yield) })
		if !slices.Equal(got, want[hash]) {
			t.Fatalf("hash %x is at %v, want %v", hash, got, want[hash])
		}
	}
}

// twins returns two ids whose hashes have the same upper half.
func twins() (a, b string) {
	seen := map[uint64]string{}
	for i := 0; a == ""; i++ {
		b = fmt.Sprint("id-", i)
		half := segment.Hash([]byte(b)) >> hashHalf
		a, seen[half] = seen[half], b
	}
	return a, b
}

func TestIDsThatShareHalfOfTheirHashAreToldApart(t *testing.T) {
	c := newClock()
	l := newLane(t, openTest(t, testConfig(t.TempDir(), c)), c, DefaultOptions())
	a, b := twins()
	l.push(1, a, b)
	l.push(1, slices.Repeat([]string{"other"}, 2*idChunk)...) // too many to compare one by one
	l.flush()
	for i, txn := range []string{a, b} {
		if m := l.lookup(txn, 0, 0, l.p().end-1); !m.found || m.offset != queend.Offset(i) {
			t.Errorf("%s is at %+v, want offset %d", txn, m, i)
		}
	}
}
