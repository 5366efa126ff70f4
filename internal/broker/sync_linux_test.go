package broker

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/log"
	"queend/test/shortcut"
	"queend/test/syncdisk"
)

// durable is what a power cut must leave of the messages "0", "1" and so on.
type durable struct {
	pushed   int // so many exist
	consumed int // the default group does not get these again
}

type powerCut struct {
	durable
	when   string
	images []syncdisk.Image
}

// cutRig runs a script that writes and deletes the files of the log, segments, checkpoints and the spool.
type cutRig struct {
	*rig
	disk     *syncdisk.Disk
	failing  int     // the number of the sync that fails, or 0
	answered durable // by the responses so far

	mu      sync.Mutex
	syncs   int
	failed  string // the path of that sync
	durable durable
	cuts    []powerCut
}

func (r *cutRig) onSync(path string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.syncs++
	if r.syncs == r.failing {
		r.failed = path
		return errors.New("injected")
	}
	if r.failing == 0 {
		r.cuts = append(r.cuts, powerCut{r.durable, "before the sync of " + path, r.disk.Cut()})
	}
	return nil
}

func numberedItem(n int) produce.PushItem {
	text := []byte(strconv.Itoa(n))
	return produce.PushItem{Queue: "q", Partition: "p", TxnID: text, Payload: text}
}

func (r *cutRig) pushNext() error {
	results, err := r.b.Producer.Push(r.Context(), nil, state.DefaultTenant, nil,
		[]produce.PushItem{numberedItem(r.answered.pushed)})
	if err != nil {
		return err
	}
	if status := results[0].Status; status != produce.PushQueued && status != produce.PushBuffered {
		return fmt.Errorf("push: %+v", results[0])
	}
	r.answered.pushed++
	return nil
}

func (r *cutRig) consumeNext() error {
	_, err := r.tryPop(func(p *consume.PopRequest) { p.Batch, p.AutoAck = 1, true })
	r.answered.consumed++
	return err
}

func (r *cutRig) mergeAndDelete() error {
	r.later(11 * state.Minute) // then two small files are enough for a merge
	err := r.b.Store.Merger.RunIfDue()
	r.b.Store.DeleteRetiredFiles()
	return err
}

// checkpoint looks for the file itself, because the older checkpoint and the log would hide its loss.
func (r *cutRig) checkpoint() error {
	err := r.b.Store.Checkpointer.Run(true, false)
	if err == nil {
		path := "data/checkpoints/" + filepath.Base(r.newest())
		assert.Assert(r, r.disk.Cut()[0][path] != nil, "%s is not durable", path)
	}
	return err
}

type cutStep struct {
	name  string
	run   func() error
	syncs bool // everything before it, whatever the mode
}

func (r *cutRig) script() []cutStep {
	open := func() (err error) {
		r.b, err = Open(r.cfg)
		return err
	}
	maintenance := func(on bool) cutStep {
		return cutStep{name: "maintenance", run: func() error {
			_, err := r.b.Admin.SetMaintenance(r.Context(), on)
			return err
		}}
	}
	push, pop := cutStep{"push", r.pushNext, false}, cutStep{"pop", r.consumeNext, false}
	checkpoint := cutStep{"checkpoint", r.checkpoint, true}
	merge := cutStep{"merge", r.mergeAndDelete, false}
	return []cutStep{
		{"open", open, false}, push, checkpoint, pop,
		maintenance(true), push, maintenance(false), {
			"drain", func() error { return r.b.Producer.DrainSpool() }, false,
		},
		checkpoint, merge, checkpoint, merge, push,
	}
}

// runScript cuts the power before each sync and after each step. If a sync is to fail, it cuts only after the step with
// that sync, and stops there.
func (r *cutRig) runScript() (cuts []powerCut, syncs int) {
	for _, step := range r.script() {
		err := step.run()
		r.mu.Lock()
		promises := step.syncs || r.cfg.Sync == log.SyncAlways
		if err == nil && promises {
			r.durable = r.answered
		}
		failed := r.failed
		if r.failing == 0 || failed != "" {
			when := fmt.Sprintf("after %s, with a failed sync of %s", step.name, cmp.Or(failed, "nothing"))
			r.cuts = append(r.cuts, powerCut{r.durable, when, r.disk.Cut()})
		}
		cuts, syncs = r.cuts, r.syncs
		r.mu.Unlock()
		if failed != "" {
			break
		}
		r.must(err)
	}
	return cuts, syncs
}

func newCutRig(t *testing.T, mode log.SyncMode, failing int) *cutRig {
	r := &cutRig{rig: newRig(t), failing: failing}
	r.close()
	r.mu.Lock() // the hook reads disk
	r.disk = syncdisk.New(t, r.onSync)
	r.mu.Unlock()
	r.cfg.Dir, r.cfg.OnFail = filepath.Join(r.disk.Dir, "data"), func(error) {}
	r.cfg.Sync, r.cfg.LogWriter = mode, log.WriterTidwall
	t.Cleanup(func() {
		if r.b != nil {
			assert.Check(t, r.b.Close(t.Context()) == nil || failing > 0)
			r.b = nil
		}
	})
	return r
}

