package config

import (
	"testing"
)

func TestDefaultsFitTheMemoryLimit(t *testing.T) {
	for _, c := range []struct {
		limit              int64 // MiB
		environ            []string
		dedup, tail, admit int64 // bytes
	}{
		{0, nil, 512 * mebi, 64 * mebi, 128 * mebi},
		{8192, nil, 512 * mebi, 64 * mebi, 128 * mebi},
		{1024, nil, 128 * mebi, 64 * mebi, 64 * mebi},
		{256, nil, 32 * mebi, 16 * mebi, 16 * mebi},
		{4, nil, mebi, mebi, mebi},
		{256, []string{"QUEEN_DEDUP_CACHE_MB=512", "QUEEN_ADMIT_MAX_MB=0"}, 512 * mebi, 16 * mebi, -1},
		{256, []string{"QUEEN_DEDUP_CACHE=off"}, 1, 16 * mebi, 16 * mebi},
	} {
		got := mustLoad(t, c.environ...)
		if err := got.fitMemory(c.limit * mebi); err != nil {
			t.Fatal(err)
		}
		if b := got.Broker; b.DedupCacheBytes != c.dedup || b.TailBytes != c.tail || b.AdmitBytes != c.admit {
			t.Errorf("%+v: dedup %d, tail %d, admit %d", c, b.DedupCacheBytes, b.TailBytes, b.AdmitBytes)
		}
	}
}

func TestTheQuotasAndTheLargestBodyFitASmallMachine(t *testing.T) {
	c, err := Parse(nil)
	if err == nil {
		err = c.fitMemory(256 * mebi)
	}
	if err != nil {
		t.Fatal(err)
	}
	if b := c.Broker; b.KVMaxBytes != 32*mebi || b.Ephemeral.MaxBytes != 32*mebi || c.MaxBodyBytes != 32*mebi {
		t.Errorf("keys %d, ephemeral queues %d, a body %d", b.KVMaxBytes, b.Ephemeral.MaxBytes, c.MaxBodyBytes)
	}
}

func TestTheResponseOfAPopFitsTheMemoryLimitUnlessItsSizeIsSet(t *testing.T) {
	for _, c := range []struct {
		limit, want int64 // MiB
		variable    string
	}{
		{512, 64, "QUEEN_POP_MAX_BYTES="},
		{128, 16, "QUEEN_POP_MAX_BYTES="},
		{128, 64, "QUEEN_POP_MAX_BYTES=67108864"},
		{128, 1, "QUEEN_MAX_BODY_BYTES=1048576"},
		{1024, 128, "QUEEN_MAX_BODY_BYTES=268435456"},
	} {
		got := mustLoad(t, c.variable)
		if err := got.fitMemory(c.limit * mebi); err != nil {
			t.Fatal(err)
		}
		if got.Broker.PopMaxBytes != c.want*mebi {
			t.Errorf("%+v: %d bytes", c, got.Broker.PopMaxBytes)
		}
	}
}
