package state

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
)

func TestFiringOrderFollowsEveryChangeOfTheTimers(t *testing.T) {
	s, model, random := New(), map[Key]Timer{}, rand.New(rand.NewPCG(1, 2))
	names := []string{"a", "ab", "b"}
	for range 500 {
		key := Key{Tenant: queend.ID{byte(random.IntN(2))}, Space: names[random.IntN(3)], Name: names[random.IntN(3)]}
		rec := NewRecord(1)
		if random.IntN(2) == 0 {
			delete(model, key)
			rec.Add(&TimerGone{key})
		} else {
			model[key] = Timer{Key: key, Due: random.Int64N(6) - 2, RetryAt: random.Int64N(2)}
			rec.Add(&TimerSet{model[key]})
		}
		s.ApplyRecord(rec.Encoder.Buf)

		var first []Timer
		byQueue := map[QueueKey][]Timer{}
		for _, timer := range slices.SortedFunc(maps.Values(model), func(a, b Timer) int {
			return cmp.Or(cmp.Compare(a.FiresAt(), b.FiresAt()), cmp.Compare(a.Tenant[0], b.Tenant[0]), strings.Compare(a.Space, b.Space), strings.Compare(a.Name, b.Name))
		}) {
			if byQueue[timer.Queue()] == nil {
				first = append(first, timer)
			}
			byQueue[timer.Queue()] = append(byQueue[timer.Queue()], timer)
		}
		assert.Assert(t, slices.Equal(slices.Collect(s.FirstTimers()), first))
		q := QueueKey{key.Tenant, key.Space}
		assert.Assert(t, slices.Equal(slices.Collect(s.TimersByFiring(q)), byQueue[q]))
	}
}
