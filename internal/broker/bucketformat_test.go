package broker

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/golden"

	"queend"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
)

func formatSettings(c *engine.Config) {
	c.EncryptionKey, c.TraceRetentionSeconds, c.HistoryDays = bytes.Repeat([]byte{7}, 32), 30*24*3600, 90
}

// populateBucket stores every kind of data, before and after a base, and returns moments on the way.
func (r *bucketRig) populateBucket() (moments []moment) {
	r.populate(func(stage string) {
		for _, more := range []func(string){r.populateFormat2, r.populateFormat5, r.populateFormat4} {
			moments = append(moments, r.moment())
			more(stage)
		}
		r.must(r.b.Shipper.Finish(r.Context()))
		if stage == "delta" { // the clock has been set back
			r.must(r.b.Shipper.BaseIfDue())
		}
	})
	r.populateSpool()
	r.must(r.b.Shipper.Finish(r.Context()))
	return append(moments, r.moment())
}

func TestEveryKindOfDataIsRestored(t *testing.T) {
	r := newBucketRig(t, formatSettings)
	moments := r.populateBucket()
	last := moments[len(moments)-1]
	dir, res, err := restoreFrom(t, r.bucket, queend.ID{}, time.Time{})
	r.must(err)
	assert.Assert(t, res.AtEnd && res.LSN == last.lsn && res.Digest == last.digest, "%+v", res)
	assert.DeepEqual(t, restorable(r.startOn(dir).inventory()), last.inventory)
}

// bucketSample is a bucket as this version writes it. Later versions must restore it.
const bucketSample = "testdata/buckets/1"

func TestAKeptBucketIsRestored(t *testing.T) {
	r := newBucketRig(t, formatSettings)
	archive, contents := filepath.Join(bucketSample, "bucket.tar.gz"), filepath.Join(bucketSample, "contents.txt")
	if _, err := os.Stat(bucketSample); errors.Is(err, os.ErrNotExist) && golden.FlagUpdate() {
		moments, dir := r.populateBucket(), t.TempDir()
		for _, key := range r.bucket.Keys() {
			r.must(objstore.NewDir(dir).Put(t.Context(), key, r.bucket.Object(key)))
		}
		r.must(os.MkdirAll(bucketSample, 0o755))
		pack(t, archive, dir)
		r.must(os.WriteFile(contents, []byte(strings.Join(moments[len(moments)-1].inventory, "\n")+"\n"), 0o644))
	}
	dir, _, err := restoreFrom(t, objstore.NewDir(unpack(t, archive)), queend.ID{}, time.Time{})
	r.must(err)
	want, err := os.ReadFile(contents)
	r.must(err)
	kept := restorable(strings.Split(strings.TrimSpace(string(want)), "\n"))
	missing, surplus := compareInventories(migrated(kept), restorable(r.startOn(dir).inventory()))
	assert.Assert(t, len(missing)+len(surplus) == 0, "missing %q, surplus %q", missing, surplus)
}
