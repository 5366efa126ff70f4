package broker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/backup/fsck"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/test/shortcut"
)

// packedOrders is more than one step of a walk.
const packedOrders = 700

// pushOrders pushes to each of some partitions a message whose id is the partition's name.
func (r *rig) pushOrders(names []string) {
	r.Helper()
	for _, name := range names {
		r.pushTo("q", name, name)
	}
}

// drainAs completes all messages of q, and checks that their ids are the wanted ones in any order.
func (r *rig) drainAs(group string, want []string) {
	r.Helper()
	var all []consume.Delivered
	for more := true; more; {
		r.pass(state.Millisecond)
		got := r.popReq(func(q *consume.PopRequest) { q.Group, q.AutoAck = group, true }).Messages
		all, more = append(all, got...), len(got) > 0
	}
	assert.Equal(r, sortedIDs(all), strings.Join(slices.Sorted(slices.Values(want)), " "))
}

// finishOrders leaves packed partitions that the group g has completed, and returns their names.
func (r *rig) finishOrders() []string {
	r.Helper()
	names := series("order-", packedOrders)
	r.pushOrders(names)
	r.drainAs("g", names)
	r.packAll()
	return names
}

// packAll packs all partitions of q.
func (r *rig) packAll() {
	r.Helper()
	r.flushed()
	r.pass(10 * state.Second)
	r.b.Engine.Pack()
	r.wantAllPacked()
}

func (r *rig) wantAllPacked() {
	r.Helper()
	for p := range r.b.Engine.State.Partitions.Unpacked {
		assert.Assert(r, p.Queue.Name != "q", "%s is unpacked", p.Name)
	}
}

// checkpointsWithPages returns the checkpoint files of a directory that have a page entry. There must be some.
func checkpointsWithPages(t *testing.T, dir string) (files []datadir.CheckpointInfo) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join((&datadir.Dir{Path: dir}).Checkpoints(), "*"))
	assert.NilError(t, err)
	for _, path := range paths {
		found := false
		info, err := datadir.ReadCheckpoint(path, func(entry []byte) error {
			found = found || entry[0] == state.KindPageSnapshot
			return nil
		})
		assert.NilError(t, err)
		if found {
			files = append(files, info)
		}
	}
	assert.Assert(t, len(files) > 0, "no checkpoint has a page")
	return files
}

func (r *rig) reopenFromPages() {
	r.Helper()
	r.checkpointed(true)
	r.close()
	checkpointsWithPages(r.T, r.cfg.Dir)
	r.open()
}

func TestCountsUnpackNothingAndLeaveOnlyPartitionsWithWorkBusy(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.finishOrders()
	r.pushOrders(series("waiting-", 3))
	r.packAll()
	for range 2 {
		for _, group := range []*string{nil, new("g")} {
			depth, err := r.b.Query.ScanDepth(t.Context(), state.DefaultTenant, "q", group, store.Page{}, nil)
			r.must(err)
			assert.Equal(t, depth.DepthRow, inspect.DepthRow{Pending: 3, Ready: 3})
		}
		overview, err := r.b.Query.Overview(t.Context(), state.DefaultTenant)
		r.must(err)
		assert.Equal(t, overview.Partitions, packedOrders+3)
		assert.Equal(t, [2]int64{overview.Counts.Pending, overview.Counts.Completed}, [2]int64{3, packedOrders})
		groups, err := shortcut.ConsumerGroups(t.Context(), r.b.Query, state.DefaultTenant)
		r.must(err)
		assert.Equal(t, groups[0].TotalLag, int64(3))
		assert.Equal(t, groups[0].Cursors, packedOrders)
		assert.Assert(t, !r.diagnose("g").NeverConsumed)
		r.wantAllPacked()
		assert.Equal(t, r.b.Engine.State.Queue(state.DefaultTenant, "q").Busy(), 3)
		r.reopenFromPages()
	}
}

func TestANewGroupGetsAllMessagesOfPackedPartitions(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	names := r.finishOrders()
	r.drainAs("second", names)
	r.packAll()
	r.reopenFromPages()
	r.drainAs("third", names)
	r.drainAs("second", nil)
}

func TestRetentionThatAGroupBlockedGoesOnAfterAStartFromPages(t *testing.T) {
	consume := func(r *rig) { r.drainAs("slow", series("order-", packedOrders)) }
	remove := func(r *rig) { r.deleteGroup("slow", new("q"), true) }
	for name, steps := range map[string][]func(*rig){
		"consumed after the start":  {(*rig).reopenFromPages, consume},
		"deleted after the start":   {(*rig).reopenFromPages, remove},
		"consumed before the start": {consume, (*rig).packAll, (*rig).reopenFromPages},
		"deleted before the start":  {remove, (*rig).packAll, (*rig).reopenFromPages},
	} {
		t.Run(name, func(t *testing.T) {
			r := newIdleRig(t)
			r.drainAs("slow", nil)
			r.finishOrders()
			r.idleFor(5 * state.Minute)
			assert.Assert(t, r.part("order-0").RetentionBlocked && !r.part("order-0").Empty())
			r.packAll()
			for _, step := range steps {
				step(r)
			}
			r.leftAfter(10*state.Minute, "")
		})
	}
}

