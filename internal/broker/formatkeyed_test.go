package broker

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/backup/fsck"
	"queend/internal/kv"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/internal/timer"
)

// keyedInventory is the part of an inventory that format 4 adds. It is empty for earlier formats.
func keyedInventory(s *state.State) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for row := range s.Rows.From(state.Key{}) {
		add("row %v %q %q version %d expires %d updated %d encrypted %v value %q",
			row.Tenant, row.Space, row.Name, row.Version, row.Expires, row.Updated, row.Encrypted, row.Value)
	}
	for t := range s.Timers.From(state.Key{}) {
		add("timer %v %q %q due %d created %d body %q/%d of %d bytes retry at %d attempts %d error %q", t.Tenant, t.Space, t.Name,
			t.Due, t.Created, s.Partitions.Get(t.Body.Partition).Name, t.Body.Offset, t.BodyBytes, t.RetryAt, t.Attempts, t.LastError)
	}
	if s.LastVersion != 0 {
		add("last version %d", s.LastVersion)
	}
	if s.Switches != (state.Switches{}) {
		add("switched off: kv %v scheduling %v firing %v", s.Switches.NoKV, s.Switches.NoScheduling, s.Switches.NoFiring)
	}
	return lines
}

func (r *rig) switchTo(to state.Switches) {
	r.Helper()
	_, err := r.b.KV.SetSwitches(r.Context(), func(s *state.Switches) { *s = to })
	r.must(err)
}

// populateFormat4 stores what format 4 adds, under names that end with a stage. It also removes a
// row, a timer and a cursor of each stage before, and leaves timers switched off.
func (r *rig) populateFormat4(stage string) {
	queue := "keyed-" + stage
	r.switchTo(state.Switches{})
	r.populateTimers(queue)
	r.pushTo(queue, "p", "a")
	nacked := &popped{r, r.popReq(func(q *consume.PopRequest) { q.Queue, q.Group, q.Pinned, q.Partition = queue, "nacking", true, "p" })}
	defaults := r.b.Engine.Config.APIDefaults
	r.b.Engine.Config.APIDefaults = 2 // the cursor then keeps its last nack
	nacked.ack("a=retry")
	r.b.Engine.Config.APIDefaults = defaults
	r.streamCycle(state.DefaultTenant, upserts(r.registerStream(state.DefaultTenant, queue, "h"), 1, 3),
		consume.CycleCommitted)
	_, err := r.b.Locks.Run(r.Context(), queend.ID{7}, []kv.LockOp{{Kind: kv.LockAcquire, Name: stage, Owner: new("ann"), TTLSeconds: 600, Limit: 1}})
	r.must(err)

	for _, earlier := range map[string][]string{"delta": {"keyed-base"}, "log": {"keyed-delta"}}[stage] {
		r.ride(Riders{
			KV:        []kv.Op{{Kind: kv.Delete, Namespace: earlier, Key: "removed", Required: true}},
			Timers:    []timer.Op{{Cancel: true, Queue: earlier, Key: "removed"}},
			Positions: []consume.Position{{Queue: earlier, Partition: "p", Group: "removed", Forget: true}},
		})
	}
	r.ride(Riders{
		KV: []kv.Op{
			{Kind: kv.Put, Namespace: queue, Key: "kept", Value: `{"a":1}`}, {Kind: kv.Incr, Namespace: queue, Key: "removed", Delta: "2", TTLSeconds: 600},
			{Kind: kv.Put, Namespace: queue, Key: "the last version", Value: "1"},
		},
		Timers:    []timer.Op{{Queue: queue, Key: "removed", TxnID: []byte("r"), Delay: 30 * state.Day}},
		Positions: []consume.Position{{Queue: queue, Partition: "p", Group: "ahead", Offset: 9, Metadata: "m"}, {Queue: queue, Partition: "p", Group: "removed"}},
	})
	r.ride(Riders{KV: []kv.Op{{Kind: kv.Delete, Namespace: queue, Key: "the last version"}}})
	r.switchTo(state.Switches{NoScheduling: true, NoFiring: true})
}

// populateTimers stores a timer that has fired, one that has failed, and each kind of body.
func (r *rig) populateTimers(queue string) {
	r.settings(queue, "maxBytes=900", "encryptionEnabled=true")
	_, err := r.b.Timers.Apply(r.Context(), state.DefaultTenant, new("someone"), []timer.Op{
		{Queue: queue, Key: "fired", TxnID: []byte("f"), Payload: []byte("1")},
		{Queue: queue, Key: "failed", TxnID: []byte("x"), Payload: []byte(strings.Repeat("1", 901))},
		{Queue: queue, Key: "once", TxnID: []byte("o"), Partition: "later", Payload: []byte("2"), Headers: []byte(`{"h":1}`), Delay: state.Day},
		{Queue: queue + "-plain", Key: "daily", TxnID: []byte("d"), Payload: []byte("\xff"), Encrypted: true, Cron: "30 2 * * *", TimeZone: "Europe/Rome"},
	})
	r.must(err)
	r.must(r.b.Timers.Fire())
}

