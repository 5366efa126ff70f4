package broker

import (
	"bytes"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
)

func (r *rig) setEncryption(on bool) { r.options(func(o *state.Options) { o.EncryptionEnabled = on }) }

func (r *rig) wantEncryption(want bool) {
	r.Helper()
	assert.Equal(r.T, r.b.Engine.State.Queue(state.DefaultTenant, "q").Options.EncryptionEnabled, want)
}

func TestT27_ADeletedEncryptedQueueComesBackEncrypted(t *testing.T) {
	f := func(name string, leave func(*rig)) {
		for order, encryptedFirst := range map[string]bool{"after": true, "before": false} {
			t.Run(name+" "+order+" the option was set", func(t *testing.T) {
				r := encryptedRig(t)
				r.setEncryption(encryptedFirst)
				leave(r)
				r.setEncryption(true)
				r.deleteQueue("q")
				r.must(r.b.Timers.Fire())
				r.reopen()
				r.maintenance(false)
				r.must(r.b.Producer.DrainSpool())
				r.fireAfter(state.Hour)
				r.wantEncryption(true)
				assert.Equal(t, r.b.Engine.State.Rows.Len(), 0)
			})
		}
	}
	f("a timer", func(r *rig) { r.applyTimers(timerOp("k", state.Minute)) })
	f("a recurring timer", func(r *rig) { r.applyTimers(hourly()) })
	f("a delayed push", func(r *rig) {
		r.pushItems([]produce.PushItem{{Queue: "q", Payload: []byte("1"), Delay: &produce.Delay{Micros: state.Minute}}})
	})
	f("a spooled push", func(r *rig) {
		r.maintenance(true)
		r.spoolTo("q", "p", "a")
	})
}

func TestT27_TheDeadLetterOfATimerBringsEncryptionBack(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.EncryptionKey = bytes.Repeat([]byte{1}, 32) })
	r.applyTimers(bulkyTimer("k", state.Minute))
	r.setEncryption(true)
	r.deleteQueue("q")
	r.cfg.EntryMaxBytes = 1 << 10
	r.reopen()
	for range 5 {
		r.fireAfter(state.Minute)
	}
	assert.Equal(t, r.b.Timers.Stats().DeadLetters, uint64(1))
	r.wantEncryption(true)
}

func TestT27_TheNameEncryptsUntilAQueueIsConfiguredOtherwise(t *testing.T) {
	r := encryptedRig(t)
	r.deleteQueue("q")
	r.applyTimers(hourly())
	assert.Assert(t, r.peekTimer("tick").Encrypted)
	r.applyTimers(timer.Op{Cancel: true, Queue: "q", Key: "tick"})
	for _, merge := range []bool{true, false} {
		r.must(errorOnly(r.b.Admin.Configure(r.Context(),
			admin.Configure{Tenant: state.DefaultTenant, Queue: "q", Merge: merge})))
		r.wantEncryption(merge)
		r.deleteQueue("q")
	}
	r.push("a")
	r.wantEncryption(false)
}

// An earlier version has left no row when it deleted a queue, and neither does this deletion.
func TestT27_AnEncryptedPayloadCreatesAnEncryptedQueue(t *testing.T) {
	r := encryptedRig(t)
	r.applyTimers(timerOp("k", state.Minute))
	r.setEncryption(false)
	r.deleteQueue("q")
	r.fireAfter(state.Minute)
	r.wantEncryption(true)
}

func TestT27_AnEncryptedDeadLetterCreatesAnEncryptedQueue(t *testing.T) {
	r := encryptedRig(t)
	r.applyTimers(bulkyTimer("k", state.Minute))
	r.setEncryption(false)
	r.deleteQueue("q")
	r.cfg.EntryMaxBytes = 1 << 10
	r.reopen()
	for range 5 {
		r.fireAfter(state.Minute)
	}
	assert.Equal(t, r.b.Timers.Stats().DeadLetters, uint64(1))
	r.wantEncryption(true)
}

// populateEncryptedName deletes an encrypted queue that has a timer.
func (r *rig) populateEncryptedName(queue string) {
	op := timerOp("outlives", 80*state.Day)
	op.Queue = queue
	r.applyTimers(op)
	_, err := r.b.Admin.Configure(r.Context(), admin.Configure{
		Tenant: state.DefaultTenant, Queue: queue, Settings: []state.Setting{{Name: "encryptionEnabled", Bool: true}},
	})
	r.must(err)
	r.deleteQueue(queue)
}

func TestT27_EncryptionOutlivesAQueue(t *testing.T) {
	r := encryptedRig(t)
	for _, days := range []int64{0, 400} {
		r.deleteQueue("q")
		r.reopen()
		r.fireAfter(days * state.Day)
		r.push("a")
		r.wantEncryption(true)
	}
	r.fireAfter(state.Minute)
	assert.Equal(t, r.b.Engine.State.Rows.Len(), 0)
}

func TestT27_TheNamesOfTemporaryQueuesAreBounded(t *testing.T) {
	const kept = 10_000
	r := encryptedRig(t)
	for _, name := range series("temporary-", kept+64) {
		settings := []state.Setting{{Name: "encryptionEnabled", Bool: true}}
		r.must(errorOnly(r.b.Admin.Configure(r.Context(),
			admin.Configure{Tenant: state.DefaultTenant, Queue: name, Settings: settings})))
		r.deleteQueue(name)
	}
	r.fireAfter(29 * state.Day)
	assert.Equal(t, r.b.Engine.State.Rows.Len(), kept+64)
	r.fireAfter(2 * state.Day)
	r.fireAfter(state.Minute)
	assert.Equal(t, r.b.Engine.State.Rows.Len(), kept)
}
