//go:build linux

package crash

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"queend/internal/engine"
	"queend/log"
	"queend/test/fusedisk"
)

// callFault fails one call with EIO: number nth of its class, such as "read of
// segment". Later calls succeed, so an error that the broker drops is gone for
// good. Its methods are called under the lock of the disk.
type callFault struct {
	class string // "": nothing fails
	nth   int
	// repeat also fails a write that directly follows on the same file: without a
	// write-back cache the process may see a short write and try the rest again.
	repeat bool

	d      *fusedisk.Disk
	counts map[string]int // calls by class
	kind   fusedisk.Kind  // kind of the failed call, or 0
	path   string
	at     int  // steps of the disk when it failed
	latest bool // the call before this one failed
}

func (f *callFault) step(kind fusedisk.Kind, path string) syscall.Errno {
	class := kindOf(&fusedisk.Step{Kind: kind, Path: path})
	f.counts[class]++
	switch {
	case f.latest && f.repeat && kind == fusedisk.OpWrite && f.kind == fusedisk.OpWrite && path == f.path:
	case class == f.class && f.counts[class] == f.nth:
		f.kind, f.path, f.at, f.latest = kind, path, len(f.d.Ops), true
	default:
		f.latest = false
		return 0
	}
	return syscall.EIO
}

// struck reports whether the call has failed yet.
func (f *callFault) struck() (yes bool) {
	f.d.Locked(func() { yes = f.kind != 0 })
	return yes
}

// mayPassUnreported reports whether the failure can neither lose data nor leave
// work undone, so that the broker need not mention it.
func (f *callFault) mayPassUnreported() bool {
	return f.kind == fusedisk.OpClose || // nothing was written through the descriptor
		f.kind == fusedisk.OpStat // the kernel and os.ReadFile make stat calls whose errors they ignore
}

// scenario is the work that a broker does while one call fails.
type scenario struct {
	name  string
	mode  fusedisk.Mode
	start func(*testing.T, *fusedisk.Mount) *session // the disk before the broker starts
	work  func(*session)
}

var scenarios = []scenario{
	{"first start", fusedisk.EveryCall, emptyDisk, func(s *session) { work(s, faultRounds) }},
	{"restart", fusedisk.EveryCall, killedDisk, func(s *session) {
		s.do(call{Op: "spool", On: false})
		s.do(call{Op: "drain"})
		s.do(call{Op: "push", Items: []item{{"work", "p0", "after-the-restart"}}})
		s.do(call{Op: "pop", Queue: "work", Group: "late", Batch: 100})
		s.do(call{Op: "letters"})
	}},
	{"write-back", fusedisk.WriteBack, emptyDisk, func(s *session) {
		for i := range 3 { // until the log no longer has the first message
			s.do(call{Op: "push", Items: []item{{"work", "p0", fmt.Sprint(largePrefix, i)}}})
			s.do(call{Op: "maintain"})
		}
	}},
}

func emptyDisk(t *testing.T, _ *fusedisk.Mount) *session {
	return &session{t: t, d: fusedisk.New(fusedisk.EmptyDir()), h: &history{}}
}

// killedDisk returns the disk of a broker that was killed with pushes in its spool.
func killedDisk(t *testing.T, m *fusedisk.Mount) *session {
	s := emptyDisk(t, m)
	if !s.open(m, true) {
		t.Fatal("the broker does not start")
	}
	work(s, faultRounds)
	s.do(call{Op: "spool", On: true})
	s.do(call{Op: "push", Items: []item{{spooledQueue, "p", "left-0"}, {spooledQueue, "p", "left-1"}}})
	s.c.kill()
	s.d.Cut()
	s.h = s.h.rebase(s.d.Steps())
	return s
}

// TestEveryCallFailsOnce counts the calls of each scenario by class, and then
// fails each of them in a run of its own; with -short, one of each class. The
// broker must report the error, recover without a restart unless its log
// failed, and lose nothing that it acknowledged.
func TestEveryCallFailsOnce(t *testing.T) {
	t.Logf("CRASH_SEED=%d", seed())
	for _, sc := range scenarios {
		for _, writer := range []log.Writer{log.WriterDirect, log.WriterTidwall} {
			t.Run(sc.name+"-"+writer.String(), func(t *testing.T) { failEveryCall(t, sc, writer) })
		}
	}
}

