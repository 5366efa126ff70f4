package inspect

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestTopKeepsTheFirstItemsInOrder(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		all, first := random.Perm(random.IntN(60)), top[int]{limit: random.IntN(40), compare: cmp.Compare[int]}
		for _, n := range all {
			first.add(n)
		}
		slices.Sort(all)
		if got, want := first.sorted(), all[:min(len(all), first.limit)]; !slices.Equal(got, want) {
			t.Fatalf("%v, want %v", got, want)
		}
	}
}
