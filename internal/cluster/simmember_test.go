package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"queend"
	"queend/internal/backup"
	"queend/internal/cluster/raftlog"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/log"
)

// simMember is a machine with a member's directory.
type simMember struct {
	sim     *sim
	id      uint64
	address string
	dir     string
	process *simProcess // nil while it is down
	key     []byte      // for encryption

	boots    int  // of the machine
	restored bool // dir is a copy that somebody has put back, and the member has not run on it yet

	snapshotLSN queend.LSN // of the last snapshot that it has received

	rate       float64       // of its monotonic clock
	wallOffset time.Duration // from the true time

	diskLatency time.Duration // the most that a job usually takes
	writeDelay  time.Duration // what a write of the Raft log takes besides
	hungUntil   time.Duration // no write of the Raft log ends before
	diskFull    bool
	reserveLeft uint64 // what a full disk has free beyond 1 GiB, of a reserve of 5
	flushesFail bool   // a script has seen to that

	noURL         bool // it runs without the bucket that the others have
	cutFromBucket bool

	mayStop   bool  // its failure is expected
	stopped   error // the first such failure
	discarded bool  // it never starts again
}

// simEpoch is the true time at which a simulation begins, in microseconds since 1970.
const simEpoch = 1_800_000_000 * state.Second

// The margin covers the longest lease when the clocks differ most: 10 s times 4 % is 400 ms.
const (
	simMargin   = 500 * time.Millisecond
	simMaxDrift = 0.02
	simMaxLease = 10
)

var simKey = []byte(strings.Repeat("k", 32))

func (s *sim) newMember(address string) *simMember {
	return &simMember{
		sim: s, address: address, dir: s.newDir(), diskLatency: 2 * time.Millisecond,
		rate: 1 + s.maxDrift*float64(s.random.IntN(3)-1), key: simKey,
	}
}

func (s *sim) newDir() string {
	s.serial++
	return filepath.Join(s.root, fmt.Sprint(s.serial))
}

func (m *simMember) String() string { return strings.TrimSuffix(m.address, ":1") }

func (m *simMember) wall() int64 { return simEpoch + (m.sim.now + m.wallOffset).Microseconds() }

// config has limits so small that a few messages cause flushes, merges, checkpoints and compactions.
func (m *simMember) config(p *simProcess) Config {
	began, wall := m.sim.now, m.wall() // as in the server, the monotonic clock begins at the wall time
	historyDays := int64(1)
	if m.sim.scripted {
		historyDays = 0
	}
	machine := raftlog.Machine{
		Boot: fmt.Sprint(m.boots), Now: func() time.Time {
			p.checkTermOfLog()
			return time.Time{}
		},
		ChangedAt: func(*os.File) (at time.Time, err error) {
			if m.restored {
				at = at.Add(time.Hour)
			}
			return at, nil
		},
	}
	return Config{simulated: &machine, Wall: m.wall, MaxClockSkew: simMargin, Broker: engine.Config{
		Dir: m.dir, Manual: true, Sync: log.SyncNever, LogWriter: log.WriterTidwall, DefaultMode: "all", EncryptionKey: m.key,
		TailBytes: 6 << 10, CheckpointBytes: 4 << 10 << m.sim.random.IntN(3), LogSegmentBytes: 16 << 10, DedupCacheBytes: 1 << 20, SealAgeSeconds: 8,
		CheckpointSeconds: 1 + m.sim.random.Int64N(5),
		HistoryDays:       historyDays, HistoryFlushMS: 3000, Objects: p.objectConfig(), TraceRetentionSeconds: 1 + m.sim.random.Int64N(3),
		TxnWindowSeconds: simIDWindow, Rand: rand.New(rand.NewPCG(m.sim.random.Uint64(), 0)), Log: slog.New(simLogHandler{m, p}),
		Now: func() int64 {
			p.interruptStorageJob()
			return wall + int64(float64((m.sim.now-began).Microseconds())*m.rate)
		},
		StatDisk: func(string) (used, total uint64, err error) {
			if p.foundDiskFull = m.diskFull; m.diskFull {
				p.seen.round.diskFull = true
				return 99<<30 - m.reserveLeft, 100 << 30, nil
			}
			return 1 << 30, 100 << 30, nil
		},
		OnFail: func(err error) {
			if !p.dead && m.sim.check(m.mayStopFor(err), "%v has stopped: %v", m, err) {
				m.stopped = err
			}
		},
	}}
}

func (m *simMember) mayStopFor(err error) bool {
	return m.mayStop && (errors.Is(err, ErrSetup) || m.noURL && errors.Is(err, backup.ErrWrongBucket))
}

