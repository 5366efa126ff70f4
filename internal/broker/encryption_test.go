package broker

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"queend/internal/backup/fsck"
	"queend/internal/disk/encryption"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/shortcut"
)

// useKeys sets the keys of the next start: the one that encrypts, then old ones.
func (r *rig) useKeys(keys ...byte) {
	r.cfg.EncryptionKey, r.cfg.OldEncryptionKeys = nil, nil
	for i, key := range keys {
		if i == 0 {
			r.cfg.EncryptionKey = bytes.Repeat([]byte{key}, 32)
		} else {
			r.cfg.OldEncryptionKeys = append(r.cfg.OldEncryptionKeys, bytes.Repeat([]byte{key}, 32))
		}
	}
}

// encryptedRig has key 1, and its queue q encrypts.
func encryptedRig(t *testing.T) *rig {
	r := newRig(t, func(c *engine.Config) { c.EncryptionKey = bytes.Repeat([]byte{1}, 32) })
	r.options(func(o *state.Options) { o.EncryptionEnabled = true })
	return r
}

// expire lets retention remove every message of q.
func (r *rig) expire() {
	r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = 1 })
	r.later(2 * state.Second)
	r.b.retention.Run()
}

// wantKeysFit closes the broker and starts it with the keys, first under
// EncryptionRequired and then without. It is left running.
func (r *rig) wantKeysFit(fit bool, keys ...byte) {
	r.Helper()
	r.close()
	r.useKeys(keys...)
	required, before := r.cfg, contents(r.T, r.cfg.Dir)
	required.EncryptionRequired = true
	switch b, err := Open(required); {
	case err == nil:
		r.must(b.Close(r.Context()))
		if !fit {
			r.Errorf("keys %v: the broker starts although encryption is required", keys)
		}
	case fit || !errors.Is(err, encryption.ErrEncryptionKey):
		r.Errorf("keys %v: %v", keys, err)
	case !maps.Equal(before, contents(r.T, r.cfg.Dir)):
		r.Errorf("keys %v: the refused start changed the directory", keys)
	}
	r.open()
	if h := r.b.Telemetry.Health(); h.Degraded() == fit || (h.EncryptionError == "") != fit {
		r.Errorf("keys %v: health is %+v", keys, h)
	}
}

func TestAWrongOrMissingKeyIsNoticedAtTheStart(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]func(r *rig){
		"message": func(r *rig) { r.push("a") },
		"between plaintext messages": func(r *rig) {
			for i, id := range []string{"a", "b", "c"} {
				r.options(func(o *state.Options) { o.EncryptionEnabled = i == 1 })
				r.push(id)
			}
			r.options(func(o *state.Options) { o.EncryptionEnabled = true })
		},
		"dead letter": func(r *rig) {
			r.push("a")
			r.pop(1).ack("a=dlq:why")
			r.expire()
		},
		"trace": func(r *rig) {
			r.push("a")
			r.trace(r.part("p").UUID.String(), "a", `1`)
			r.expire()
		},
		"spool": func(r *rig) {
			r.maintenance(true)
			r.spoolTo("q", "p", "a")
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := encryptedRig(t)
			store(r)
			r.wantKeysFit(false, 2)
			r.wantKeysFit(false)
			r.wantKeysFit(true, 1)
			r.wantKeysFit(true, 3, 2, 1)
			if needs := r.checkKeys(2, 1).ByKey; needs[0].Count != 0 || needs[1].Count == 0 {
				t.Errorf("the keys are needed for %v", needs)
			}
		})
	}
}

func TestAWrongKeyIsNoticedInDirectoriesOfFormat1(t *testing.T) {
	for _, name := range []string{"killed", "closed"} {
		cfg := engine.Config{
			Dir: unpack(t, filepath.Join(formats, "1", name+".tar.gz")), Now: func() int64 { return formatClock }, Manual: true,
			EncryptionKey: bytes.Repeat([]byte{8}, 32), EncryptionRequired: true,
		}
		if _, err := Open(cfg); !errors.Is(err, encryption.ErrEncryptionKey) ||
			!strings.Contains(err.Error(), `queue "secret"`) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAnOldKeyIsNeededUntilItsLastMessageIsGone(t *testing.T) {
	r := encryptedRig(t)
	r.push("old")
	r.later(state.Hour)
	r.wantKeysFit(true, 2, 1)
	for _, name := range series("p", 2*fsck.SamplePartitions) {
		r.pushTo("q", name, "x")
	}
	r.push("new")
	for _, m := range r.popP("", 2).want("old new").Messages {
		if string(m.Payload) != `"`+string(m.TxnID)+`"` {
			t.Errorf("%s has the payload %s", m.TxnID, m.Payload)
		}
	}
	r.wantKeysFit(false, 1)
	r.wantKeysFit(false, 2)
	r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = 600 })
	r.b.retention.Run()
	r.wantKeysFit(true, 2)
}