func failEveryCall(t *testing.T, sc scenario, writer log.Writer) {
	m := newMount(t, sc.mode)
	c := newCampaign(t, log.SyncAlways)
	defer c.end()
	before := sc.start(t, m)
	before.writer = writer // for the runs that continue from it
	clean := &callFault{}
	c.failCall(m, &sc, before, clean)
	t.Logf("calls: %v", clean.counts)

	r := rand.New(rand.NewPCG(seed(), 2))
	slots := newSlots()
	var runs sync.WaitGroup
	defer runs.Wait()
	for _, class := range slices.Sorted(maps.Keys(clean.counts)) {
		if sc.mode == fusedisk.WriteBack && !strings.HasPrefix(class, "write of") {
			continue // other calls are no different with the cache
		}
		if testing.Short() && writer == log.WriterTidwall && !strings.Contains(class, "log") {
			continue // other calls are no different with this writer
		}
		repeat := sc.mode != fusedisk.WriteBack || class == "write of log file" && writer == log.WriterDirect // which bypasses the cache
		order := r.Perm(clean.counts[class])
		if testing.Short() {
			order = order[:min(len(order), shortRuns(sc.mode, class))]
		}
		for _, i := range order {
			if c.failed.Load() >= maxFailures {
				return
			}
			slots.take()
			runs.Go(func() {
				defer slots.free()
				c.failCall(m, &sc, before, &callFault{class: class, nth: i + 1, repeat: repeat})
			})
		}
	}
}

// shortRuns is how many calls of a class fail with -short. It is more where the
// disk has the only copy of acknowledged messages, and it matters which call fails.
func shortRuns(mode fusedisk.Mode, class string) int {
	if mode == fusedisk.WriteBack && class == "write of segment" {
		return 8
	}
	return 1
}

// failCall runs a scenario on a copy of the disk left by before.
func (c *campaign) failCall(m *fusedisk.Mount, sc *scenario, before *session, f *callFault) {
	s := &session{t: c.t, d: fusedisk.New(before.d.Now()), h: before.h.until(never), ahead: before.ahead, writer: before.writer}
	f.d, f.counts, s.d.Fail = s.d, map[string]int{}, f.step
	var stillFailing []engine.TaskStatus
	started := s.open(m, true)
	survived := started && s.through(func(s *session) {
		sc.work(s)
		struck := f.struck()
		s.advance(6) // until every retry is due
		s.do(call{Op: "drain"})
		s.do(call{Op: "maintain"})
		if failing := s.do(call{Op: "health"}).Failing; struck {
			stillFailing = failing
		}
		s.do(call{Op: "close"})
	})
	code, said := s.c.ended()
	s.d.Cut()
	total.calls(s.h)
	if !f.struck() { // the runs of a scenario differ a little
		if !survived || code != 0 {
			c.t.Errorf("without a fault: code %d: %s", code, said)
		}
		return
	}
	total.add(countRounds, sc.name+" with a fault", 1)
	total.add(countFaults, syscall.EIO.Error()+" at "+f.class, 1)
	name := fmt.Sprintf("%s number %d (%s): ", f.class, f.nth, f.path)
	fail := func(format string, args ...any) {
		c.failed.Add(1)
		c.t.Errorf(name+format, args...)
	}
	logLost := f.class == "write of log file" || f.class == "sync of log file"
	if !(code == exitFailed || !started && code == exitRefused || survived && code == 0 && !logLost) {
		fail("started %v, survived %v, code %d: %s", started, survived, code, said)
	}
	if !strings.Contains(said+strings.Join(s.errs, ""), syscall.EIO.Error()) && !f.mayPassUnreported() {
		fail("the error is in no answer and not in the log")
	}
	for _, j := range stillFailing {
		if !strings.Contains(j.Error, "until the next start") {
			fail("%s did not recover: %s", j.Name, j.Error)
		}
	}
	c.checkAfter(name, s, f.at)
}

// checkAfter checks the disk as the process left it, and after power cuts soon after a step and at
// the end.
func (c *campaign) checkAfter(name string, s *session, step int) {
	ops := s.d.Trace()
	c.check(name+"the power stayed", s.d.Now(), c.past(s.d, s.h, len(ops)), s.ahead)
	w := fusedisk.NewState(s.d.Base, ops)
	for _, k := range []int{min(step+10, len(ops)), len(ops)} {
		for w.At < k {
			w.Step()
		}
		c.check(fmt.Sprintf("%scut after step %d", name, k), w.Image(&fusedisk.Variants[fusedisk.AllLost], seed()), c.past(s.d, s.h, k), s.ahead)
	}
}
