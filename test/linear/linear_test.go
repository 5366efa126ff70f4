package linear

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// TestLinear checks that for any concurrent calls, with or without kills of the broker, some
// sequential order of the calls explains every response (F14).
func TestLinear(t *testing.T) {
	total := duration(t, "LINEAR_TIME", 4*time.Second)
	first := seed(t, "LINEAR_SEED")
	n := startNode(t, tight...)
	var sum counters
	for i, end := 0, time.Now().Add(total); i == 0 || time.Now().Before(end); i++ {
		s := first + uint64(i)
		r := &round{t: t, node: n, seed: s, rng: random(s, 0)}
		r.run(min(4*time.Second, total))
		sum.add(r.counters)
		if t.Failed() {
			t.Fatalf("round %d: LINEAR_SEED=%d", i, s)
		}
	}
	t.Logf("%d histories, %d calls, %d lost, %d kills, %d stops, %d not decided in time", sum.cells, sum.calls, sum.lost, sum.kills, sum.stops, sum.unknown)
}

// counters counts what was checked.
type counters struct{ cells, calls, lost, kills, stops, unknown int }

func (t *counters) add(o counters) {
	t.cells += o.cells
	t.calls += o.calls
	t.lost += o.lost
	t.kills += o.kills
	t.stops += o.stops
	t.unknown += o.unknown
}

// Sizes of a round. Histories are short, so that they can be checked.
const (
	roundCells    = 6
	cellClients   = 5
	bootKillLimit = 30 * time.Millisecond
)

// round is one history on each of some new queues and keys.
type round struct {
	t      *testing.T
	node   *node
	seed   uint64
	rng    *rand.Rand
	cells  []*Cell
	keys   *Keys
	deaths []time.Time
	counters
}

func (r *round) run(length time.Duration) {
	if r.setUp(); r.t.Failed() {
		return
	}
	var stop atomic.Bool
	var all sync.WaitGroup
	for i, c := range r.cells {
		for j := range cellClients {
			all.Go(func() {
				if err := c.Work(&r.node.target, j, random(r.seed, 100*(i+1)+j), &stop); err != nil {
					r.t.Errorf("%s: %v", c.queue, err)
					stop.Store(true)
				}
			})
		}
	}
	for j := range cellClients {
		all.Go(func() {
			if err := r.keys.Work(&r.node.target, random(r.seed, 1+j), &stop); err != nil {
				r.t.Error(err)
				stop.Store(true)
			}
		})
	}
	for end := time.Now().Add(length); time.Now().Before(end) && !stop.Load(); {
		r.sleep(&stop, time.Duration(300+r.rng.IntN(2500))*time.Millisecond, end)
		if time.Now().Before(end) && !stop.Load() {
			r.restart()
		}
	}
	stop.Store(true)
	all.Wait()
	if r.drain(); r.t.Failed() {
		return
	}
	r.check()
}

// sleep lets the clients run for d, but not beyond end.
func (r *round) sleep(stop *atomic.Bool, d time.Duration, end time.Time) {
	until := time.Now().Add(d)
	if end.Before(until) {
		until = end
	}
	for time.Now().Before(until) && !stop.Load() {
		if !r.node.Running() {
			r.t.Errorf("the broker ended by itself: %v", r.node.State())
			stop.Store(true)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// restart stops the broker, usually with SIGKILL, and starts it again. Sometimes it also kills it
// during startup.
func (r *round) restart() {
	sig := syscall.SIGKILL
	if r.rng.IntN(4) == 0 {
		sig = syscall.SIGTERM
		r.stops++
	} else {
		r.kills++
	}
	r.node.end(sig)
	r.deaths = append(r.deaths, time.Now())
	if r.rng.IntN(4) == 0 {
		if err := r.node.Spawn(); err != nil {
			r.t.Error(err)
			return
		}
		time.Sleep(time.Duration(r.rng.Int64N(int64(bootKillLimit))))
		r.node.end(syscall.SIGKILL)
		r.kills++
	}
	if err := r.node.boot(); err != nil {
		r.t.Error(err)
	}
}

// setUp creates the queues, with a message in each partition, and registers each group.
func (r *round) setUp() {
	r.keys = NewKeys(fmt.Sprint("r", r.seed), 6*time.Millisecond)
	for i := range roundCells {
		c := NewCell(fmt.Sprintf("r%d-%d", r.seed, i), 12*time.Millisecond, r.rng)
		r.cells = append(r.cells, c)
		if err := c.Begin(&r.node.target); err != nil {
			r.t.Errorf("%s: %v", c.queue, err)
		}
	}
}

// drain lets each group consume the rest, and reads the final state.
func (r *round) drain() {
	var all sync.WaitGroup
	for _, c := range r.cells {
		all.Go(func() {
			if err := c.Finish(&r.node.target); err != nil {
				r.t.Errorf("%s: %v", c.queue, err)
			}
		})
	}
	all.Wait()
}

// check checks that each history is linearizable.
func (r *round) check() {
	var all sync.WaitGroup
	var unknown, lost, calls atomic.Int64
	for _, c := range r.cells {
		all.Go(func() {
			history := c.history(r.deaths)
			calls.Add(int64(len(history)))
			for _, o := range history {
				if o.Input.(*op).lost {
					lost.Add(1)
				}
			}
			model := c.model.porcupine()
			switch porcupine.CheckOperationsTimeout(model, history, checkLimit) {
			case porcupine.Unknown:
				unknown.Add(1)
			case porcupine.Illegal:
				r.t.Errorf("%s with %+v: no order explains this, seed %d:\n%s", c.queue, c.model, r.seed, explain(model, history, drawing(c.queue)))
			}
		})
	}
	answered, err := r.keys.Check()
	if calls.Add(int64(answered)); errors.Is(err, ErrUndecided) {
		unknown.Add(1)
	} else if err != nil || answered == 0 {
		r.t.Errorf("%d calls of the key-value store, seed %d: %v", answered, r.seed, err)
	}
	all.Wait()
	r.counters.cells, r.calls, r.lost, r.unknown = len(r.cells)+keyCount, int(calls.Load()), int(lost.Load()), int(unknown.Load())
}

// drawing returns the path for the visualization of a history, or "" without LINEAR_OUT.
func drawing(name string) string {
	if dir := os.Getenv("LINEAR_OUT"); dir != "" {
		return filepath.Join(dir, name+".html")
	}
	return ""
}
