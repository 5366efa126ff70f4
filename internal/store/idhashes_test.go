package store

import (
	"math/rand/v2"
	"slices"
	"testing"

	"queend"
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
