package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/backup/restore"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/faultystore"
)

// A single node loses its directory again and again, and each successor restores the backup by itself. It must get
// exactly the messages that were shipped, or refuse because of a fork (OS35, OS36).

// simLife is a single node from its start to the loss of its directory.
type simLife struct {
	*broker.Broker
	pushed  map[simPartition][]string // the ids of its messages
	shipped map[simPartition][]string // those that are in the bucket
	inUse   bool                      // it has shipped a record
	based   bool                      // it has had the occasion to make a base
}

// simResumes is a run of those nodes.
type simResumes struct {
	*sim
	down, noBases bool // the faults of the bucket
}

func simCloneIDs(ids map[simPartition][]string) map[simPartition][]string {
	clone := map[simPartition][]string{}
	for p, some := range ids {
		clone[p] = slices.Clone(some)
	}
	return clone
}

func (x *simResumes) clock() time.Time { return time.UnixMicro(simEpoch).Add(x.now) }

func (x *simResumes) fault(_ context.Context, c faultystore.Call) faultystore.Fault {
	isBase := c.Op == faultystore.Create && strings.Contains(c.Key, "/base/")
	isRefused := x.noBases && isBase
	if x.down || isRefused {
		return faultystore.FailBefore
	}
	return faultystore.None
}

// start opens a directory, which must have exactly the given messages.
func (x *simResumes) start(dir string, want map[simPartition][]string) *simLife {
	config := engine.Config{Dir: dir, Objects: simObjectConfig(x.bucket.Store), SealAgeSeconds: 8}
	l := &simLife{Broker: x.openNode(config), pushed: simCloneIDs(want), shipped: simCloneIDs(want)}
	partitions := simPartitionsOf(l.Broker)
	x.require(len(partitions) == len(want), "OS36: the partitions are %v, and %v were shipped", partitions, want)
	for _, p := range partitions {
		got := x.idsOf(l, p)
		x.require(slices.Equal(got, want[p]), "OS36: %v has %v, and %v were shipped", p, got, want[p])
	}
	x.require(!l.Telemetry.Health().Held, "OS36: the node has a hold")
	if l.Offloader.Status().Runs > 0 {
		x.reach("resumes: with offloaded messages")
	}
	return l
}

func (x *simResumes) idsOf(l *simLife, p simPartition) (ids []string) {
	for {
		from := queend.Offset(len(ids))
		entry := inspect.FetchEntry{Queue: p.queue, Partition: p.name, Offset: from, MaxBytes: 8 << 20}
		req := inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{entry}}
		got, err := l.Query.Fetch(context.Background(), req)
		x.require(err == nil, "OS36: reading %v: %v", p, err)
		if len(got[0].Records) == 0 {
			return ids
		}
		for _, m := range got[0].Records {
			ids = append(ids, string(m.TxnID))
		}
	}
}

func (x *simResumes) push(l *simLife) {
	x.serial++
	p := simPick(x.sim, []simPartition{simLocal, simArchive[0]})
	m := simMessage{id: fmt.Sprint("life-", x.serial), partition: p}
	_, err := l.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, []produce.PushItem{m.item()})
	x.checkNoError(err, "a push")
	l.pushed[m.partition] = append(l.pushed[m.partition], m.id)
}

// work lets time pass, and does the background work, which ships the log.
func (x *simResumes) work(l *simLife, d time.Duration) {
	x.now += d
	err := l.Maintain()
	x.check(err == nil || x.noBases, "the background work: %v", err)
	l.shipped, l.inUse, l.based = simCloneIDs(l.pushed), true, l.based || !x.noBases
}

// live lets a node push and ship, perhaps not at all.
func (x *simResumes) live(l *simLife) {
	for range x.random.IntN(6) {
		switch x.random.IntN(5) {
		case 0:
			x.work(l, simDay+time.Minute)
		case 1:
			x.work(l, 2*time.Second)
		default:
			x.push(l)
		}
	}
}

// resume runs the automatic restore in a new directory. meanwhile runs whenever that waits. The restore may be killed,
// in which case a copy of its directory as of that moment goes on.
func (x *simResumes) resume(meanwhile func()) (dir string, err error) {
	dir, killed := x.newDir(), ""
	a := restore.Automatic{
		Bucket: x.bucket.Store, Dir: dir, Interval: time.Second, Log: slog.New(slog.DiscardHandler), Now: x.clock,
		Sleep: func(d time.Duration) {
			x.now += d
			meanwhile()
		},
		Progress: func(string) {},
	}
	if x.chance(0.3) {
		step := simPick(x.sim, []string{"replaying", "verifying"})
		a.Progress = func(progress string) {
			if killed == "" && strings.HasPrefix(progress, step) {
				killed = x.newDir()
				x.checkNoError(os.CopyFS(killed, os.DirFS(dir)), "copying a directory")
			}
		}
	}
	err = a.Run(context.Background())
	if killed != "" && err == nil {
		x.reach("resumes: kills")
		before := x.bucket.Keys()
		a.Dir, a.Progress = killed, func(string) {}
		err = a.Run(context.Background())
		x.check(slices.Equal(before, x.bucket.Keys()), "OS36: the restore has written to the bucket")
	}
	return a.Dir, err
}

