//go:build linux

package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"queend/test/fusedisk"
	"queend/test/harness"
	"queend/test/linear"
)

// The load of a history. It is light, so that several histories can run at once.
const (
	cellCount   = 2
	cellPause   = 150 * time.Millisecond
	ledgerPause = 25 * time.Millisecond
	fifoPause   = 150 * time.Millisecond
	jobsPause   = 300 * time.Millisecond
)

// history is the life of one cluster under clients and faults. The seed decides its size and its
// faults. The timing of the processes is not repeatable.
type history struct {
	*harness.Cluster
	seed     int
	rng      *rand.Rand
	dir      string
	mount    *fusedisk.Mount
	network  *network
	syncTime time.Duration // of a healthy disk
	machines []*member     // the last one is a spare
	members  []*member     // those that belong to the cluster

	ledger     ledger
	fifo       fifoLedger
	jobs       jobLedger
	cells      []*linear.Cell
	keys       *linear.Keys
	clients    sync.WaitGroup
	stop       atomic.Bool  // ends the clients
	joined     atomic.Int32 // len(members), for the clients
	diskErrors atomic.Bool  // see expectDiskErrors

	ctx  context.Context // its cause is the first violation
	fail context.CancelCauseFunc

	faults    []string       // in order
	counts    map[string]int // of faults and their effects
	notes     []string       // all that was done to the cluster
	outage    time.Duration  // that the sick member has caused
	undecided error          // the checker has given up
	meagre    error          // too few requests have succeeded to prove anything
}

func (h *history) note(format string, args ...any) {
	h.notes = append(h.notes, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

// must ends the goroutine of play if there is an error, or if a client has found a violation.
func (h *history) must(err error) {
	if h.report(err); h.ctx.Err() != nil {
		runtime.Goexit()
	}
}

// report records an error as a violation.
func (h *history) report(err error) {
	if err != nil {
		h.fail(err)
	}
}

func (h *history) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-h.ctx.Done():
	}
	h.must(nil)
}

func (h *history) between(least, most time.Duration) time.Duration {
	return least + time.Duration(h.rng.Int64N(int64(most-least)))
}

func (h *history) await(what string, done func() bool) {
	if !eventually(patience, func() bool { h.must(nil); return done() }) {
		h.must(fmt.Errorf("waiting for %s: %w", what, harness.ErrTimeout))
	}
}

// expectDiskErrors lets clients accept every 5xx status from now on.
func (h *history) expectDiskErrors() {
	h.diskErrors.Store(true)
	for _, m := range h.machines {
		m.target.DiskFaults.Store(true)
	}
}

// runHistory plays the history of a seed. It returns the violation, if there is one.
func runHistory(t *testing.T, program string, seed int) (*history, error) {
	h := &history{seed: seed, rng: rand.New(rand.NewPCG(uint64(seed), 0)), dir: t.TempDir(), counts: map[string]int{}}
	h.mount = fusedisk.NewMount(t, fusedisk.ChangesOnly)
	h.ctx, h.fail = context.WithCancelCause(context.Background())
	var playing sync.WaitGroup
	playing.Go(func() { h.play(program) })
	playing.Wait()
	h.stop.Store(true)
	for _, m := range h.members {
		m.disk.Resume() // or its process could not end
	}
	if h.Cluster != nil {
		h.report(h.Close())
	}
	h.clients.Wait()
	if h.network != nil {
		h.report(h.network.close())
	}
	return h, context.Cause(h.ctx)
}

// play runs one schedule alone, then two to four faults together, and then makes one member sick.
// Consecutive seeds go through all schedules and all sicknesses.
func (h *history) play(program string) {
	h.setUp(program, []int{3, 3, 5}[h.rng.IntN(3)])
	mix := []fault{mixable[h.rng.IntN(len(mixable))], mixable[h.rng.IntN(len(mixable))]}
	if h.rng.IntN(3) == 0 {
		mix = slices.Insert(mix, h.rng.IntN(3), memberChanges[h.rng.IntN(len(memberChanges))])
	}
	if h.rng.IntN(3) == 0 {
		s := sicknesses[h.rng.IntN(len(sicknesses))]
		mix = slices.Insert(mix, 0, fault{s.name, func(h *history) { s.inject(h.lineUp()[0]) }})
	}
	for _, faults := range [][]fault{{schedules[h.seed%len(schedules)]}, mix} {
		h.awaitPushes()
		h.sleep(h.between(300*time.Millisecond, 900*time.Millisecond))
		began := time.Now()
		for _, f := range faults {
			h.announce(f.name)
			f.inject(h)
			h.sleep(h.between(0, 600*time.Millisecond))
		}
		h.sleep(max(h.between(2200*time.Millisecond, 3200*time.Millisecond)-time.Since(began), time.Second))
		h.heal()
	}
	h.awaitPushes()
	h.sicken()
	h.awaitPushes()
	h.stop.Store(true)
	h.clients.Wait()
	h.judge()
}

// announce records the beginning of a fault.
func (h *history) announce(name string) {
	h.note("fault %s", name)
	h.faults = append(h.faults, name)
	h.counts[name]++
}

