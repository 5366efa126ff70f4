package broker

import (
	"math/rand/v2"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/test/shortcut"
)

func TestALeaseKeepsItsOtherPartitionsWhenSomeAreAcked(t *testing.T) {
	forSeeds(t, 10, func(r *rig, random *rand.Rand) {
		for _, name := range series("p", 5) {
			r.pushTo("q", name, name)
		}
		res := r.popReq(func(p *consume.PopRequest) { p.LeaseSeconds = 10 })
		lease := res.LeaseID.String()
		var held []string
		for _, m := range res.Messages {
			if random.IntN(2) == 0 {
				held = append(held, string(m.TxnID))
				continue
			}
			r.said(r.ackItems(res.Group, ackCallOf(r.T, m.PartitionUUID, lease, string(m.TxnID)+"=completed")), "ok")
		}
		renewed, _, err := shortcut.Extend(r.Context(), r.b.Consumer, state.DefaultTenant, lease, 60)
		r.must(err)
		assert.Equal(r, renewed, len(held))
		r.pass(30 * state.Second)
		r.pop(10).want("")
		if random.IntN(2) == 0 {
			r.b.Consumer.GiveBack(r.Context(), res)
		} else {
			_, err = r.b.Consumer.Release(r.Context(), state.DefaultTenant, lease)
			r.must(err)
		}
		assert.Equal(r, sortedIDs(r.pop(10).Messages), strings.Join(held, " "))
	})
}

func TestAPurgeEndsTheLeasesWhoseWholeBatchItRemoves(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.later(2 * state.Second)
	r.push("b", "c")
	r.popAs("keeps", 2).want("a b")
	r.popAs("loses", 1).want("a")
	_, err := r.b.Admin.Purge(t.Context(),
		admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Before: new(r.now - state.Second)})
	r.must(err)
	r.popAs("keeps", 2).want("")
	r.popAs("loses", 2).want("b c")
}
