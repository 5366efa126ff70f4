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
	"queend/internal/disk/encryption"
	"queend/internal/engine"
	"queend/internal/kv"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

func putKey(key, value string, ttlSeconds int64) kv.Op {
	return kv.Op{Kind: kv.Put, Namespace: "n", Key: key, Value: value, TTLSeconds: ttlSeconds}
}

func (r *rig) kv(ops ...kv.Op) []kv.Result {
	r.Helper()
	out, err := r.b.KV.Run(r.Context(), state.DefaultTenant, ops)
	r.must(err)
	return out.Results
}

func (r *rig) getKey(key string) kv.Result {
	r.Helper()
	return r.kv(kv.Op{Kind: kv.Get, Namespace: "n", Key: key})[0]
}

func TestARowExpiresAtItsInstantAndIsSweptLater(t *testing.T) {
	r := newRig(t)
	r.kv(putKey("kept", "1", 0), putKey("later", "1", 100))
	for call := range 10 {
		var ops []kv.Op
		for i := range 200 {
			ops = append(ops, putKey(fmt.Sprint(call, "-", i), "1", 10))
		}
		r.kv(ops...)
	}
	r.now = r.getKey("0-0").Row.Expires - 1
	assert.Assert(t, r.getKey("0-0").OK)
	r.later(1)
	assert.Assert(t, !r.getKey("0-0").OK)
	r.later(state.Second)
	page, now, err := r.b.KV.List(t.Context(), state.DefaultTenant,
		kv.Listing{Namespace: "n", Limit: 1, IncludeExpired: true})
	assert.NilError(t, err)
	assert.Assert(t, page.Rows[0].Name == "0-0" && !page.Rows[0].Live(now))
	r.must(r.b.Maintain())
	stats := r.b.KV.Stats()
	assert.Assert(t, stats.Rows == 2 && stats.Expired == 2000, "%+v", stats)
}

func TestTenantsDoNotShareKeysOrLocks(t *testing.T) {
	r := newRig(t)
	for _, tenant := range []queend.ID{state.DefaultTenant, {7}} {
		op := putKey("k", "1", 0)
		op.Kind = kv.PutIfAbsent
		out, err := r.b.KV.Run(t.Context(), tenant, []kv.Op{op})
		assert.Assert(t, err == nil && out.Results[0].OK)
		permits, err := r.b.Locks.Run(t.Context(), tenant, []kv.LockOp{{Kind: kv.LockAcquire, Name: "l", Limit: 1, TTLSeconds: 1}})
		assert.Assert(t, err == nil && permits[0].OK)
		spaces, err := r.b.KV.Namespaces(t.Context(), tenant)
		assert.NilError(t, err)
		assert.DeepEqual(t, slices.Collect(spaces),
			[]kv.Namespace{{Name: "n", Keys: 1}, {Name: kv.LockNamespace, Keys: 1}})
	}
}

func TestWithAKeyNoValueOrOwnerReachesTheDiskInClear(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.EncryptionKey = bytes.Repeat([]byte{1}, 32) })
	owner, incr := "secret owner", kv.Op{Kind: kv.Incr, Namespace: "n", Key: "count", Delta: "700700700"}
	acquire := []kv.LockOp{{Kind: kv.LockAcquire, Name: "l", Owner: &owner, Limit: 1, TTLSeconds: 60}}
	r.kv(putKey("k", `"secret value"`, 0), incr)
	_, err := r.b.Locks.Run(t.Context(), state.DefaultTenant, acquire)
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
	permits, err := r.b.Locks.Run(t.Context(), state.DefaultTenant, acquire)
	assert.Assert(t, err == nil && permits[0].Already)
}

func TestAFullDiskRefusesOnlyCallsThatStore(t *testing.T) {
	used := uint64(0)
	r := newRig(t, func(c *engine.Config) {
		c.StatDisk = func(string) (uint64, uint64, error) { return used, 100, nil }
	})
	r.kv(putKey("k", "1", 0))
	acquire := kv.LockOp{Kind: kv.LockAcquire, Name: "l", Limit: 2, TTLSeconds: 60}
	permits, err := r.b.Locks.Run(t.Context(), state.DefaultTenant, []kv.LockOp{acquire})
	r.must(err)
	used = 99
	r.must(r.b.Maintain())
	_, err = r.b.KV.Run(t.Context(), state.DefaultTenant, []kv.Op{putKey("k", "2", 0)})
	r.wantCode(err, engine.CodeStorageFull)
	_, _, err = r.b.TransactionWith(t.Context(), state.DefaultTenant, nil, nil, nil,
		Riders{KV: []kv.Op{putKey("k", "2", 0)}})
	r.wantCode(err, engine.CodeStorageFull)
	_, _, err = r.b.TransactionWith(t.Context(), state.DefaultTenant, nil, nil, nil, Riders{Positions: []consume.Position{{Queue: "q", Group: "g", Metadata: "m"}}})
	r.wantCode(err, engine.CodeStorageFull)
	_, err = r.b.Locks.Run(t.Context(), state.DefaultTenant, []kv.LockOp{acquire})
	r.wantCode(err, engine.CodeStorageFull)
	assert.Equal(t, r.kv(kv.Op{Kind: kv.Delete, Namespace: "n", Key: "k"})[0].Row.Value, "1")
	permits, err = r.b.Locks.Run(t.Context(), state.DefaultTenant, []kv.LockOp{{Kind: kv.LockRelease, Name: "l", Token: permits[0].Token}})
	assert.Assert(t, err == nil && permits[0].OK)
}

