package broker

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
)

func putKey(key, value string, ttlSeconds int64) KVOp {
	return KVOp{Kind: KVPut, Namespace: "n", Key: key, Value: value, TTLSeconds: ttlSeconds}
}

func (r *rig) kv(ops ...KVOp) []KVResult {
	r.Helper()
	out, err := r.b.KV(r.Context(), DefaultTenant, ops)
	r.must(err)
	return out.Results
}

func (r *rig) getKey(key string) KVResult {
	r.Helper()
	return r.kv(KVOp{Kind: KVGet, Namespace: "n", Key: key})[0]
}

func TestARowExpiresAtItsInstantAndIsSweptLater(t *testing.T) {
	r := newRig(t)
	r.kv(putKey("kept", "1", 0), putKey("later", "1", 100))
	for call := range 10 {
		var ops []KVOp
		for i := range 200 {
			ops = append(ops, putKey(fmt.Sprint(call, "-", i), "1", 10))
		}
		r.kv(ops...)
	}
	r.now = r.getKey("0-0").Row.Expires - 1
	assert.Assert(t, r.getKey("0-0").OK)
	r.later(1)
	assert.Assert(t, !r.getKey("0-0").OK)
	r.later(Second)
	page, now, err := r.b.ListKV(t.Context(), DefaultTenant, KVListing{Namespace: "n", Limit: 1, IncludeExpired: true})
	assert.NilError(t, err)
	assert.Assert(t, page.Rows[0].Name == "0-0" && !page.Rows[0].Live(now))
	r.must(r.b.Maintain())
	stats := r.b.KVStats()
	assert.Assert(t, stats.Rows == 2 && stats.Expired == 2000, "%+v", stats)
}

func TestTenantsDoNotShareKeysOrLocks(t *testing.T) {
	r := newRig(t)
	for _, tenant := range []queend.ID{DefaultTenant, {7}} {
		op := putKey("k", "1", 0)
		op.Kind = KVPutIfAbsent
		out, err := r.b.KV(t.Context(), tenant, []KVOp{op})
		assert.Assert(t, err == nil && out.Results[0].OK)
		permits, err := r.b.Locks(t.Context(), tenant, []LockOp{{Kind: LockAcquire, Name: "l", Limit: 1, TTLSeconds: 1}})
		assert.Assert(t, err == nil && permits[0].OK)
		spaces, err := r.b.KVNamespaces(t.Context(), tenant)
		assert.NilError(t, err)
		assert.DeepEqual(t, slices.Collect(spaces), []KVNamespace{{Name: "n", Keys: 1}, {Name: LockNamespace, Keys: 1}})
	}
}

func TestWithAKeyNoValueOrOwnerReachesTheDiskInClear(t *testing.T) {
	r := newRig(t, func(c *Config) { c.EncryptionKey = bytes.Repeat([]byte{1}, 32) })
	owner, incr := "secret owner", KVOp{Kind: KVIncr, Namespace: "n", Key: "count", Delta: "700700700"}
	acquire := []LockOp{{Kind: LockAcquire, Name: "l", Owner: &owner, Limit: 1, TTLSeconds: 60}}
	r.kv(putKey("k", `"secret value"`, 0), incr)
	_, err := r.b.Locks(t.Context(), DefaultTenant, acquire)
	r.must(err)
	r.reopen()
	r.must(filepath.WalkDir(copyDir(t, r.cfg.Dir), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		assert.Assert(t, !bytes.Contains(content, []byte("secret")) && !bytes.Contains(content, []byte("700700700")), path)
		return err
	}))
	assert.Equal(t, r.getKey("k").Row.Value, `"secret value"`)
	assert.Equal(t, r.kv(incr)[0].Row.Value, "1401401400")
	permits, err := r.b.Locks(t.Context(), DefaultTenant, acquire)
	assert.Assert(t, err == nil && permits[0].Already)
}

func TestAFullDiskRefusesOnlyCallsThatStore(t *testing.T) {
	used := uint64(0)
	r := newRig(t, func(c *Config) { c.StatDisk = func(string) (uint64, uint64, error) { return used, 100, nil } })
	r.kv(putKey("k", "1", 0))
	acquire := LockOp{Kind: LockAcquire, Name: "l", Limit: 2, TTLSeconds: 60}
	permits, err := r.b.Locks(t.Context(), DefaultTenant, []LockOp{acquire})
	r.must(err)
	used = 99
	r.must(r.b.Maintain())
	_, err = r.b.KV(t.Context(), DefaultTenant, []KVOp{putKey("k", "2", 0)})
	r.wantCode(err, CodeStorageFull)
	_, _, err = r.b.TransactionWith(t.Context(), DefaultTenant, nil, nil, nil, Riders{KV: []KVOp{putKey("k", "2", 0)}})
	r.wantCode(err, CodeStorageFull)
	_, _, err = r.b.TransactionWith(t.Context(), DefaultTenant, nil, nil, nil, Riders{Positions: []Position{{Queue: "q", Group: "g", Metadata: "m"}}})
	r.wantCode(err, CodeStorageFull)
	_, err = r.b.Locks(t.Context(), DefaultTenant, []LockOp{acquire})
	r.wantCode(err, CodeStorageFull)
	assert.Equal(t, r.kv(KVOp{Kind: KVDelete, Namespace: "n", Key: "k"})[0].Row.Value, "1")
	permits, err = r.b.Locks(t.Context(), DefaultTenant, []LockOp{{Kind: LockRelease, Name: "l", Token: permits[0].Token}})
	assert.Assert(t, err == nil && permits[0].OK)
}