func (h *history) setUp(program string, size int) {
	var err error
	h.network, err = newNetwork(size + 1)
	h.must(err)
	h.Cluster, err = harness.NewCluster(h.dir, 0)
	h.must(err)
	h.syncTime = h.between(0, 6*time.Millisecond)
	for i := range size + 1 {
		m := &member{h: h, index: i}
		writer := "QUEEN_WAL_WRITER=" + []string{"auto", "tidwall"}[h.rng.IntN(2)]
		m.Broker = harness.New(filepath.Join(h.dir, m.String()), append([]string{"QUEEN_LOG_JSON=true", writer}, tight...)...)
		m.Program, m.Host, m.Launcher = program, h.network.address(i), h.network.enter(i)
		h.machines = append(h.machines, m)
	}
	for range size {
		h.addMember().start()
	}
	h.counts[fmt.Sprintf("clusters of %d", size)]++
	h.awaitHealthy()
	for i := range cellCount {
		cell := linear.NewCell(fmt.Sprint("cell", i), cellPause, h.rng)
		h.cells = append(h.cells, cell)
		h.persist(func() error { return cell.Begin(&h.members[0].target) })
		for _, m := range h.machines {
			rng := rand.New(rand.NewPCG(h.rng.Uint64(), 0))
			h.clients.Go(func() { h.report(cell.Work(&m.target, m.index, rng, &h.stop)) })
		}
	}
	h.keys = linear.NewKeys("keys", cellPause)
	for _, m := range h.machines {
		rng := rand.New(rand.NewPCG(uint64(h.seed), uint64(1+m.index))) // h.rng decides the faults
		h.clients.Go(func() { h.report(h.keys.Work(&m.target, rng, &h.stop)) })
	}
	h.clients.Go(h.feedLedger)
	h.persist(func() error { return h.fifo.create(h.ctx, h.members[0].URL) })
	h.clients.Go(h.feedFIFO)
	h.persist(func() error { return h.jobs.create(h.ctx, h.members[0].URL) })
	h.clients.Go(h.feedJobs)
}

// addMember prepares the next machine to be a member.
func (h *history) addMember() *member {
	m := h.machines[len(h.members)]
	m.insert(fusedisk.EmptyDir())
	h.must(h.Add(m.Broker))
	h.members = append(h.members, m)
	m.admit(true)
	h.joined.Add(1)
	return m
}

// persist repeats calls that fail for want of a leader. A busy machine can cause an election at any time.
func (h *history) persist(calls func() error) {
	var err error
	eventually(patience, func() bool {
		err = calls()
		return !linear.Unavailable(err) && (err == nil || unexplained(err) != nil)
	})
	h.must(err)
}

// awaitPushes waits until some new pushes are acknowledged. Those already under way do not count,
// because they may have been committed before the latest fault.
func (h *history) awaitPushes() {
	first := h.ledger.nextNumber()
	h.await("pushes to be acknowledged", func() bool { return h.ledger.acknowledgedFrom(first) >= 5 })
}

// judgeRequest reports the error of a request as a violation, unless a fault explains it.
func (h *history) judgeRequest(err error) {
	if !errors.Is(err, errDisk) || !h.diskErrors.Load() {
		h.report(unexplained(err))
	}
}

// feedLedger begins requests at a fixed rate without waiting for them, so that members that hang go on
// receiving new ones.
func (h *history) feedLedger() {
	for ; !h.stop.Load(); time.Sleep(ledgerPause) {
		h.clients.Go(func() {
			m := h.anyMember()
			if !m.writable.Load() || rand.IntN(3) == 0 {
				h.judgeRequest(h.ledger.readEnd(h.ctx, m.URL, rand.IntN(ledgerParts)))
				return
			}
			message := h.ledger.newMessage()
			if message.hasID() && rand.IntN(2) == 0 { // an impatient client, which tries again elsewhere
				ctx, cancel := context.WithTimeout(h.ctx, time.Second)
				defer cancel()
				err := h.ledger.push(ctx, m.URL, message)
				h.judgeRequest(err)
				if m = h.anyMember(); err == nil || !m.writable.Load() {
					return
				}
			}
			h.judgeRequest(h.ledger.push(h.ctx, m.URL, message))
		})
	}
}

func (h *history) anyMember() *member { return h.machines[rand.IntN(int(h.joined.Load()))] }

// startWrite begins a request to any member, if that may take writes.
func (h *history) startWrite(request func(url string) error) {
	if m := h.anyMember(); m.writable.Load() {
		h.clients.Go(func() { h.judgeRequest(request(m.URL)) })
	}
}

// feedJobs is feedLedger for a parallel queue.
func (h *history) feedJobs() {
	for ; !h.stop.Load(); time.Sleep(jobsPause) {
		h.startWrite(func(url string) error { return h.jobs.push(h.ctx, url) })
		h.startWrite(func(url string) error { return h.jobs.work(h.ctx, url, false) })
	}
}

// feedFIFO is feedLedger for the SQS API. Every other message is sent twice at once.
func (h *history) feedFIFO() {
	for ; !h.stop.Load(); time.Sleep(fifoPause) {
		n := h.fifo.newMessage()
		for range 1 + n%2 {
			h.startWrite(func(url string) error { return h.fifo.send(h.ctx, url, n) })
		}
		if n%3 == 0 {
			h.startWrite(func(url string) error { return h.fifo.work(h.ctx, url, false) })
		}
	}
}