func TestANewLeaderMovesEveryLivePermitAndNoOtherRow(t *testing.T) {
	r := newRig(t)
	permit := func(key string, ttlSeconds int64) kv.Op {
		return kv.Op{Kind: kv.Put, Namespace: kv.LockNamespace, Key: key, Value: "{}", TTLSeconds: ttlSeconds}
	}
	for call := range 12 {
		ops := []kv.Op{putKey("k", "1", 60), permit("expired", 1), permit("endless", 0), {Kind: kv.Put, Namespace: "z", Key: "k", Value: "1", TTLSeconds: 60}}
		for i := range 200 {
			ops = append(ops, permit(fmt.Sprint(call, "#", i), 60))
		}
		_, err := r.b.KV.Run(t.Context(), queend.ID{byte(call % 3)}, ops)
		r.must(err)
	}
	r.later(2 * state.Second)
	before := r.b.Engine.State.Rows.Frozen()
	r.b.Locks.MovePermits(r.now, 7)
	for want := range before.From(state.Row{}.Key) {
		if want.Space == kv.LockNamespace && want.Name != "expired" && want.Name != "endless" {
			want.Expires += 7
		}
		got, _ := r.b.Engine.State.Rows.Get(want.Key)
		assert.Equal(t, got, want)
	}
}

func TestAStartFindsARowThatNeedsADroppedKey(t *testing.T) {
	oldKey, newKey := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	r := newRig(t, func(c *engine.Config) { c.EncryptionKey, c.EncryptionRequired = oldKey, true })
	r.kv(putKey("5-old", "1", 0))
	r.cfg.EncryptionKey, r.cfg.OldEncryptionKeys = newKey, [][]byte{oldKey}
	r.reopen()
	for i := range 2000 {
		r.kv(putKey(fmt.Sprint(i), "1", 0))
	}
	r.close()
	r.cfg.OldEncryptionKeys = nil
	_, err := Open(r.cfg)
	assert.ErrorIs(t, err, encryption.ErrEncryptionKey)
	r.cfg.EncryptionKey, r.cfg.EncryptionRequired = nil, false
	r.open()
	assert.Equal(t, r.b.Telemetry.Stats().Health.Undecryptable, uint64(1))
}

func TestAFullStoreStillRenewsAPermit(t *testing.T) {
	r := newRig(t)
	permits, err := r.b.Locks.Run(t.Context(), state.DefaultTenant, []kv.LockOp{{Kind: kv.LockAcquire, Name: "l", Limit: 1, TTLSeconds: 60}})
	r.must(err)
	r.cfg.KVMaxBytes = r.b.KV.Stats().Bytes
	r.reopen()
	permits, err = r.b.Locks.Run(t.Context(), state.DefaultTenant, []kv.LockOp{{Kind: kv.LockRenew, Name: "l", Token: permits[0].Token, TTLSeconds: 60}})
	assert.Assert(t, err == nil && permits[0].OK, err)
	_, err = r.b.Locks.Run(t.Context(), state.DefaultTenant,
		[]kv.LockOp{{Kind: kv.LockAcquire, Name: "m", Limit: 1, TTLSeconds: 60}})
	assert.ErrorContains(t, err, "is full")
}

func TestAWrongKeySpoilsNoPermitAndNoCounter(t *testing.T) {
	r := encryptedRig(t)
	owner, incr := "me", kv.Op{Kind: kv.Incr, Namespace: "n", Key: "count", Delta: "1"}
	permits, err := r.b.Locks.Run(t.Context(), state.DefaultTenant, []kv.LockOp{{Kind: kv.LockAcquire, Name: "l", Owner: &owner, Limit: 1, TTLSeconds: 60}})
	r.must(err)
	r.kv(incr)
	r.wantKeysFit(false, 2)
	_, err = r.b.Locks.Run(t.Context(), state.DefaultTenant, []kv.LockOp{{Kind: kv.LockRenew, Name: "l", Token: permits[0].Token, TTLSeconds: 60}})
	r.must(err)
	_, err = r.b.KV.Run(t.Context(), state.DefaultTenant, []kv.Op{incr})
	r.wantCode(err, engine.CodeUndecryptable)
	r.wantKeysFit(true, 1)
	permits, err = r.b.Locks.Run(t.Context(), state.DefaultTenant, []kv.LockOp{{Kind: kv.LockGet, Name: "l"}})
	r.must(err)
	assert.DeepEqual(t, permits[0].Holders[0].Owner, &owner)
}

func TestARolledBackTransactionCountsNoAck(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.pop(1)
	ack := ackCallOf(t, r.part("p").UUID, "", "a=completed")[0]
	lost := Riders{KV: []kv.Op{{Kind: kv.Delete, Namespace: "n", Key: "k", Required: true}}}
	out, _, err := r.b.TransactionWith(t.Context(), state.DefaultTenant, nil, []consume.TxnOp{{Ack: &ack}}, nil, lost)
	assert.Assert(t, err == nil && out.Reason == "kv_precondition", "%v %v", out, err)
	out, err = r.b.Consumer.Transaction(t.Context(), state.DefaultTenant, nil, []consume.TxnOp{{Ack: &ack}}, nil,
		consume.Riders{})
	assert.Assert(t, err == nil && out.Success, "%v %v", out, err)
	r.later(state.Minute) // the statistics show the last whole minute
	assert.Equal(t, r.b.Telemetry.QueueStats()[0].Last.AckSuccess, int64(1))
}
