package dedup

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestKeysOfAnyDistributionAreSorted(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for name, key := range map[string]func() uint64{
		"uniform": rnd.Uint64,
		"equal":   func() uint64 { return 7 },
		"narrow":  func() uint64 { return 1<<63 - 500 + rnd.Uint64N(1000) },
		"skewed":  func() uint64 { return rnd.Uint64() >> rnd.IntN(64) },
	} {
		for _, n := range []int{0, 1, 2, 100, 5 * pieceEntries} {
			entries, want := make([]entry, n), make([]uint64, n)
			for i := range entries {
				want[i] = key()
				entries[i].key = want[i]
			}
			slices.Sort(want)
			var got []uint64
			err := sortInPieces(entries, func(piece []entry) error {
				for _, e := range piece {
					got = append(got, e.key)
				}
				return nil
			})
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%d %s keys are not sorted: %v", n, name, err)
			}
		}
	}
}
