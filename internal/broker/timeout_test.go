package broker

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/state"
	"queend/test/shortcut"
)

// runFor advances the clock, and does the background work that is then due.
func (r *rig) runFor(d int64) {
	r.Helper()
	r.pass(d)
	r.must(r.b.Maintain())
}

// renew extends the lease of a pop, and returns how many seconds it has left.
func (p *popped) renew(seconds int64) (renewed int, left int64) {
	p.r.Helper()
	renewed, until, err := shortcut.Extend(p.r.Context(), p.r.b.Consumer, state.DefaultTenant, p.LeaseID.String(),
		seconds)
	p.r.must(err)
	return renewed, max(until-p.r.now, 0) / state.Second
}

// inBothDeliveries runs a test with the messages a and b, once as jobs and once in order.
func inBothDeliveries(t *testing.T, test func(r *rig, parallel bool), options ...string) {
	for _, delivery := range []string{"ordered", "parallel"} {
		t.Run(delivery, func(t *testing.T) {
			r := newRig(t)
			r.settings("q", append([]string{"delivery=" + delivery, "leaseTime=60"}, options...)...)
			r.pushTo("q", "", "a", "b")
			test(r, delivery == "parallel")
		})
	}
}

func TestARenewedLeaseTimesOutAndIsChargedA21(t *testing.T) {
	inBothDeliveries(t, func(r *rig, parallel bool) {
		for attempt := 1; attempt <= 2; attempt++ {
			held := r.pop(2).attempt(attempt)
			r.runFor(50 * state.Second)
			_, left := held.renew(60)
			assert.Equal(r, left, int64(50), "the limit ends the renewal")
			r.flushed()
			r.reopen()
			r.runFor(49 * state.Second)
			r.pop(2).want("")
			r.pass(2 * state.Second)
			renewed, _ := held.renew(60)
			assert.Equal(r, renewed, 0)
			r.must(r.b.Maintain())
			r.said(held.ack("a=completed"), "invalid or expired lease")
		}
		if parallel {
			assert.Equal(r, r.deadLetters(), "b:timed out a:timed out")
			r.pop(2).want("")
		} else {
			assert.Equal(r, r.deadLetters(), "a:timed out")
			r.pop(2).want("b")
		}
	}, "maxRunSeconds=100", "retryLimit=1")
}

func TestALeaseAsLongAsItsLimitIsNotClaimedBeforeItsChargeA21(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(2).want("a b")
		r.pass(61 * state.Second)
		r.pop(2).want("")
		r.must(r.b.Maintain())
		assert.Assert(r, strings.HasSuffix(r.deadLetters(), "a:timed out"))
	}, "maxRunSeconds=60", "retryLimit=0")
}

func TestALeaseThatExpiresBeforeItsLimitIsNotChargedA21(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(2).want("a b")
		r.runFor(101 * state.Second)
		r.pop(2).want("a b")
	}, "maxRunSeconds=100", "retryLimit=0")
}

func TestANewLimitReachesALiveLeaseAndSparesWhatIsCompletedA21(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		held := r.pop(2)
		held.ack("a=completed")
		r.runFor(30 * state.Second)
		r.options(func(o *state.Options) { o.MaxRunSeconds = 20 })
		r.runFor(state.Second)
		assert.Equal(r, r.deadLetters(), "b:timed out")
	}, "retryLimit=0")
}

func TestAReceiveHasNoLimitA21(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		assert.Equal(r, len(r.receiveAll("q").Messages), 2)
		r.reopen()
		r.runFor(state.Minute)
		assert.Equal(r, r.deadLetters(), "")
		r.pop(2).want("")
	}, "maxRunSeconds=10", "retryLimit=0")
}

func TestAllJobsOfALargeLeaseTimeOutA21(t *testing.T) {
	r := newParallelRig(t, series("m", 200), "maxRunSeconds=10", "retryLimit=0")
	r.pop(200)
	r.flushed()
	r.runFor(11 * state.Second)
	assert.Equal(t, r.page().Total, 200)
}
