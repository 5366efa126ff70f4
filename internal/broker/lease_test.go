package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/state"
)

func TestR16_AnExtensionSurvivesARestartAndEndsInTime(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "p1", "a")
	r.pushTo("q", "p2", "b")
	lease := r.popReq().LeaseID.String()
	extend := func(seconds int64, want int) (earliest int64) {
		t.Helper()
		renewal, err := r.b.Consumer.Extend(t.Context(), state.DefaultTenant, lease, seconds, nil)
		r.must(err)
		assert.Equal(t, len(renewal.Renewed), want)
		return renewal.Earliest
	}
	assert.Equal(t, (extend(300, 2)-r.now)/state.Second, int64(300))
	r.reopen()
	r.pass(299 * state.Second)
	extend(10, 2)
	r.pass(11 * state.Second)
	assert.Equal(t, extend(60, 0), int64(0))
}

func TestR11_GivenBackClaimsLeaveNothingBehind(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	r.b.Consumer.GiveBack(t.Context(), r.pop(10).want("a b").attempt(1).PopResult)
	p := r.pop(10).want("a b").attempt(1)
	r.said(p.ack("a=retry"), "ok")
	q := r.pop(10).attempt(2)
	r.b.Consumer.GiveBack(t.Context(), q.PopResult)
	q = r.pop(10).attempt(2)
	// What was acked under the lease stays acked.
	r.said(q.ack("a=completed"), "ok")
	r.b.Consumer.GiveBack(t.Context(), q.PopResult)
	s := r.pop(10).want("b")
	r.b.Consumer.GiveBack(t.Context(), p.PopResult) // another pop holds the lease by now
	r.said(s.ack("b=completed"), "ok")
}
