package cluster

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"queend"
	"queend/internal/broker"
	"queend/internal/engine"
)

// simProcess is one run of a member, and the host of its core.
type simProcess struct {
	*simMember
	core        *core
	dead        bool
	pausedUntil time.Duration
	jobs        [jobKinds]func() // that are started and have not run
	broker      *simBroker       // the last one that the core has loaded

	seen simObserved

	maintaining atomic.Bool // the running task is in Maintain

	foundDiskFull bool // at its last check
}

// simBroker is a tenure, which requests may keep after its end.
type simBroker struct {
	*tenure
	process *simProcess

	// job is the task that may hold the store's locks. No other may ask for them meanwhile, because
	// synctest.Wait would not return while it waits for a mutex.
	job *simTask

	waiting []*simTask    // for the stream (see sim.resume)
	watched chan struct{} // closed when the stream has changed since the last of them began to wait

	digested    queend.LSN
	movedLeases bool
}

func (p *simProcess) paused() bool { return !p.dead && p.sim.now < p.pausedUntil }

// after schedules an event that waits while the process is paused, and is dropped if it ends.
func (p *simProcess) after(d time.Duration, run func()) {
	p.sim.after(d, func() {
		if p.paused() {
			p.after(p.pausedUntil-p.sim.now+p.scheduling(), run)
		} else if !p.dead {
			run()
		}
	})
}

// scheduling returns how long a goroutine that is ready waits for a CPU.
func (p *simProcess) scheduling() time.Duration {
	if p.sim.network.rough && p.sim.chance(0.01) {
		return p.sim.between(0, 300*time.Millisecond)
	}
	return p.sim.between(0, 200*time.Microsecond)
}

// currentBroker returns the broker that the core has loaded, or nil.
func (p *simProcess) currentBroker() *simBroker {
	t := p.core.tenure
	if t == nil {
		return nil
	}
	if p.broker == nil || p.broker.tenure != t {
		p.endBroker()
		p.broker = &simBroker{tenure: t, process: p}
		t.replica.Broker.Offloader.Eager = p.sim.bucket != nil && p.sim.bucket.eager
		e := t.replica.Broker.Engine
		e.Locked(func() { e.State.PackEagerly = p.sim.seed%3 == 0 })
	}
	return p.broker
}

// endBroker takes note of what the last broker has done.
func (p *simProcess) endBroker() {
	if b := p.broker; b != nil {
		p.sim.reached["checkpoints"] += int(b.replica.Telemetry.Stats().Storage.Checkpoints)
		if b.movedLeases && b.stream.Durable() <= b.moved {
			p.sim.reach(simCutTakeovers)
		}
	}
}

// simCutTakeovers counts the leaders that have moved leases, but committed nothing after that.
const simCutTakeovers = "takeovers cut short"

func (p *simProcess) tick() {
	p.after(time.Duration(float64(tickInterval)/p.rate), func() {
		p.core.tick()
		if b := p.currentBroker(); b != nil {
			b.replica.Tick()
		}
		p.tick()
	})
}

func (p *simProcess) start(kind jobKind, work func()) {
	s := p.sim
	s.check(p.jobs[kind] == nil, "%v runs two jobs of kind %d", p, kind)
	p.jobs[kind] = work
	p.checkIncoming()
	latency := s.between(0, p.diskLatency)
	if s.network.rough && s.chance(0.005) {
		latency = s.between(0, time.Second)
	}
	if kind == jobWrite {
		latency += p.writeDelay
	}
	p.after(latency, func() { p.runJob(kind) })
}

func (p *simProcess) runJob(kind jobKind) {
	s, c := p.sim, p.core
	if kind == jobWrite && s.now < p.hungUntil {
		p.after(min(p.hungUntil-s.now, tickInterval), func() { p.runJob(kind) })
		return
	}
	if kind == jobBroker && c.tenure == nil && p.broker != nil && p.broker.job != nil {
		p.after(time.Millisecond, func() { p.runJob(kind) }) // Retire waits for the jobs of the broker
		return
	}
	work, base, served := p.jobs[kind], c.disk.log.Base().Index, c.keeper.serving() != nil
	p.jobs[kind] = nil
	if b := p.currentBroker(); b != nil {
		before := b.moved
		defer func() {
			b.movedLeases = b.movedLeases || kind == jobBroker && b.term != 0 && b.moved > before && before != 0
		}()
	}
	work()
	if kind == jobCleanup && c.disk.log.Base().Index > base {
		s.reach("compactions")
		p.seen.filesChanged = true
	}
	if !served && c.keeper.serving() != nil {
		s.trace("%v serves in term %d", p, c.term)
		s.reach("elections")
	}
	if b := p.currentBroker(); kind == jobBroker && b != nil && b.term == 0 && b.job == nil && s.chance(0.5) {
		b.compareDigest() // on a follower this does not wait
	}
}

