package broker

import (
	"fmt"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// fillWithExpiring pushes messages of 1 kB that live for a minute until the queue is full, and returns their number.
func (r *rig) fillWithExpiring(partitions int) (n int) {
	for ; ; n++ {
		_, err := r.b.Producer.Push(r.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{{
			Queue: "q", Partition: strings.Repeat("p", 1+n%partitions),
			Payload: fmt.Appendf(nil, `"%1000d"`, n), Options: produce.MessageOptions{TTLSeconds: 60},
		}})
		if err != nil {
			r.wantCode(err, engine.CodeQueueFull)
			return n
		}
	}
}

func TestFL46_ExpiredMessagesTakeNoRoomInALimitedQueue(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(r *rig){
		"no group":       func(*rig) {},
		"no worker":      func(r *rig) { r.popAs("g", 1) },
		"a paused group": func(r *rig) { r.popAs("g", 1); r.pause("q", "g", 0) },
		"dead letters": func(r *rig) {
			r.popAs("g", 1)
			r.options(func(o *state.Options) { o.FileExpired = true })
		},
		"behind a living one":  func(r *rig) { r.popAs("g", 1); r.push("living") },
		"behind a lease":       func(r *rig) { r.push("living"); r.popReq(func(q *consume.PopRequest) { q.LeaseSeconds = 86400 }) },
		"behind a retry delay": func(r *rig) { r.push("living"); r.pop(1).ack("living=retry~86400000") },
	} {
		for _, limit := range []string{"maxMessages=10", "maxBytes=11000"} {
			t.Run(name+"/"+limit, func(t *testing.T) {
				r := newRig(t)
				r.settings("q", limit)
				prepare(r)
				for round := range 5 {
					n := r.fillWithExpiring(2)
					assert.Assert(t, n == 9 || n == 10, "round %d had room for %d", round, n)
					r.pass(59 * state.Second)
					r.must(r.b.capacity.Expire())
					if round <= 3 { // from then on, the older messages are compressed
						assert.Equal(t, r.fillWithExpiring(2), 0)
					}
					if round == 3 {
						r.reopen()
					}
					r.pass(2 * state.Second)
					r.must(r.b.Maintain())
				}
			})
		}
	}
}

func TestFL46_FreeingRoomLosesNoLivingMessageAndNoDeadLetter(t *testing.T) {
	for onExpiry, letters := range map[string]int{"drop": 0, "deadLetter": 9} {
		r := newRig(t)
		r.settings("q", "maxMessages=4", "onExpiry="+onExpiry)
		r.popAs("g", 1)
		r.fillWithExpiring(1)
		r.options(func(o *state.Options) { o.MaxMessages = 10 })
		r.push("living")
		r.fillWithExpiring(1)
		r.pass(2 * state.Minute)
		r.must(r.b.Maintain())
		if letters == 0 {
			assert.Equal(t, int(r.cursor("g")), 3)
		}
		r.popAs("g", 10).want("living").ack("living=completed")
		r.popAs("g", 10).want("")
		assert.Equal(t, len(r.page().Letters), letters)
		assert.Equal(t, r.fillWithExpiring(1), 10)
	}
}

func TestFL46_ARestartDropsNoLivingMessageForExpiredOnes(t *testing.T) {
	r := newRig(t)
	r.settings("q", "maxMessages=3")
	r.push("a")
	r.fillWithExpiring(1)
	r.options(func(o *state.Options) { o.DropOldest = true })
	r.pass(2 * state.Minute)
	r.must(r.b.Maintain())
	r.push("b")
	r.reopen()
	r.push("c")
	r.must(r.b.Maintain())
	assert.Equal(t, int(r.part("p").Start), 0)
	r.push("d")
	r.pop(10).want("b c d")
}