func (c powerCut) check(t *testing.T, image syncdisk.Image) {
	defer func() {
		if t.Failed() {
			t.Logf("the power was cut %s: %+v", c.when, c.durable)
		}
	}()
	r := newRig(t, func(c *engine.Config) { c.Dir = filepath.Join(image.Restore(t), "data") })
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	all := r.popAs("new", 100)
	assert.Assert(t, len(all.Messages) >= c.pushed, "%d messages are left", len(all.Messages))
	for i, m := range all.Messages {
		assert.Equal(t, string(m.Payload), strconv.Itoa(i))
		again, err := r.storeEitherWay([]produce.PushItem{numberedItem(i)})
		r.must(err)
		assert.Equal(t, again[0].Status, produce.PushDuplicate)
	}
	assert.Assert(t, len(r.pop(100).Messages) <= len(all.Messages)-c.consumed, "a consumed message is back")
	kill(t, r.b)
	r.b = nil
}

// deletesIn reports whether a file that matches a pattern exists at some cut, but not at the last.
func deletesIn(cuts []powerCut, pattern string) bool {
	last := cuts[len(cuts)-1].images[1]
	return slices.ContainsFunc(cuts, func(c powerCut) bool {
		for path := range c.images[1] {
			if matches, err := filepath.Match("data/"+pattern, path); err == nil && matches && last[path] == nil {
				return true
			}
		}
		return false
	})
}

// This is a small form of the tests in test/crash that needs no root.
func TestNothingIsAnsweredOrDeletedBeforeItsSyncHasSucceeded(t *testing.T) {
	syncdisk.Run(t, func() {
		for _, mode := range []log.SyncMode{log.SyncAlways, log.SyncNever} {
			for failing, syncs := 0, 0; failing <= syncs; failing++ {
				t.Run(fmt.Sprint(mode, " fails sync ", failing), func(t *testing.T) {
					cuts, n := newCutRig(t, mode, failing).runScript()
					syncs = max(syncs, n)
					for _, pattern := range []string{"segments/*", "checkpoints/*.base", "wal/*[0-9]/*"} {
						assert.Assert(t, failing > 0 || deletesIn(cuts, pattern), "all of %s stays", pattern)
					}
					for _, cut := range cuts {
						for _, image := range cut.images {
							cut.check(t, image)
						}
					}
				})
			}
		}
	})
}

func TestNoChangeOfACursorSucceedsIfItsSyncFails(t *testing.T) {
	ctx := t.Context()
	f := func(name string, change func(*Broker, consume.Receipt) (any, error)) {
		t.Run(name, func(t *testing.T) {
			var failure atomic.Pointer[error]
			failure.Store(new(error))
			disk := syncdisk.New(t, func(string) error { return *failure.Load() })
			r := newRig(t, func(c *engine.Config) {
				c.Dir, c.Sync, c.LogWriter, c.OnFail = disk.Dir, log.SyncAlways, log.WriterTidwall, func(error) {}
			})
			r.push("a")
			receipt := consume.Receipt{Partition: r.part("p").UUID, Lease: r.receive(1, 10).LeaseID}
			failure.Store(new(errors.New("injected")))
			_, err := change(r.b, receipt)
			assert.Check(t, err != nil, "it has succeeded")
			assert.Check(t, r.b.Close(ctx) != nil, "the log has not failed")
			r.b = nil
		})
	}
	syncdisk.Run(t, func() {
		f("settle", func(b *Broker, r consume.Receipt) (any, error) {
			changes := []consume.ReceiptChange{{Receipt: r, Complete: true}}
			return b.Consumer.Settle(ctx,
				&consume.SettleRequest{Tenant: state.DefaultTenant, Queue: "q", Changes: changes})
		})
		f("extend", func(b *Broker, r consume.Receipt) (any, error) {
			renewed, _, err := shortcut.Extend(ctx, b.Consumer, state.DefaultTenant, r.Lease.String(), 60)
			return renewed, err
		})
		f("release", func(b *Broker, r consume.Receipt) (any, error) {
			return b.Consumer.Release(ctx, state.DefaultTenant, r.Lease.String())
		})
		f("seek", func(b *Broker, _ consume.Receipt) (any, error) {
			return shortcut.SeekQueue(ctx, b.Admin, state.DefaultTenant, "", "q", admin.SeekTarget{ToEnd: true})
		})
		f("skip", func(b *Broker, _ consume.Receipt) (any, error) {
			return b.Admin.Skip(ctx, admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: "p"})
		})
		f("purge", func(b *Broker, _ consume.Receipt) (any, error) {
			return b.Admin.Purge(ctx, admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q"})
		})
	})
}
