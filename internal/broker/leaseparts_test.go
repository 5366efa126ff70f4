package broker

import (
	"math/rand/v2"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

func TestALeaseKeepsItsOtherPartitionsWhenSomeAreAcked(t *testing.T) {
	forSeeds(t, 10, func(r *rig, random *rand.Rand) {
		for _, name := range series("p", 5) {
			r.pushTo("q", name, name)
		}
		res := r.popReq(func(p *PopRequest) { p.LeaseSeconds = 10 })
		lease := res.LeaseID.String()
		var held []string
		for _, m := range res.Messages {
			if random.IntN(2) == 0 {
				held = append(held, string(m.TxnID))
				continue
			}
			r.said(r.ackItems(res.Group, ackCallOf(r.T, m.PartitionUUID, lease, string(m.TxnID)+"=completed")), "ok")
		}
		renewed, _, err := r.b.Extend(r.Context(), DefaultTenant, lease, 60)
		r.must(err)
		assert.Equal(r, renewed, len(held))
		r.pass(30 * Second)
		r.pop(10).want("")
		if random.IntN(2) == 0 {
			r.b.GiveBack(r.Context(), res)
		} else {
			_, err = r.b.Release(r.Context(), DefaultTenant, lease)
			r.must(err)
		}
		assert.Equal(r, sortedIDs(r.pop(10).Messages), strings.Join(held, " "))
	})
}

func TestAPurgeEndsTheLeasesWhoseWholeBatchItRemoves(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.later(2 * Second)
	r.push("b", "c")
	r.popAs("keeps", 2).want("a b")
	r.popAs("loses", 1).want("a")
	_, err := r.b.Purge(t.Context(), PurgeRequest{Tenant: DefaultTenant, Queue: "q", Before: new(r.now - Second)})
	r.must(err)
	r.popAs("keeps", 2).want("")
	r.popAs("loses", 2).want("b c")
}