func (r *rig) ride(riders Riders) {
	r.Helper()
	out, _, err := r.b.TransactionWith(r.Context(), state.DefaultTenant, nil, nil, nil, riders)
	assert.Assert(r, err == nil && out.Success, "%+v, %v", out, err)
}

// wantFormat4Works checks that what populateFormat4 has stored at a stage means what it did then.
func (r *rig) wantFormat4Works(stage string) {
	queue := "keyed-" + stage
	r.switchTo(state.Switches{})
	got, err := r.b.KV.Run(r.Context(), state.DefaultTenant, []kv.Op{{Kind: kv.Get, Namespace: queue, Key: "kept"}})
	r.must(err)
	assert.Equal(r, got.Results[0].Row.Value, `{"a":1}`)
	permit, err := r.b.Locks.Run(r.Context(), queend.ID{7}, []kv.LockOp{{Kind: kv.LockAcquire, Name: stage, Owner: new("ann"), TTLSeconds: 1, Limit: 1}})
	assert.Assert(r, err == nil && permit[0].Already, "%+v, %v", permit, err)
	rows, err := r.streamRows(r.registerStream(state.DefaultTenant, queue, "h"))
	assert.Assert(r, err == nil && rows == 1, "%d rows, %v", rows, err)
	daily, err := r.b.Timers.Peek(r.Context(), state.DefaultTenant, queue+"-plain", "daily")
	r.must(err)
	assert.Equal(r, fmt.Sprintf("%s %s %q %v", daily.Cron, daily.TimeZone, daily.Payload, daily.Encrypted), `30 2 * * * Europe/Rome "\xff" true`)

	r.fireAfter(2 * state.Day)
	fired := &popped{r, r.popReq(func(q *consume.PopRequest) { q.Queue, q.Group, q.Pinned, q.Partition = queue, "g", true, "later" })}
	m := fired.want("o").Messages[0]
	assert.Equal(r, fmt.Sprintf("%s %s %s", m.Payload, m.Headers, m.Producer), `2 {"h":1} someone`)
}

func TestABackupKeepsRowsTimersSwitchesAndTheLastVersion(t *testing.T) {
	t.Parallel()
	r := formatRig(t, t.TempDir())
	r.populateFormat4("base")
	want, live, stopped := r.inventory(), &folder{dir: t.TempDir()}, &folder{dir: t.TempDir()}
	assert.NilError(t, fsck.BackupDir(context.Background(), copyDir(t, r.cfg.Dir), fsck.Offloaded{}, stopped,
		func(d fsck.Damage) {
			t.Errorf("%+v", d)
		}))
	r.must(r.b.Backup(t.Context(), live))
	for _, dir := range []string{live.dir, stopped.dir} {
		assert.Equal(t, len(verified(t, dir)), 0)
		restored := formatRig(t, dir)
		restored.wantInventory("restored", want)
		restored.wantFormat4Works("base")
	}
}

func TestTheSampleOfFormat4HasEveryNewEvent(t *testing.T) {
	t.Parallel()
	dir := unpack(t, filepath.Join(formats, "4", "killed.tar.gz"))
	everywhere := []string{"keySet", "timerSet", "switchesSet", "metadataSet"}
	for files, events := range map[string][]string{
		"wal/*/*":             {"keyGone", "timerGone", "cursorGone"},
		"checkpoints/*.base":  {"versionsUsed"},
		"checkpoints/*.delta": {"versionsUsed", "keyGone", "timerGone"},
	} {
		paths, err := filepath.Glob(filepath.Join(dir, files))
		assert.NilError(t, err)
		for _, event := range append(events, everywhere...) {
			assert.Check(t, slices.ContainsFunc(paths, func(path string) bool { return dumped(t, path)[event] > 0 }), "no %s in %s", event, files)
		}
	}
}

func TestWhatTheSampleOfFormat4HoldsStillWorks(t *testing.T) {
	t.Parallel()
	for _, stage := range []string{"base", "delta", "log"} {
		r := formatRig(t, unpack(t, filepath.Join(formats, "4", "killed.tar.gz")))
		r.maintenance(false)
		r.wantFormat4Works(stage)
	}
}
