package store

import (
	"fmt"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/state"
)

func TestOneReadFindsTheFirstMessageAtATimeAndItsTimestamp(t *testing.T) {
	for _, length := range []int{fewIDs / 2, 2 * fewIDs} {
		r := newStoreRig(t)
		var p *state.Partition
		var stamps []int64
		for i := range length {
			r.time.Add(state.Second)
			p = r.push("q", 5, fmt.Sprint(i))
			stamps = append(stamps, p.LastPush)
		}
		r.mustFlush()
		for want := range length - 1 {
			rounds := 0
			r.must(r.PlanWithLookup(func(l *IDLookup) bool {
				rounds++
				off, ready := l.FirstAt(p, stamps[want]-1)
				if ready {
					stamp, known := l.TimeAt(p, off)
					assert.Check(t, known && off == queend.Offset(want) && stamp == stamps[want], "offset %d of %d", want, length)
				}
				return ready
			}))
			assert.Equal(t, rounds, 2)
		}
	}
}
