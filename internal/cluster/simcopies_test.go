package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/broker"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/faultystore"
)

// Single nodes that were started from copies of one directory share a bucket, and must not delete each other's objects
// (OS31). There is one exception, because no broker can tell a copy that it has never heard of from none: a node that
// stays away from the bucket for longer than the window, before all have seen each other, may lose messages. It must
// still do no harm when it returns.

// simCopy is one of those nodes.
type simCopy struct {
	*broker.Broker // nil while it is stopped
	sim            *sim
	dir            string
	bucket         struct{ objstore.Store } // see cut

	contactAt time.Duration            // when it has last worked with the bucket
	unsafe    bool                     // it is the exception, or a later copy of one
	usedAt    map[string]time.Duration // when it last had runs in each object
}

// simLocal is not offloaded.
var simLocal = simPartition{"local", "p0"}

// newCopies returns a single node whose archive is in three objects.
func (s *sim) newCopies() []*simCopy {
	c := &simCopy{sim: s, dir: s.newDir(), usedAt: map[string]time.Duration{}}
	c.cut(false)
	c.start()
	settings := simArchiveSettings[:2] // without retention
	_, err := c.Admin.Configure(context.Background(), admin.Configure{Tenant: state.DefaultTenant, Queue: simArchive[0].queue, Settings: settings})
	s.checkNoError(err, "creating the archive")
	for _, p := range simArchive {
		c.push(p, 1)
		c.work()
		s.now += simDay + time.Minute
		c.work()
	}
	s.require(c.Offloader.Status().Objects == len(simArchive), "the status is %+v", c.Offloader.Status())
	return []*simCopy{c}
}

func (c *simCopy) String() string { return "node " + filepath.Base(c.dir) }

func (c *simCopy) start() {
	c.Broker = c.sim.openNode(engine.Config{Dir: c.dir, Objects: simObjectConfig(&c.bucket), SealAgeSeconds: 8})
}

func (c *simCopy) stop() {
	c.sim.abandon(c.Broker)
	c.Broker = nil
}

// cut makes every call to the bucket fail, or ends that.
func (c *simCopy) cut(off bool) {
	if c.bucket.Store = c.sim.bucket.Store; off {
		down := faultystore.New()
		down.SetHook(func(context.Context, faultystore.Call) faultystore.Fault { return faultystore.FailBefore })
		c.bucket.Store = down
	}
}

func (c *simCopy) isCut() bool { return c.bucket.Store != objstore.Store(c.sim.bucket.Store) }

// push makes a number of records.
func (c *simCopy) push(p simPartition, records int) {
	for range records {
		c.sim.serial++
		m := simMessage{id: fmt.Sprint("copy-", c.sim.serial), partition: p}
		_, err := c.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, []produce.PushItem{m.item()})
		c.sim.checkNoError(err, "a push")
	}
}

// write makes a record that no other node has.
func (c *simCopy) write() { c.push(simLocal, 1) }

// work does the background work. Its jobs fail while the node is cut off, after a fork, and for lost objects.
func (c *simCopy) work() {
	err := c.Maintain()
	status := c.Shipper.Status()
	c.sim.trace("%v works: %v; %+v", c, err, c.Offloader.Status())
	c.sim.check(err == nil || c.isCut() || status.Forked || c.unsafe, "the background work of %v: %v", c, err)
	if !c.isCut() {
		c.contactAt = c.sim.now
	}
	for key, o := range simObjectsOf(c.Broker) {
		if o.Runs > 0 {
			c.usedAt[key] = c.sim.now
		}
	}
}

// checkObjects checks that the bucket has the objects of the present, and of every moment in the window.
func (c *simCopy) checkObjects() {
	for key, at := range c.usedAt {
		s := c.sim
		s.require(c.unsafe || s.now-at > simBackupDays*simDay || s.bucket.Object(key) != nil, "OS31: %s is deleted, which %v needs", key, c)
	}
}

// simCopies is a run of those nodes.
type simCopies struct {
	*sim
	nodes      []*simCopy
	acquainted bool // all have worked with the bucket since the last one was copied
}

// add starts a copy of a node. One that adopts begins a timeline, as it would after a conversion or a repair.
func (x *simCopies) add(of *simCopy, adopts bool) *simCopy {
	c := &simCopy{sim: x.sim, dir: x.newDir(), contactAt: of.contactAt, unsafe: of.unsafe, usedAt: map[string]time.Duration{}}
	of.stop()
	x.checkNoError(os.CopyFS(c.dir, os.DirFS(of.dir)), "copying a directory")
	if adopts {
		x.checkNoError(os.RemoveAll(filepath.Join(c.dir, "OWNER")), "deleting the id")
		x.reach("copies: adoptions")
	}
	x.trace("%v is a copy of %v", c, of)
	c.cut(false)
	of.start()
	c.start()
	x.nodes, x.acquainted = append(x.nodes, c), false
	return c
}

// act does something to a node.
func (x *simCopies) act(c *simCopy) {
	ctx, p := context.Background(), simPick(x.sim, simArchive)
	n := x.random.IntN(12)
	x.trace("%v does %d to %v", c, n, p)
	switch n {
	case 0:
		if len(x.nodes) < 4 {
			x.add(c, x.chance(0.4)).cut(x.chance(0.3))
		}
	case 1, 2, 3:
		c.cut(!c.isCut())
	case 4:
		c.stop()
		c.start()
	case 5, 6:
		_, err := c.Admin.Purge(ctx,
			admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: p.queue, Partition: &p.name})
		x.checkNoError(err, "a purge")
	case 7:
		c.push(p, 1+x.random.IntN(3))
	case 8:
		c.push(simLocal, x.random.IntN(60))
	case 9:
		x.damageLog(c)
	default:
		if c.Shipper.Status().Forked {
			_, err := c.Shipper.NewTimeline(ctx)
			x.checkNoError(err, "beginning a timeline")
			x.reach("copies: new timelines after a fork")
		}
	}
}

