package broker

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/internal/store"
	"queend/test/shortcut"
)

// descriptions are the reads that need times from the segment file of spoiledRig.
var descriptions = map[string]func(r *rig) error{
	"queues": func(r *rig) error { return errorOfRead(shortcut.Queues(r.Context(), r.b.Query, state.DefaultTenant)) },
	"queue": func(r *rig) error {
		return errorOfRead(shortcut.QueueDetail(r.Context(), r.b.Query, state.DefaultTenant, "q"))
	},
	"depth": func(r *rig) error {
		return errorOfRead(shortcut.Depth(r.Context(), r.b.Query, state.DefaultTenant, "q", nil))
	},
	"overview":   func(r *rig) error { return errorOfRead(r.b.Query.Overview(r.Context(), state.DefaultTenant)) },
	"namespaces": func(r *rig) error { return errorOfRead(r.b.Query.Namespaces(r.Context(), state.DefaultTenant)) },
	"partitions": func(r *rig) error {
		return errorOfRead(r.b.Query.Partitions(r.Context(), state.DefaultTenant, nil, 10))
	},
	"groups": func(r *rig) error {
		return errorOfRead(shortcut.ConsumerGroups(r.Context(), r.b.Query, state.DefaultTenant))
	},
	"group": func(r *rig) error {
		return errorOfRead(shortcut.GroupDetail(r.Context(), r.b.Query, state.DefaultTenant, "g"))
	},
	"lagging": func(r *rig) error {
		return errorOfRead(shortcut.Lagging(r.Context(), r.b.Query, state.DefaultTenant, 0))
	},
	"diagnosis": func(r *rig) error {
		return errorOfRead(r.b.Inspect.Diagnose(r.Context(), state.DefaultTenant, "q", "g"))
	},
}

func errorOfRead[T any](_ T, err error) error { return err }

// spoiledRig has a run that is too long and one that is short enough to be read for a single timestamp. The group
// "all" starts before them, and "g" within them. spoil gets their file once the broker has been restarted.
func spoiledRig(t *testing.T, spoil func(path string)) (*rig, *strings.Builder) {
	logged := new(strings.Builder)
	r := newRig(t, func(c *engine.Config) { c.Log = slog.New(slog.NewTextHandler(logged, nil)) })
	r.pushTo("q", "other", "a")
	r.pushTo("q", "long", series("m", 40)...)
	r.pushTo("q", "short", "a")
	r.later(2 * state.Second)
	from := time.UnixMicro(r.now - state.Second).UTC().Format(time.RFC3339)
	r.pushTo("q", "long", "b")
	r.pushTo("q", "short", "b", "c")
	r.flushed()
	r.popReq(func(q *consume.PopRequest) { q.Group, q.Pinned, q.Partition = "all", true, "other" })
	r.popReq(func(q *consume.PopRequest) {
		q.Group, q.Pinned, q.Partition, q.Mode, q.From = "g", true, "other", "", from
	})
	r.reopen()
	spoil(byName(t, filepath.Join(r.cfg.Dir, "segments"))[0])
	return r, logged
}

func TestDescriptionsEstimateWhatIsDamagedAndReportIt(t *testing.T) {
	for name, read := range descriptions {
		t.Run(name, func(t *testing.T) {
			r, logged := spoiledRig(t, func(path string) { assert.NilError(t, os.Remove(path)) })
			assert.NilError(t, read(r))
			assert.NilError(t, read(r))
			assert.Assert(t, len(r.b.Telemetry.Health().Damaged) > 0)
			assert.Equal(t, strings.Count(logged.String(), "a segment file is damaged"), 1, logged.String())
		})
	}
}

func TestDescriptionsFailOnOtherReadErrors(t *testing.T) {
	r, _ := spoiledRig(t, func(path string) {
		assert.NilError(t, os.Remove(path))
		assert.NilError(t, os.Symlink(path, path))
	})
	for name, read := range descriptions {
		err := read(r)
		assert.Check(t, err != nil && !store.IsDamage(err), "%s: %v", name, err)
	}
}

func TestTheDetailsOfAQueueWithADamagedBlockHaveEveryPartition(t *testing.T) {
	r := brokenPartition(t)
	d, err := shortcut.QueueDetail(r.Context(), r.b.Query, state.DefaultTenant, "q")
	assert.NilError(t, err)
	assert.Assert(t, len(d.Partitions) == 2 && d.Counts.Pending == 3, "%+v", d)
	bad := d.Partitions[0]
	assert.Assert(t, bad.Created <= *bad.Oldest && *bad.Oldest <= *bad.Newest, "%+v", bad)
	assert.Equal(t, len(r.b.Telemetry.Health().Damaged), 1)
	_, err = r.b.Consumer.Pop(r.Context(),
		consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Pinned: true, Partition: "bad"})
	assert.Assert(t, store.IsDamage(err), "%v", err)
}

func TestOS27_DescriptionsDoWithoutALostObject(t *testing.T) {
	r := newOffloadRig(t)
	r.offloadedAround()
	r.bucket.Remove(r.coldKeys()[0])
	_, err := r.tryPop(func(q *consume.PopRequest) { q.Group = "g" })
	assert.ErrorIs(t, err, datadir.ErrDamaged)
	for name, read := range descriptions {
		assert.Check(t, read(r.rig), name)
	}
}