// maintain does the background work of the broker now and then.
func (p *simProcess) maintain() {
	p.after(p.sim.between(100*time.Millisecond, time.Second), func() {
		p.maintain()
		p.maintainNow()
	})
}

// maintainNow starts a round of that work, unless a job is running.
func (p *simProcess) maintainNow() {
	s := p.sim
	b := p.currentBroker()
	if b == nil || b.job != nil {
		return
	}
	b.job = s.spawn(func() {
		defer func() { b.job = nil }()
		before := b.replica.Telemetry.Stats().Storage
		p.beginBackupRound()
		p.maintaining.Store(true)
		err := b.replica.Maintain()
		p.maintaining.Store(false)
		if err == nil || p.explainsBackupFailure(err) {
			err = b.replica.Producer.DrainSpool()
		}
		refusal, refused := errors.AsType[*engine.Refusal](err)
		s.check(err == nil || p.flushesFail || errors.Is(err, engine.ErrRetired) || refused && refusal.Code == engine.CodeStorageFull,
			"the background work of %v: %v", p, err)
		after := b.replica.Telemetry.Stats().Storage
		p.seen.filesChanged = p.seen.filesChanged || after.Checkpoints != before.Checkpoints || after.SegmentFiles != before.SegmentFiles
		s.trace("%v has %d segment files and %d checkpoints", p, after.SegmentFiles, after.Checkpoints)
		if after.TailBytes < before.TailBytes {
			s.reach("flushes")
		}
		if after.SegmentFiles < before.SegmentFiles {
			s.reach("merges")
		}
		s.check(b.replica.Damage() == "", "OS25: %v counts as damaged: %s", p, b.replica.Damage())
		b.compareDigest()
	})
	b.job.broker = b
}

// interruptStorageJob is called whenever the broker reads its clock. A flush, merge or checkpoint does
// that after each write, without the state lock, so requests and kills can come in between there.
func (p *simProcess) interruptStorageJob() {
	if !p.maintaining.Load() {
		return
	}
	pc, _, _, _ := runtime.Caller(2)
	s := p.sim
	if !strings.HasSuffix(runtime.FuncForPC(pc).Name(), "(*pacer).pause") || p.dead || s.current != p.broker.job {
		return
	}
	if p.seen.filesChanged = true; s.chance(0.2) {
		s.sleep(s.between(0, 20*p.diskLatency))
	}
}

// compareDigest checks that all brokers have the same state at one LSN (CL8).
func (b *simBroker) compareDigest() {
	s := b.process.sim
	if b.stream.Last() == b.digested {
		return
	}
	last, objects := b.stream.Last(), simObjectsOf(b.replica.Broker)
	lsn, digest, err := b.replica.Digest(context.Background())
	if errors.Is(err, engine.ErrRetired) || !s.checkNoError(err, "digest") {
		return
	}
	b.digested = lsn
	b.process.noteObjects(objects, last)
	if first, seen := s.digests[lsn]; seen {
		s.check(first == digest, "CL8: %v has the digest %x at record %d, another broker had %x", b.process, digest, lsn, first)
		s.reach("digests compared")
	}
	s.digests[lsn] = digest
}

// simDigests holds the digest of the state at each LSN that has been seen.
type simDigests map[queend.LSN]broker.Digest

// handOver passes the lead on as Node.HandOver does, and then calls done.
func (p *simProcess) handOver(done func()) {
	p.sim.trace("%v hands over", p)
	p.core.handover.leave()
	var poll func()
	poll = func() {
		if p.core.handover.poll() {
			p.after(pollInterval, poll)
		} else {
			done()
		}
	}
	poll()
}
