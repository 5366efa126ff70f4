package broker

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/golden"

	"queend/internal/queue/erase"
	"queend/internal/state"
)

// erasureSample is a killed directory of format 6, in which acme is erased, the removal of bolt has begun, and cork is
// kept. It never changes. With -update it is created if it is missing.
const erasureSample = "testdata/erasures.tar.gz"

func writeErasureSample(t *testing.T) {
	r := formatRig(t, filepath.Join(t.TempDir(), "data"))
	longLeases(r)
	for _, customer := range []string{"acme", "bolt", "cork"} {
		r.populateCustomer(customer)
	}
	r.finishErasure(r.beginErasure(erase.Request{Prefix: "acme/"}).ID)
	_, err := r.b.Eraser.Erase(hurried{r.Context()},
		erase.Request{Tenant: state.DefaultTenant, Queue: "q", Prefix: "bolt/"})
	r.must(err)
	settled(t, r.b)
	pack(t, erasureSample, copyDir(t, r.cfg.Dir))
}

func TestTheErasuresInTheSampleOfFormat6AreStillReadAndFinished(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(erasureSample); err != nil && golden.FlagUpdate() {
		writeErasureSample(t)
	}
	dir := unpack(t, erasureSample)
	assert.Equal(t, len(live(verified(t, dir))), 0)
	r := formatRig(t, dir)
	var ids []int64
	for row := range r.b.Engine.State.Rows.WithPrefix(state.Key{Tenant: state.DefaultTenant, Space: "\x00erasure"},
		"") {
		id, err := strconv.ParseInt(row.Name, 10, 64)
		r.must(err)
		ids = append(ids, id)
	}
	scrubbed, err := r.b.Store.Scrubbed()
	r.must(err)
	assert.Assert(t, len(ids) == 2 && scrubbed.Through == ids[0], "%v, %+v", ids, scrubbed)
	erased, kept := r.customerData("acme"), r.customerData("cork")
	assert.Assert(t, !strings.Contains(erased, "secret") && strings.Contains(erased, "consumed: completed"), erased)
	assert.Assert(t, strings.Contains(kept, secretOf("cork", "trace")) && r.peekTimer("bolttimer") != nil)

	r.finishErasure(ids[1])
	r.wantNoFileWith("secret-of-bolt-")
	assert.Equal(t, r.customerData("cork"), kept)
}
