package broker

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
	is "gotest.tools/v3/assert/cmp"

	"queend/internal/backup/fsck"
	"queend/internal/engine"
	"queend/internal/queue/deadletter"
	"queend/internal/state"
	"queend/test/faultystore"
)

// checkKeys runs the complete check with some keys, and starts the broker with them.
func (r *rig) checkKeys(keys ...byte) fsck.KeyReport {
	r.close()
	defer r.open()
	r.useKeys(keys...)
	report, err := fsck.CheckKeys(r.Context(), &r.cfg)
	r.must(err)
	return report
}

// logOfStart restarts the broker with some keys.
func (r *rig) logOfStart(keys ...byte) string {
	var logged strings.Builder
	r.cfg.Log = slog.New(slog.NewTextHandler(&logged, nil))
	r.useKeys(keys...)
	r.reopen()
	return logged.String()
}

// offloadedWithOldKey needs key 1 only for a message in the bucket, and key 2 for a local one.
func offloadedWithOldKey(t *testing.T) *bucketRig {
	r := newOffloadRig(t, func(c *engine.Config) { c.EncryptionKey = bytes.Repeat([]byte{1}, 32) })
	r.options(func(o *state.Options) { o.EncryptionEnabled = true })
	r.offloaded("p", "old")
	r.wantKeysFit(true, 2, 1)
	r.push("new")
	return r
}

func TestAKeyIsNeededForOffloadedMessages(t *testing.T) {
	r := offloadedWithOldKey(t)
	r.wantKeysFit(false, 2)
	assert.DeepEqual(t, r.checkKeys(2, 1, 3), fsck.KeyReport{ByKey: []fsck.Tally{
		{Count: 1, First: `queue "q", partition "p", offset 1`},
		{Count: 1, First: `queue "q", partition "p", offset 0`}, {},
	}})
}

func TestAKeyCheckSaysThatTheBucketFailsAndIsFinishedLater(t *testing.T) {
	r, down := offloadedWithOldKey(t), true
	r.faultOn(func(c faultystore.Call) bool { return down && isColdRead(c) }, faultystore.FailBefore)
	assert.Equal(t, r.checkKeys(2, 1).Unread.Count, int64(1))
	assert.Assert(t, is.Contains(r.logOfStart(2), "could not be read to check the encryption key"))
	down = false
	r.must(r.b.keys.FinishIfDue())
	assert.Assert(t, r.b.Telemetry.Health().EncryptionError != "")
}

func TestAStartFindsASingleMessageOfAKeyOrSaysThatItTookASample(t *testing.T) {
	for around, want := range map[int]string{500: "wrong or missing encryption key", 20_000: "only a sample"} {
		r := encryptedRig(t)
		r.push(series("a", around)...)
		r.logOfStart(2, 1)
		r.push("single")
		r.logOfStart(1, 2)
		r.push(series("b", 100)...)
		assert.Assert(t, is.Contains(r.logOfStart(1), want))
		assert.Equal(t, r.checkKeys(1, 2).ByKey[1].Count, int64(1))
	}
}

func TestAKeyCheckCoversWhatDoesNotPreventAStart(t *testing.T) {
	for name, store := range map[string]func(r *rig){
		"last error": func(r *rig) {
			r.options(func(o *state.Options) { o.EncryptionEnabled = false })
			r.push("a")
			r.pop(1).ack("a=failed:why")
		},
		"record that was set aside": func(r *rig) {
			r.maintenance(true)
			r.spoolTo("q", "p", strings.Repeat("x", 1000))
			r.cfg.EntryMaxBytes = 1000
			r.reopen()
			r.maintenance(false)
			r.must(r.b.Producer.DrainSpool())
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := encryptedRig(t)
			store(r)
			assert.Assert(t, is.Contains(r.logOfStart(2), "no encryption key decrypts"))
			assert.Equal(t, r.checkKeys(2, 1).ByKey[1].Count, int64(1))
		})
	}
}

func TestAKeyIsNeededForAReplayedDeadLetter(t *testing.T) {
	r := encryptedRig(t)
	r.push("a")
	r.pop(1).ack("a=dlq")
	r.expire()
	r.must(errorOfRead(r.b.DeadLetters.ReplayByID(r.Context(), state.DefaultTenant, r.page().Letters[0].ID,
		deadletter.ReplayTarget{}, nil)))
	assert.Assert(t, is.Contains(r.logOfStart(2), "wrong or missing encryption key"))
	assert.Equal(t, r.checkKeys(2, 1).ByKey[1].Count, int64(1))
}

func TestOS27_AStartWithoutEncryptionReadsNoObject(t *testing.T) {
	r := newOffloadRig(t)
	r.offloaded("p", "a")
	reads := r.countColdReads()
	r.reopen()
	assert.Equal(t, reads.Load(), int64(0))
}

func TestAKeyCheckCoversResultsAndProgressJ4(t *testing.T) {
	for want, end := range map[string]func(*popped){
		`an outcome of a job of queue "q"`: func(p *popped) { p.completeWith("a", "1") },
		"the progress of a job": func(p *popped) {
			_, err := p.report("a", "1")
			assert.NilError(t, err)
		},
	} {
		r := encryptedRig(t)
		r.push("a")
		r.logOfStart(2, 1)
		end(r.pop(1))
		assert.Equal(t, r.checkKeys(1, 2).ByKey[1], fsck.Tally{Count: 1, First: want})
	}
}
