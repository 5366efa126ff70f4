package state

import (
	"cmp"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
)

func timersOf(order iter.Seq2[int64, Timer]) (all []Timer) {
	for _, t := range order {
		all = append(all, t)
	}
	return all
}

func TestFiringOrderFollowsEveryChangeOfTheTimers(t *testing.T) {
	s, model, random := New(), map[Key]Timer{}, rand.New(rand.NewPCG(1, 2))
	names := []string{"a", "ab", "b"}
	for range 500 {
		key := Key{Tenant: queend.ID{byte(random.IntN(2))}, Space: names[random.IntN(3)], Name: names[random.IntN(3)]}
		rec := NewRecord(1)
		if random.IntN(10) == 0 {
			rec.Add(&ClockStepped{Step{At: 1, From: s.Clock.Offset(), To: random.Int64N(7) - 3}})
		}
		if random.IntN(2) == 0 {
			delete(model, key)
			rec.Add(&TimerGone{key})
		} else {
			model[key] = Timer{Key: key, Due: random.Int64N(6) - 2, RetryAt: random.Int64N(2), Named: random.IntN(2) == 0}
			rec.Add(&TimerSet{model[key]})
		}
		s.ApplyRecord(rec.Encoder.Buf)

		var first []Timer
		byQueue := map[QueueKey][]Timer{}
		for _, timer := range slices.SortedFunc(maps.Values(model), func(a, b Timer) int {
			return cmp.Or(cmp.Compare(a.FiresAt(s.Clock.Offset()), b.FiresAt(s.Clock.Offset())),
				cmp.Compare(a.Tenant[0], b.Tenant[0]), strings.Compare(a.Space, b.Space), strings.Compare(a.Name, b.Name))
		}) {
			if !slices.ContainsFunc(byQueue[timer.Queue()], func(earlier Timer) bool { return earlier.Named == timer.Named }) {
				first = append(first, timer)
			}
			byQueue[timer.Queue()] = append(byQueue[timer.Queue()], timer)
		}
		assert.Assert(t, slices.Equal(timersOf(s.FirstTimers()), first))
		q := QueueKey{key.Tenant, key.Space}
		assert.Assert(t, slices.Equal(timersOf(s.TimersByFiring(q)), byQueue[q]))
	}
}
