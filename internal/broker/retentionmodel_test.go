package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// forSeeds runs a subtest with a new broker for each seed.
func forSeeds(t *testing.T, seeds uint64, run func(r *rig, random *rand.Rand)) {
	t.Parallel()
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { run(newRig(t), rand.New(rand.NewPCG(seed, 0))) })
	}
}

// plainRetention is the model of a partition with two groups.
type plainRetention struct {
	anyAge, consumedAge int64 // the limits in seconds, or 0
	pushedAt            []int64
	next                [2]int // for each group
	start               int
}

func (m *plainRetention) expire(now int64) {
	olderThan := func(limit int64) bool { return limit > 0 && now-m.pushedAt[m.start] > limit*state.Second }
	for ; m.start < len(m.pushedAt); m.start++ {
		consumedAndOld := m.start < slices.Min(m.next[:]) && olderThan(m.consumedAge)
		if !consumedAndOld && !olderThan(m.anyAge) {
			return
		}
	}
}

func TestRetentionRemovesEachMessageInTheFirstRoundAfterItsLimit(t *testing.T) {
	forSeeds(t, 30, func(r *rig, random *rand.Rand) {
		// A step takes two seconds and the limits are odd, so no message is just at its limit.
		limits := []int64{0, 5, 11}
		m := plainRetention{anyAge: limits[random.IntN(3)], consumedAge: limits[random.IntN(3)]}
		r.options(func(o *state.Options) {
			o.RetentionEnabled, o.RetentionSeconds, o.CompletedRetentionSeconds = true, m.anyAge, m.consumedAge
		})
		r.popAs("0", 1)
		r.popAs("1", 1)
		for step := range 60 {
			switch op := random.IntN(10); {
			case op < 4 || step == 0:
				r.push(fmt.Sprint(step))
				m.pushedAt = append(m.pushedAt, r.now)
			case op < 7:
				g := random.IntN(2)
				res := r.popReq(func(p *consume.PopRequest) { p.Group, p.Batch, p.AutoAck = fmt.Sprint(g), 2, true })
				m.next[g] = max(m.next[g], m.start) + len(res.Messages)
			case op == 7:
				r.flushed()
			}
			r.pass(2 * state.Second)
			r.b.retention.Run()
			m.expire(r.now)
			assert.Equal(r, r.part("p").Start, queend.Offset(m.start), "step %d: %+v", step, m)
		}
	})
}
