package state

import (
	"math/rand/v2"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
)

// modelledSet is an idSet with the sorted numbers that it must have.
type modelledSet struct {
	idSet
	want []queend.PartitionID
}

func (m *modelledSet) change(t *testing.T, id queend.PartitionID, add bool) {
	at, had := slices.BinarySearch(m.want, id)
	assert.Equal(t, m.has(id), had)
	if add {
		assert.Equal(t, m.add(id), !had)
	} else {
		assert.Equal(t, m.remove(id), had)
	}
	if add && !had {
		m.want = slices.Insert(m.want, at, id)
	} else if !add && had {
		m.want = slices.Delete(m.want, at, at+1)
	}
	assert.Equal(t, m.count, len(m.want))
}

func (m *modelledSet) checkWalk(t *testing.T, from queend.PartitionID, skip, n int) {
	at, _ := slices.BinarySearch(m.want, from)
	want := m.want[min(at+skip, len(m.want)):]
	taken := min(n, len(want))
	w := Walk{from, &m.idSet}
	w.Skip(skip)
	assert.Assert(t, slices.Equal(slices.Collect(w.Rest()), want), "from %d, skipping %d", from, skip)
	assert.Assert(t, slices.Equal(w.Next(n), want[:taken]))
	assert.Assert(t, slices.Equal(slices.Collect(w.Rest()), want[taken:]))
	assert.Equal(t, w.Done(), taken == len(want))
}

func TestIDSetsAndTheirWalksAreLikeSortedLists(t *testing.T) {
	for _, span := range []int{3, PageSize, PageSize + 2, 5 * PageSize, 20 * PageSize, 500 * PageSize} {
		r := rand.New(rand.NewPCG(uint64(span), 0))
		var sets [2]modelledSet
		for step := range 12_000 {
			i := r.IntN(2)
			m, other, id := &sets[i], &sets[1-i], queend.PartitionID(PageSize+r.IntN(span))
			switch n := r.IntN(200); {
			case n == 0:
				*m = modelledSet{other.clone(), slices.Clone(other.want)}
			case n == 1:
				m.addAll(&other.idSet)
				m.want = slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.want, other.want))))
			case n < 12:
				m.checkWalk(t, id-queend.PartitionID(r.IntN(PageSize)), r.IntN(1<<r.IntN(9)), r.IntN(100))
			default:
				m.change(t, id, r.IntN(8000) > step-3000) // the sets fill up, and then drain
			}
		}
		m := &sets[0]
		for len(m.want) > 0 {
			m.change(t, m.want[0], false)
		}
		m.checkWalk(t, 0, 0, 1)
		assert.Assert(t, m.masks == nil || m.masks.Len() == 0, "an empty set keeps pages")
	}
}
