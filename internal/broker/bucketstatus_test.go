package broker

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/faultystore"
)

func TestTheStatusTellsAnUnreadBaseFromAMissingOne(t *testing.T) {
	r := newBucketRig(t)
	want := func(checking, reaches bool) {
		t.Helper()
		s := r.b.Shipper.Status()
		assert.Assert(t, s.Checking == checking && (s.Reaches != 0) == reaches, "%+v", s)
	}
	r.reopen()
	want(true, false)
	r.must(r.b.Shipper.ShipIfDue())
	want(true, false)
	r.work(0)
	want(false, true)

	manifests := r.keys("base/")
	r.close() // which would replace them
	for _, key := range manifests {
		r.bucket.Remove(key)
	}
	r.open()
	r.fail(func(c faultystore.Call) bool { return strings.Contains(c.Key, "/file/") })
	assert.ErrorContains(t, r.tryWork(0), "injected")
	want(false, false)
}
