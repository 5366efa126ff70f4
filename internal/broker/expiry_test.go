package broker

import (
	"context"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

var shortLived = produce.MessageOptions{TTLSeconds: 10}

func (r *rig) expired() (n uint64) {
	for _, x := range r.b.Inspect.Expiries() {
		if x.Group == state.QueueMode {
			n += x.Messages
		}
	}
	return n
}

// inMemoryAndOnDisk runs a test twice. In the second run, settle flushes the messages.
func inMemoryAndOnDisk(t *testing.T, test func(r *rig, settle func())) {
	t.Parallel()
	t.Run("in memory", func(t *testing.T) { test(newRig(t), func() {}) })
	t.Run("on disk", func(t *testing.T) {
		r := newRig(t)
		test(r, r.reopen)
	})
}

func TestFL43_NoClaimDeliversAnExpiredMessage(t *testing.T) {
	inMemoryAndOnDisk(t, func(r *rig, settle func()) {
		r.pushWith(shortLived, "p", "a")
		settle()
		r.later(10*state.Second - state.Millisecond)
		held := r.pop(1).want("a")
		r.later(2 * state.Millisecond)
		r.popAs("other", 1).want("")
		assert.Assert(r.T, held.ack("a=completed")[0].Success)
		assert.Equal(r.T, r.expired(), uint64(0))
		assert.Equal(r.T, r.deadLetters(), "")
	})
}

func TestFL44_ABatchBeginsAfterAndEndsBeforeExpiredMessages(t *testing.T) {
	inMemoryAndOnDisk(t, func(r *rig, settle func()) {
		r.pushWith(shortLived, "p", "x1", "x2")
		r.push("a", "b", "c")
		r.pushWith(shortLived, "p", "x3")
		r.push("d")
		settle()
		r.later(11 * state.Second)
		r.pop(2).want("a b").ack("b=completed")
		r.pop(9).want("c").ack("c=completed")
		undone := r.pop(9).want("d")
		r.b.Consumer.GiveBack(context.Background(), undone.PopResult)
		r.pop(9).want("d").attempt(1)
		assert.Equal(r.T, r.expired(), uint64(3))
	})
}

func TestFL44_ExpiryEndsTheRetryCountAndTheDelay(t *testing.T) {
	inMemoryAndOnDisk(t, func(r *rig, settle func()) {
		r.options(func(o *state.Options) { o.RetryLimit, o.RedeliveryDelayMS, o.FileExpired = 1, 3_600_000, true })
		r.pushWith(shortLived, "p", "code")
		r.push("next")
		settle()
		r.pop(2).want("code next").ack("code=failed:boom")
		r.pass(9 * state.Second)
		poll := r.parkPoll()
		r.pass(state.Second + state.Millisecond)
		assert.Equal(r.T, poll.woken, 1)
		poll.poll.Leave()
		assert.Assert(r.T, !r.pop(2).want("next").attempt(2).ack("next=failed")[0].DLQ, "it has its own retry")
		letter := r.page().Letters[0]
		assert.Assert(r.T, letter.Error == "expired" && letter.LastError == "boom" && letter.RetryCount == 1 && letter.Attempts == 1, "%+v", letter)
	})
}

func TestFL44_OneHoldOfTheLockPassesABoundedNumber(t *testing.T) {
	t.Parallel()
	for _, pinned := range []bool{false, true} {
		r := newRig(t)
		r.options(func(o *state.Options) { o.FileExpired = true })
		const n = 3 * consume.MaxExamined
		r.pushWith(shortLived, "p", series("x", n)...)
		r.push("live")
		r.later(11 * state.Second)
		req := consume.PopRequest{
			Tenant: state.DefaultTenant, Queue: "q", Pinned: pinned, Partition: "p", Batch: 1, Mode: "all",
		}
		poll, err := r.b.Consumer.BeginPoll(&req, func() {})
		r.must(err)
		poll.Once()
		_, _, err = r.b.Consumer.PollInBatch(new(consume.Batch), poll)
		assert.Equal(t, err, engine.ErrMustWait)
		assert.Assert(t, r.expired() > 0 && r.expired() < 2*consume.MaxExamined, r.expired())
		(&popped{r, r.popReq(func(q *consume.PopRequest) { *q = req })}).want("live")
		assert.Equal(t, r.page().Total, n)
	}
}

func TestFL44_ExpiredMessagesTakeNoTokens(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{Rate: state.FlowRate{Messages: 1, PerSeconds: 3600}})
	r.pushWith(shortLived, "p", series("x", 1000)...)
	r.push("a", "b")
	r.later(11 * state.Second)
	r.pop(9).want("a").ack("a=completed")
	r.pop(9).limited()
}

func TestFL44_AnExpiredNewestMessageEndsAConflatedBacklog(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("old")
	r.pushWith(shortLived, "p", "newest")
	r.later(11 * state.Second)
	(&popped{r, r.popReq(func(q *consume.PopRequest) { q.Group, q.Conflation = "g", true })}).want("")
	assert.Equal(t, int(r.cursor("g")), 1)
}

func TestFL45_TheDeadLetterBelongsToTheGroupThatMissedTheMessage(t *testing.T) {
	inMemoryAndOnDisk(t, func(r *rig, settle func()) {
		r.options(func(o *state.Options) { o.FileExpired, o.Priorities = true, true })
		r.pushWith(produce.MessageOptions{Priority: 3, TTLSeconds: 10}, "p", "a")
		r.popAs("quick", 1).want("a").ack("a=completed")
		settle()
		r.later(11 * state.Second)
		r.popAs("slow", 1).want("")
		assert.Equal(r.T, r.deadLetters(), "a:expired")
		letter := r.page().Letters[0]
		assert.Equal(r.T, letter.Group, "slow")
		_, err := r.b.DeadLetters.ReplayByID(context.Background(), state.DefaultTenant, letter.ID,
			deadletter.ReplayTarget{}, nil)
		r.must(err)
		r.later(3600 * state.Second)
		m := r.popAs("slow", 1).want("dlq:" + letter.ID.String()).Messages[0]
		assert.Assert(r.T, m.Priority == 3 && m.TTLSeconds == 0, "%+v", m.Message)
	})
}