func TestANewLeaderMovesEveryLivePermitAndNoOtherRow(t *testing.T) {
	r := newRig(t)
	permit := func(key string, ttlSeconds int64) KVOp {
		return KVOp{Kind: KVPut, Namespace: LockNamespace, Key: key, Value: "{}", TTLSeconds: ttlSeconds}
	}
	for call := range 12 {
		ops := []KVOp{putKey("k", "1", 60), permit("expired", 1), permit("endless", 0), {Kind: KVPut, Namespace: "z", Key: "k", Value: "1", TTLSeconds: 60}}
		for i := range 200 {
			ops = append(ops, permit(fmt.Sprint(call, "#", i), 60))
		}
		_, err := r.b.KV(t.Context(), queend.ID{byte(call % 3)}, ops)
		r.must(err)
	}
	r.later(2 * Second)
	before := r.b.engine.State.Rows.Frozen()
	r.b.locks.MovePermits(r.now, 7)
	for want := range before.From(KVRow{}.Key) {
		if want.Space == LockNamespace && want.Name != "expired" && want.Name != "endless" {
			want.Expires += 7
		}
		got, _ := r.b.engine.State.Rows.Get(want.Key)
		assert.Equal(t, got, want)
	}
}

func TestAStartFindsARowThatNeedsADroppedKey(t *testing.T) {
	oldKey, newKey := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	r := newRig(t, func(c *Config) { c.EncryptionKey, c.EncryptionRequired = oldKey, true })
	r.kv(putKey("5-old", "1", 0))
	r.cfg.EncryptionKey, r.cfg.OldEncryptionKeys = newKey, [][]byte{oldKey}
	r.reopen()
	for i := range 2000 {
		r.kv(putKey(fmt.Sprint(i), "1", 0))
	}
	r.close()
	r.cfg.OldEncryptionKeys = nil
	_, err := Open(r.cfg)
	assert.ErrorIs(t, err, ErrEncryptionKey)
	r.cfg.EncryptionKey, r.cfg.EncryptionRequired = nil, false
	r.open()
	assert.Equal(t, r.b.Stats().Health.Undecryptable, uint64(1))
}

func TestAFullStoreStillRenewsAPermit(t *testing.T) {
	r := newRig(t)
	permits, err := r.b.Locks(t.Context(), DefaultTenant, []LockOp{{Kind: LockAcquire, Name: "l", Limit: 1, TTLSeconds: 60}})
	r.must(err)
	r.cfg.KVMaxBytes = r.b.KVStats().Bytes
	r.reopen()
	permits, err = r.b.Locks(t.Context(), DefaultTenant, []LockOp{{Kind: LockRenew, Name: "l", Token: permits[0].Token, TTLSeconds: 60}})
	assert.Assert(t, err == nil && permits[0].OK, err)
	_, err = r.b.Locks(t.Context(), DefaultTenant, []LockOp{{Kind: LockAcquire, Name: "m", Limit: 1, TTLSeconds: 60}})
	assert.ErrorContains(t, err, "is full")
}

func TestAWrongKeySpoilsNoPermitAndNoCounter(t *testing.T) {
	r := encryptedRig(t)
	owner, incr := "me", KVOp{Kind: KVIncr, Namespace: "n", Key: "count", Delta: "1"}
	permits, err := r.b.Locks(t.Context(), DefaultTenant, []LockOp{{Kind: LockAcquire, Name: "l", Owner: &owner, Limit: 1, TTLSeconds: 60}})
	r.must(err)
	r.kv(incr)
	r.wantKeysFit(false, 2)
	_, err = r.b.Locks(t.Context(), DefaultTenant, []LockOp{{Kind: LockRenew, Name: "l", Token: permits[0].Token, TTLSeconds: 60}})
	r.must(err)
	_, err = r.b.KV(t.Context(), DefaultTenant, []KVOp{incr})
	r.wantCode(err, CodeUndecryptable)
	r.wantKeysFit(true, 1)
	permits, err = r.b.Locks(t.Context(), DefaultTenant, []LockOp{{Kind: LockGet, Name: "l"}})
	r.must(err)
	assert.DeepEqual(t, permits[0].Holders[0].Owner, &owner)
}

func TestARolledBackTransactionCountsNoAck(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.pop(1)
	ack := ackCallOf(t, r.part("p").UUID, "", "a=completed")[0]
	lost := Riders{KV: []KVOp{{Kind: KVDelete, Namespace: "n", Key: "k", Required: true}}}
	out, _, err := r.b.TransactionWith(t.Context(), DefaultTenant, nil, []TxnOp{{Ack: &ack}}, nil, lost)
	assert.Assert(t, err == nil && out.Reason == "kv_precondition", "%v %v", out, err)
	out, err = r.b.Transaction(t.Context(), DefaultTenant, nil, []TxnOp{{Ack: &ack}}, nil)
	assert.Assert(t, err == nil && out.Success, "%v %v", out, err)
	r.later(Minute) // the statistics show the last whole minute
	assert.Equal(t, r.b.QueueStats()[0].Last.AckSuccess, int64(1))
}