// start starts the member unless it is running.
func (m *simMember) start() {
	if m.process == nil && !m.discarded {
		err := m.tryStart()
		m.sim.check(err == nil || m.mayStopFor(err), "starting %v: %v", m, err)
	}
}

func (m *simMember) tryStart() (err error) {
	m.sim.trace("%v starts", m)
	p := &simProcess{simMember: m, seen: simObserved{acceptedBy: map[uint64]time.Duration{}}}
	if p.core, err = openCore(m.config(p), p); err != nil {
		return err
	}
	m.process, m.restored = p, false
	m.sim.causes.cores[p.core.self] = p.core
	p.tick()
	p.maintain()
	p.askToJoin()
	return nil
}

// kill ends the process as kill -9 does. The next one gets a copy of the directory as it is now, so
// nothing counts that the old one writes while it is taken down.
func (m *simMember) kill() {
	if m.process == nil {
		return
	}
	m.sim.trace("%v is killed", m)
	if b := m.process.broker; b != nil && b.job != nil {
		m.sim.reach("kills during a storage job")
	}
	old, image := m.dir, m.copyDir()
	m.stop()
	m.dir = image
	m.sim.checkNoError(os.RemoveAll(old), "deleting a directory")
}

// cutPower is kill with a restart of the machine.
func (m *simMember) cutPower() {
	m.kill()
	m.boots++
}

// copyDir returns a copy of the member's directory.
func (m *simMember) copyDir() string {
	image := m.sim.newDir()
	m.sim.checkNoError(os.CopyFS(image, os.DirFS(m.dir)), "copying a directory")
	return image
}

// stop ends the process as Node.Close does.
func (m *simMember) stop() {
	p := m.process
	if p == nil {
		return
	}
	m.sim.trace("%v stops", m)
	p.currentBroker()
	p.dead, m.process = true, nil
	p.core.stop()
	for b := p.broker; b != nil && b.job != nil; {
		m.sim.resume(b.job)
	}
	for _, work := range p.jobs {
		if work != nil {
			work()
		}
	}
	p.endBroker()
	m.sim.checkNoError(p.core.close(), fmt.Sprint("closing ", m))
	c := p.core.counters
	m.sim.reached["reloads"] += int(c.Reloads)
	m.sim.reached["snapshots installed"] += int(c.SnapshotsReceived)
}

// pause stops the process for a while, as SIGSTOP does. Its clocks go on.
func (m *simMember) pause(d time.Duration) {
	if m.process != nil {
		m.sim.trace("%v pauses for %v", m, d)
		m.process.pausedUntil = m.sim.now + d
	}
}

// serving returns the broker to which the member gives requests, or nil.
func (m *simMember) serving() *simBroker {
	if m.process == nil || m.process.core.route.Load().Broker == nil {
		return nil
	}
	return m.process.currentBroker()
}

// leader returns the member that leads in the highest term, or nil.
func (s *sim) leader() (leader *simMember) {
	for _, m := range s.members {
		if p := m.process; p != nil && p.core.leads() && !p.core.stopped && (leader == nil || p.core.term > leader.process.core.term) {
			leader = m
		}
	}
	return leader
}

func (s *sim) others(m *simMember) []*simMember {
	return slices.DeleteFunc(slices.Clone(s.members), func(other *simMember) bool { return other == m })
}

// simLogHandler prints a member's log with the trace. No file operation fails in a simulation, so a
// job that reports a failure has found a bug.
type simLogHandler struct {
	member  *simMember
	process *simProcess
}

func (h simLogHandler) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h simLogHandler) WithGroup(string) slog.Handler      { return h }

func (h simLogHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelError || h.member.sim.printed
}

func (h simLogHandler) Handle(_ context.Context, r slog.Record) error {
	s, text := h.member.sim, r.Message
	explained := false
	for attr := range r.Attrs {
		text += " " + attr.String()
		if err, ok := attr.Value.Any().(error); ok {
			refusal, refused := errors.AsType[*engine.Refusal](err)
			explained = refused && refusal.Code == engine.CodeStorageFull || h.process.explainsBackupFailure(err)
		}
	}
	if s.printed {
		fmt.Printf("%12.6f %v logs: %s\n", s.now.Seconds(), h.member, text)
	}
	switch {
	case strings.Contains(text, "gives up the lead"):
		s.reach("leaders that gave up")
	case strings.Contains(text, "the log in the bucket has a gap"):
		if !h.process.dead {
			h.process.checkGap(text)
		}
	case strings.Contains(r.Message, "nearly full"), h.member.flushesFail, explained:
	case r.Level >= slog.LevelError:
		s.check(false, "%v logs: %s", h.member, text)
	}
	return nil
}