func TestAReadNoticesWhatTheStartDidNotLookAt(t *testing.T) {
	r := encryptedRig(t)
	r.push("a", "b")
	r.options(func(o *state.Options) { o.EncryptionEnabled = false })
	r.wantKeysFit(false, 2)
	r.useKeys()
	r.reopen()
	if h := r.b.Telemetry.Health(); h.Degraded() {
		t.Errorf("before any read, health is %+v", h)
	}
	r.wantHeldBack(consume.PopRequest{})
	if h := r.b.Telemetry.Health(); h.Undecryptable == 0 || !h.Degraded() {
		t.Errorf("health is %+v", h)
	}
}

func TestAClientsOwnEnvelopeIsNoWrongKey(t *testing.T) {
	client := newRig(t, func(c *engine.Config) { c.EncryptionKey = bytes.Repeat([]byte{9}, 32) })
	foreign, err := client.b.Engine.Keys.Encrypt([]byte("1"))
	if err != nil {
		t.Fatal(err)
	}
	r := encryptedRig(t)
	r.options(func(o *state.Options) { o.EncryptionEnabled = false })
	_, err = r.b.Producer.Push(r.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{{Queue: "q", Partition: "p", TxnID: []byte("a"), Payload: foreign}})
	r.must(err)
	r.pop(1).ack("a=dlq")
	_, err = r.b.DeadLetters.ReplayByID(r.Context(), state.DefaultTenant, r.page().Letters[0].ID,
		deadletter.ReplayTarget{}, nil)
	r.must(err)
	if m := r.pop(1).Messages[0]; m.Encrypted || !bytes.Equal(m.Payload, foreign) {
		t.Errorf("replayed as %s, with the encryption flag: %v", m.Payload, m.Encrypted)
	}
	r.wantKeysFit(true, 1)
}

// dumpAll is the decompressed content of the log, segments and checkpoints.
func (r *rig) dumpAll() string {
	r.Helper()
	var text strings.Builder
	copied := copyDir(r.T, r.cfg.Dir) // a running broker renames files
	for _, dir := range []string{"wal", "segments", "checkpoints"} {
		r.must(filepath.WalkDir(filepath.Join(copied, dir), func(path string, e fs.DirEntry, err error) error {
			if err != nil || e.IsDir() {
				return err
			}
			return fsck.Dump(path, func(it fsck.Item) error {
				_, err := fmt.Fprintln(&text, it)
				return err
			})
		}))
	}
	return text.String()
}

func TestErrorTextsAndTracesOfAnEncryptedQueueAreEncrypted(t *testing.T) {
	for _, encrypted := range []bool{true, false} {
		r := encryptedRig(t)
		r.options(func(o *state.Options) { o.EncryptionEnabled, o.RetryLimit = encrypted, 1 })
		r.push("a")
		r.pop(1).ack("a=failed:secret-first")
		r.pop(1).ack("a=failed:secret-error")
		part := r.part("p").UUID.String()
		_, err := r.b.Telemetry.RecordTrace(r.Context(), state.DefaultTenant, inspect.TraceEntry{
			PartitionID: part, TxnID: "a", Data: []byte(`"secret-data"`), EventType: "secret-type", Names: []string{"secret-name", ""},
		})
		r.must(err)
		r.close()
		stored := r.dumpAll()
		for _, word := range []string{"secret-error", "secret-data", "secret-type", "secret-name"} {
			if strings.Contains(stored, word) == encrypted {
				t.Errorf("%s is stored in plaintext: %v, in a queue that encrypts: %[2]v", word, encrypted)
			}
		}
		r.useKeys(2, 1)
		r.open()
		if got := r.deadLetters(); got != "a:secret-error" {
			t.Errorf("dead letters: %s", got)
		}
		tr := r.tracesOf(part, "a")[0]
		if string(tr.Data) != `"secret-data"` || tr.EventType != "secret-type" || !slices.Equal(tr.Names, []string{"secret-name", ""}) {
			t.Errorf("trace: %+v", tr)
		}
		if page, err := shortcut.TracesByName(r.Context(), r.b.Telemetry, state.DefaultTenant, "secret-name", 10, 0); err != nil || page.Total != 1 {
			t.Errorf("traces by name: %+v, %v", page, err)
		}
		r.useKeys()
		r.reopen()
		if tr := r.tracesOf(part, "a")[0]; encryption.IsEnvelope(tr.Data) != encrypted || encryption.IsEnvelope([]byte(r.page().Letters[0].Error)) != encrypted {
			t.Errorf("encrypted %v, read without a key: %+v, %s", encrypted, tr, r.deadLetters())
		}
	}
}

func TestATraceThatIsTooLargeIsRefused(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.EntryMaxBytes = 1000 })
	_, err := r.b.Telemetry.RecordTrace(r.Context(), state.DefaultTenant, inspect.TraceEntry{PartitionID: "p", TxnID: "a", Data: bytes.Repeat([]byte("1"), 1000)})
	r.wantCode(err, engine.CodeBadRequest)
}
