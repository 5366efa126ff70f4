package backup

import (
	"context"
	"math/rand/v2"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/backup/timeline"
	"queend/test/faultystore"
)

func reportsEachFailure(t *testing.T, l *Lineage, original *faultystore.Store) {
	for failing := 1; ; failing++ {
		bucket, calls := original.Clone(), 0
		bucket.SetHook(func(context.Context, faultystore.Call) faultystore.Fault {
			calls++
			if calls == failing {
				return faultystore.CutBody
			}
			return faultystore.None
		})
		_, err := l.Mark(t.Context(), bucket)
		if calls < failing {
			return
		}
		assert.ErrorIs(t, err, faultystore.ErrInjected, "call %d", failing)
	}
}

func TestOS31_ObjectsAreSharedThroughTheHighestMarkInAnyTimeline(t *testing.T) {
	for seed := range uint64(100) {
		random, bucket := rand.New(rand.NewPCG(seed, 0)), faultystore.New()
		number := func() queend.FileID { return queend.FileID(1 + random.IntN(20)) }
		ids := []queend.ID{{1}, {2}, {3}}
		l := Lineage{
			Timeline: ids[2], Forked: seed%3 == 0, highest: number(),
			Ancestors: []Ancestor{{ids[0], ids[1], number()}, {ids[1], ids[2], number()}},
		}
		var highest [3]queend.FileID // by timeline
		if l.Forked {
			highest[2] = l.highest
		}
		for user := range byte(random.IntN(5)) {
			in, mark := random.IntN(len(ids)), timeline.Mark{Through: number(), User: queend.ID{9, user}}
			assert.NilError(t, timeline.Timeline{Store: bucket, ID: ids[in]}.PutMark(t.Context(), mark))
			highest[in] = max(highest[in], mark.Through)
		}
		reportsEachFailure(t, &l, bucket)
		for range 2 { // the second call finds the marks of the first
			shared, err := l.Mark(t.Context(), bucket)
			assert.NilError(t, err)
			assert.Equal(t, shared.Through, max(highest[0], highest[1], highest[2]), "seed %d", seed)
		}
		own := timeline.Timeline{ID: l.Timeline}.MarkKey(timeline.Mark{Through: highest[2], User: l.Timeline})
		assert.Equal(t, bucket.Object(own) != nil, highest[2] > 0, "seed %d", seed)
	}
}