// succeed starts the successor of a node.
func (x *simResumes) succeed(old *simLife, meanwhile func()) *simLife {
	dir, err := x.resume(meanwhile)
	x.require(err == nil, "OS36: the automatic restore: %v", err)
	if old.inUse && !old.based {
		x.reach("resumes: before the first base")
	} else if !old.inUse {
		x.reach("resumes: before the first record")
	}
	return x.start(dir, old.shipped)
}

// loseInOutage loses a node while the bucket is down.
func (x *simResumes) loseInOutage(old *simLife) *simLife {
	x.abandon(old.Broker)
	x.down = true
	return x.succeed(old, func() { x.down = x.down && x.chance(0.5) })
}

// replaceBusy starts the successor while a node goes on writing for a while.
func (x *simResumes) replaceBusy(old *simLife) *simLife {
	x.push(old)
	x.work(old, 2*time.Second)
	left := 1 + x.random.IntN(3)
	next := x.succeed(old, func() {
		if left > 0 {
			left--
			x.push(old)
			x.work(old, 0)
		}
	})
	x.require(left == 0, "OS36: a node has started beside one that writes")
	x.abandon(old.Broker)
	x.reach("resumes: after waiting for a writer")
	return next
}

// replaceIdle starts the successor beside an idle node, which then writes again. Both are lost.
func (x *simResumes) replaceIdle(old *simLife) *simLife {
	x.work(old, 2*time.Second)
	next := x.succeed(old, func() {})
	x.live(next)
	x.push(old)
	x.work(old, 2*time.Second)
	chosen := simPick(x.sim, []*simLife{old, next})
	timeline := chosen.Shipper.Status().Timeline
	x.abandon(old.Broker)
	x.abandon(next.Broker)
	if !next.inUse {
		return x.succeed(old, func() {})
	}
	_, err := x.resume(func() {})
	x.require(errors.Is(err, restore.ErrAmbiguous), "OS35: the automatic restore after a fork ends with %v", err)
	x.reach("resumes: forks")
	return x.takeOver(timeline, chosen.shipped)
}

// takeOver ends a fork as an operator does.
func (x *simResumes) takeOver(timeline queend.ID, want map[simPartition][]string) *simLife {
	ctx, dir := context.Background(), x.newDir()
	all, err := restore.Survey(ctx, x.bucket.Store)
	x.require(err == nil, "surveying the bucket: %v", err)
	history, err := restore.Choose(all, timeline, time.Time{})
	x.require(err == nil, "OS35: choosing a branch: %v", err)
	x.checkNoError(os.Mkdir(dir, 0o700), "making a directory")
	req := restore.Request{Bucket: x.bucket.Store, History: history, Dir: dir, Now: x.clock, TakeOver: true}
	_, err = restore.Run(ctx, req)
	x.require(err == nil, "OS35: restoring a branch: %v", err)
	node := x.openNode(engine.Config{Dir: dir, Objects: simObjectConfig(x.bucket.Store)})
	_, err = node.ReleaseHold(ctx)
	x.checkNoError(err, "ending the hold")
	x.abandon(node)
	l := x.start(dir, want)
	x.work(l, 2*time.Second)
	return l
}

func (s *sim) runResumes() {
	s.bucket = newSimBucket(faultystore.New())
	x := &simResumes{sim: s}
	s.bucket.SetHook(x.fault)
	l := x.succeed(&simLife{inUse: true, based: true}, func() {})
	settings := simArchiveSettings[:2] // without retention
	archive := admin.Configure{Tenant: state.DefaultTenant, Queue: simArchive[0].queue, Settings: settings}
	_, err := l.Admin.Configure(context.Background(), archive)
	s.checkNoError(err, "creating the archive")
	x.noBases = x.chance(0.5)
	x.work(l, time.Second)
	for range 12 {
		x.live(l)
		switch x.random.IntN(6) {
		case 0:
			l = x.loseInOutage(l)
		case 1:
			l = x.replaceBusy(l)
		case 2:
			l = x.replaceIdle(l)
		default:
			x.abandon(l.Broker)
			l = x.succeed(l, func() {})
		}
		x.noBases = x.chance(0.5)
		x.now += 5 * time.Minute * time.Duration(x.random.IntN(2))
	}
	x.abandon(l.Broker)
}

func TestSimulatedFaultsOfANodeThatRestoresItselfOS36(t *testing.T) {
	first, last := simSeeds(t)
	reached := runSeeds(t, first, first+(last-first)/simCopiesShare, func(t *testing.T, seed uint64) *sim {
		return simulateBare(t, seed, (*sim).runResumes)
	})
	for _, what := range []string{
		"before the first base", "before the first record", "with offloaded messages", "kills", "forks",
		"after waiting for a writer",
	} {
		few := last-first+1 < simDefaultSeeds
		assert.Check(t, reached["resumes: "+what] > 0 || few || t.Failed(), "no seed has reached: %s", what)
	}
}
