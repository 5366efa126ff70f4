package sched

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"gotest.tools/v3/assert"
)

func TestDeadlinesAgreeWithAMap(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var d Deadlines[int]
	model := map[int]int64{}
	for range 20_000 {
		key, at := rnd.IntN(50), rnd.Int64N(1000)
		switch rnd.IntN(5) {
		case 0:
			d.Remove(key)
			delete(model, key)
		case 1:
			most := rnd.IntN(4)
			taken := d.Take(at, most)
			for _, key := range taken {
				due, found := model[key]
				assert.Assert(t, found && due <= at && due == slices.Min(slices.Collect(maps.Values(model))))
				delete(model, key)
			}
			next, ok := d.Next()
			leavesDue := ok && next <= at
			assert.Assert(t, len(taken) <= most)
			assert.Assert(t, len(taken) == most || !leavesDue)
		default:
			d.Set(key, at)
			if due, found := model[key]; !found || at < due {
				model[key] = at
			}
		}
		next, ok := d.Next()
		assert.Equal(t, ok, len(model) > 0)
		if ok {
			assert.Equal(t, next, slices.Min(slices.Collect(maps.Values(model))))
		}
	}
}

func TestEqualDeadlinesKeepTheirOrder(t *testing.T) {
	var d Deadlines[int]
	keys := rand.New(rand.NewPCG(1, 2)).Perm(100)
	for _, key := range keys {
		d.Set(key, 7)
	}
	assert.DeepEqual(t, d.Take(7, len(keys)), keys)
}
