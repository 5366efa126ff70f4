package clients

import (
	"net/http"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/client"
)

// holder returns the permit of the lock "l", which must be held.
func (r *rig) holder() client.Permit {
	r.Helper()
	holders, err := r.direct.LockHolders(r.Context(), "l")
	assert.NilError(r, err)
	assert.Equal(r, len(holders), 1)
	return holders[0].Permit
}

func TestALockRenewsItselfButNotDuringATransactionWithItsGuard(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.refuseUpgrades()
		r.startBroker()
		d := r.startDriver()
		d.begin(command{Do: "lock", ID: "l", TTLSeconds: 4})
		block := r.next(0)
		first := r.holder()
		r.await("a renewal", func() bool { return r.holder().Token > first.Token })
		r.inject("/transaction", func(w http.ResponseWriter, req *http.Request, broker http.Handler) bool {
			time.Sleep(1700 * time.Millisecond) // the next renewal becomes due
			broker.ServeHTTP(w, req)
			return true
		})
		block = r.then(block, action{Do: "guarded", To: "out"})
		assert.Equal(r, block.Note, "ok")
		block.finish(nil)
		d.end()
		_, err := r.direct.AcquireLock(r.Context(), client.Lock{Name: "l", TTL: time.Second})
		assert.NilError(r, err)
	})
}

func TestTheWorkUnderALockLearnsOfItsLoss(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		for _, ttl := range []int{3, 3600} { // a renewal finds the loss, or only the release
			d.begin(command{Do: "lock", ID: "l", TTLSeconds: ttl})
			block := r.next(0)
			free := client.KVOp{Op: client.KVDelete, Namespace: client.LockNamespace, Key: "l#0"}
			_, err := r.direct.KV(r.Context(), free)
			assert.NilError(r, err)
			if ttl == 3 {
				block = r.then(block, action{Do: "await"})
				assert.Equal(r, block.Note, "lost")
			}
			block.finish(nil)
			assert.Assert(r, receive(r, d.answers).Error != "")
		}
	})
}