func TestListingsOfPackedPartitionsAreCompleteAndInOrder(t *testing.T) {
	t.Parallel()
	r, random := newRig(t), rand.New(rand.NewPCG(1, 2))
	ids := series("m", 1000)
	for _, id := range ids {
		r.pushTo("q", fmt.Sprint(random.IntN(packedOrders)), id)
		r.later(state.Millisecond)
	}
	slices.Reverse(ids)
	r.packAll()
	f := func(messages []inspect.Message, want []string) {
		t.Helper()
		var got []string
		for i := range messages {
			got = append(got, string(messages[i].TxnID))
		}
		assert.DeepEqual(t, got, want)
	}
	for range 2 {
		for offset := 0; offset < len(ids); offset += 250 {
			page, err := r.b.Query.Messages(t.Context(),
				inspect.MessagesQuery{Tenant: state.DefaultTenant, Limit: 250, Offset: offset})
			r.must(err)
			f(page.Messages, ids[offset:][:250])
		}
		for _, budget := range []int{37, 1000} {
			search := inspect.SearchQuery{
				MessagesQuery: inspect.MessagesQuery{Limit: 90}, Contains: "m", Budget: budget,
			}
			f(r.searchAll(search, r.packAll), ids)
		}
		r.reopenFromPages()
	}
}

// privateField follows a path of fields from a pointer, so that a test can see what another package still holds.
func privateField(from any, path ...string) reflect.Value {
	v := reflect.ValueOf(from)
	for _, name := range path {
		v = reflect.Indirect(v).FieldByName(name)
	}
	return v
}

// heldForPartitions counts the entries that exist for partitions of q.
func (r *rig) heldForPartitions() map[string]int {
	s := r.b.Engine.State
	q := s.Queue(state.DefaultTenant, "q")
	held := map[string]int{
		"names": q.ByName.Len(), "numbers": len(slices.Collect(q.Walk().Rest())),
		"counted": q.Busy() + q.Finished.Partitions,
		"ids":     int(privateField(s, "publicIDs", "count").Int()),
		"pages":   privateField(s, "Partitions", "pages").Len(),
	}
	for _, g := range q.Groups {
		d := delivery.Of(g)
		held["ready"] += privateField(d, "Ready", "items").Len() + privateField(d, "Ready", "in").Len()
		held["ready"] += len(d.Alarms) + len(d.Hints) + len(d.Moves)
		if !privateField(d, "scheduled").IsNil() {
			held["flow slots"] += privateField(d, "scheduled", "slots").Len()
			held["flow keys"] += privateField(d, "scheduled", "keys").Len()
		}
	}
	return held
}

func TestChurnLeavesNothingBehind(t *testing.T) {
	for name, consumers := range map[string][]string{"all groups pop": {"g", ""}, "no group pops again": nil} {
		t.Run(name, func(t *testing.T) {
			r := newIdleRig(t, "retentionSeconds=60")
			r.setFlow(state.FlowPolicy{Concurrency: 1000})
			r.drainAs("g", nil)
			r.drainAs("", nil)
			r.pushOrders([]string{"first"})
			r.idleFor(10 * state.Minute) // the history and the outcomes get their partitions
			before := r.heldForPartitions()
			for round := range 3 {
				names := series(fmt.Sprint(round, "-"), 200)
				r.pushOrders(names)
				r.packAll()
				held := r.heldForPartitions()
				assert.Assert(t, held["ready"] >= len(names) && held["flow slots"] == len(names), "%v", held)
				for _, group := range consumers {
					r.drainAs(group, names)
				}
				r.leftAfter(10*state.Minute, "")
				assert.DeepEqual(t, r.heldForPartitions(), before)
			}
		})
	}
}

func TestACheckpointWithPagesIsDumpedVerifiedAndBackedUp(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.finishOrders()
	r.checkpointed(true)
	kinds := dumped(t, checkpointsWithPages(t, r.cfg.Dir)[0].Path)
	assert.Assert(t, kinds["partition"] == packedOrders && kinds["damage"] == 0, "%v", kinds)
	r.reopen() // which saves the history
	want := r.inventory()
	online, offline := &folder{dir: t.TempDir()}, &folder{dir: t.TempDir()}
	r.must(r.b.Backup(t.Context(), online))
	r.close()
	r.must(fsck.BackupDir(context.Background(), r.cfg.Dir, fsck.Offloaded{}, offline, func(d fsck.Damage) {
		t.Errorf("%+v", d)
	}))
	for _, dir := range []string{online.dir, offline.dir} {
		checkpointsWithPages(t, dir)
		assert.DeepEqual(t, verified(t, dir), []fsck.Damage(nil))
		newRig(t, func(c *engine.Config) { c.Dir = dir }).wantInventory("restored", want)
	}
	flip(t, filepath.Join(r.cfg.Dir, "segments", "00000000000000000001.seg"), 30)
	assert.Assert(t, strings.Contains(fmt.Sprint(live(verified(t, r.cfg.Dir))), `partition "order-0"`))
}

func TestABaseWithPagesIsRestoredFromTheBucket(t *testing.T) {
	r := newBucketRig(t)
	names := r.finishOrders()
	bases := len(r.keys("base/"))
	r.work(25 * state.Hour)
	assert.Assert(t, len(r.keys("base/")) > bases)
	checkpointsWithPages(t, r.cfg.Dir)
	r.pushTo("q", names[0], "later")
	m := r.moment()
	r.ship()
	r.restores(m)
}