// damageLog damages the last log object of a node's timeline. A copy with more records cannot compare that with its own,
// and takes the timeline over through a gap (OS11).
func (x *simCopies) damageLog(c *simCopy) {
	folder := c.Shipper.Status().Timeline.String() + "/log/"
	keys := slices.DeleteFunc(x.bucket.Keys(), func(key string) bool { return !strings.HasPrefix(key, folder) })
	if len(keys) > 0 {
		x.bucket.Set(keys[len(keys)-1], []byte("damaged"))
	}
}

// pass lets time pass, after which each node works once.
func (x *simCopies) pass(d time.Duration) {
	x.now += d
	for _, i := range x.random.Perm(len(x.nodes)) {
		c := x.nodes[i]
		if away := x.now-c.contactAt > (simBackupDays+1)*simDay; away && !x.acquainted {
			c.unsafe = true
		} else if away && !c.isCut() && !c.unsafe {
			x.reach("copies: returns after the window")
		}
		before, objects := c.Shipper.Status(), len(x.coldKeys())
		c.work()
		after := c.Shipper.Status()
		for what, happened := range map[string]bool{
			"forks": after.Forked && !before.Forked, "deletions": len(x.coldKeys()) < objects, "objects kept for another": c.Offloader.Status().Kept.Bytes > 0,
			"timelines taken over through a gap": after.GapAt != before.GapAt && x.othersWrite(c, after.Timeline),
		} {
			if happened {
				x.reach("copies: " + what)
			}
		}
		for _, other := range x.nodes {
			other.checkObjects()
		}
	}
}

func (x *simCopies) othersWrite(c *simCopy, timeline queend.ID) bool {
	return slices.ContainsFunc(x.nodes, func(other *simCopy) bool {
		status := other.Shipper.Status()
		return other != c && status.Timeline == timeline && !status.Forked
	})
}

// passDay begins with a record on most nodes. If all have written one and reach the bucket, they get acquainted.
func (x *simCopies) passDay() {
	all := !x.acquainted && x.chance(0.4)
	for _, c := range x.nodes {
		if all {
			c.cut(false)
		}
		if all || x.chance(0.8) {
			c.write()
		}
	}
	x.pass(simDay - time.Hour)
	x.pass(time.Hour + time.Minute)
	if all {
		x.pass(time.Hour + time.Minute)
		x.acquainted = true
	}
}

func (s *sim) runCopies() {
	s.bucket = newSimBucket(faultystore.New())
	x := &simCopies{sim: s, nodes: s.newCopies()}
	x.add(x.nodes[0], x.chance(0.4)).cut(x.chance(0.3))
	for range 14 {
		for range x.random.IntN(4) {
			x.act(simPick(s, x.nodes))
		}
		x.passDay()
	}
	for _, c := range x.nodes {
		if c.cut(false); !c.unsafe {
			s.auditNode(fmt.Sprint("OS31: ", c), c.Broker)
			s.reach("copies: nodes that have kept their messages")
		}
		c.stop()
	}
}

// While the copy is away, the key of its next log object expires. Its own records then end within the last object of the
// original, so that neither would list an object of the other.
func TestScriptedOffloadingOfACopyThatReturnsAfterTheWindowOS10(t *testing.T) {
	simulateBare(t, simScriptSeed, func(s *sim) {
		s.bucket = newSimBucket(faultystore.New())
		x := &simCopies{sim: s, nodes: s.newCopies()}
		original := x.nodes[0]
		late := x.add(original, false)
		x.pass(time.Minute)
		late.cut(true)
		for range simBackupDays + 4 {
			original.write()
			x.pass(simDay + time.Minute)
		}
		original.push(simLocal, 200)
		late.push(simLocal, 100)
		x.pass(time.Minute)

		_, err := late.Admin.DeleteQueue(context.Background(), state.DefaultTenant, simArchive[0].queue)
		s.checkNoError(err, "deleting a queue")
		late.cut(false)
		x.pass(time.Minute)
		s.require(late.Shipper.Status().Forked, "OS10: the copy has not looked for a fork before its first upload")
		for range simBackupDays + 5 {
			late.write()
			x.pass(simDay + time.Minute)
		}
		s.require(late.Shipper.Status().Forked && !original.Shipper.Status().Forked, "OS10: the copy has not found the fork")
		s.auditNode("OS31: the original", original.Broker)
		original.stop()
		late.stop()
	})
}

// simCopiesShare is how many seeds of a cluster there are for each of these.
const simCopiesShare = 5

func TestSimulatedFaultsOfCopiesDestroyNoObjectOS31(t *testing.T) {
	first, last := simSeeds(t)
	reached := runSeeds(t, first, first+(last-first)/simCopiesShare, func(t *testing.T, seed uint64) *sim {
		return simulateBare(t, seed, (*sim).runCopies)
	})
	for _, what := range []string{
		"adoptions", "forks", "new timelines after a fork", "timelines taken over through a gap", "returns after the window",
		"deletions", "objects kept for another", "nodes that have kept their messages",
	} {
		assert.Check(t, reached["copies: "+what] > 0 || last-first+1 < simDefaultSeeds || t.Failed(), "no seed has reached: %s", what)
	}
}
