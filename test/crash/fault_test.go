//go:build linux

package crash

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"

	"queend/log"
	"queend/test/fusedisk"
)

// fault decides which steps of a disk fail. Its methods are called under the
// lock of the disk.
type fault struct {
	errno syscall.Errno
	after int // successful steps before the first failure
	times int // how many fail
	only  func(kind fusedisk.Kind) bool

	seen   int
	last   int      // the step that failed last
	struck []string // the steps that failed, by kind
	paths  []string
}

// oneFault makes a single step of any kind fail.
func oneFault(errno syscall.Errno, after int) *fault {
	return &fault{errno: errno, after: after, times: 1, only: func(fusedisk.Kind) bool { return true }}
}

// fullDisk makes every step that needs disk space fail, for a number of steps.
func fullDisk(after int) *fault {
	return &fault{errno: syscall.ENOSPC, after: after, times: 30, only: func(kind fusedisk.Kind) bool {
		return kind == fusedisk.OpWrite || kind == fusedisk.OpLink || kind == fusedisk.OpRename
	}}
}

func (f *fault) step(kind fusedisk.Kind, path string) syscall.Errno {
	f.seen++
	// If a write of several pages fails after the first, the process sees a short write and
	// retries the rest. That retry must fail too, because the block is still bad.
	again := kind == fusedisk.OpWrite && f.last == f.seen-1 && f.last > 0 && f.paths[len(f.paths)-1] == path
	if !again && (f.seen <= f.after || len(f.struck) >= f.times || !f.only(kind)) {
		return 0
	}
	f.last = f.seen
	o := fusedisk.Step{Kind: kind, Path: path}
	what := kindOf(&o)
	f.struck, f.paths = append(f.struck, what), append(f.paths, path)
	total.add(countFaults, f.errno.Error()+" at "+what, 1)
	return f.errno
}

// faultRounds is the number of rounds of the script in which every step fails once.
const faultRounds = 4

// TestEveryStepFailsOnce fails the k-th write, sync or rename, for every k until a run has
// fewer steps. A failure in the log must end the process with its own exit code and a message.
// Any other failure must be retried later or reported to the client. Whether the process is
// then killed or the power is cut, no acknowledged data may be lost, and the next start must be
// clean.
func TestEveryStepFailsOnce(t *testing.T) {
	m := newMount(t, fusedisk.ChangesOnly)
	t.Logf("CRASH_SEED=%d", seed())
	c := newCampaign(t, log.SyncAlways)
	defer c.end()
	stride := 1
	if testing.Short() {
		stride = 50
	}
	r := rand.New(rand.NewPCG(seed(), 1))
	ioError := func(k int) *fault { return oneFault(syscall.EIO, k) }
	for i, make := range []func(k int) *fault{ioError, ioError, fullDisk, fullDisk} {
		var runs sync.WaitGroup
		slots := newSlots()
		for k := r.IntN(stride); c.failed.Load() < maxFailures && !slots.finished(); k += stride {
			slots.take()
			runs.Go(func() {
				defer slots.free()
				if f := make(k); !c.fails(m, f, writerOf(i)) {
					slots.finish()
				}
			})
		}
		runs.Wait()
	}
}

// slots limits the number of concurrent runs and stops new ones once a run has had no fault.
type slots struct {
	room chan struct{}
	done chan struct{}
	once sync.Once
}

func newSlots() *slots { return &slots{room: make(chan struct{}, 2), done: make(chan struct{})} }

func (s *slots) take()   { s.room <- struct{}{} }
func (s *slots) free()   { <-s.room }
func (s *slots) finish() { s.once.Do(func() { close(s.done) }) }
func (s *slots) finished() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// fails runs the script on a failing disk and checks the result. It reports whether a step failed.
func (c *campaign) fails(m *fusedisk.Mount, f *fault, writer log.Writer) bool {
	d := fusedisk.New(fusedisk.EmptyDir())
	d.Fail = f.step
	s := &session{t: c.t, d: d, h: &history{}, writer: writer}
	ended := !s.open(m, true) || !s.through(func(s *session) { script(s, faultRounds) })
	code, said := s.c.ended() // the script ends with a close
	d.Cut()
	ops := d.Trace()
	total.calls(s.h)
	if len(f.struck) == 0 {
		total.add(countRounds, "script without a fault", 1)
		return false
	}
	total.add(countRounds, "script with a fault", 1)
	name := fmt.Sprintf("%v writer, %v at step %d, %s (%s): ", writer, f.errno, f.after, f.struck[0], f.paths[0])
	switch {
	case code == exitFailed && strings.Contains(said, f.errno.Error()):
		total.add(countEnds, "log: ended with its code", 1)
	case ended && code == exitRefused && len(s.h.events) == 0:
		total.add(countEnds, "start: refused", 1)
	case !ended && code == 0 && !f.ofLog():
		total.add(countEnds, "went on", 1)
	default:
		c.failed.Add(1)
		c.t.Errorf("%sended %v, code %d: %s", name, ended, code, said)
		return true
	}
	w := fusedisk.NewState(d.Base, ops)
	for w.At < len(ops) {
		w.Step()
	}
	past := c.past(d, s.h, len(ops))
	c.check(name+"the power stayed", d.Now(), past, s.ahead)
	for i := range fusedisk.Variants {
		if i == fusedisk.AllLost || i == fusedisk.AllKept || i == f.after%len(fusedisk.Variants) {
			total.add(countVariants, fusedisk.Variants[i].Name, 1)
			c.check(name+fusedisk.Variants[i].Name, w.Image(&fusedisk.Variants[i], seed()), past, s.ahead)
		}
	}
	total.add(countCuts, "failed "+f.struck[0], 1)
	return true
}

// ofLog reports whether the failed step is one that the log depends on.
func (f *fault) ofLog() bool {
	for _, what := range f.struck {
		if strings.HasSuffix(what, " of log file") && !strings.HasPrefix(what, "remove") {
			return true
		}
	}
	return false
}
