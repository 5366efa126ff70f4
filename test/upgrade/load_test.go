package upgrade

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A worker sends requests of one kind, and remembers what it was told.
type worker interface {
	// step sends the next requests, and reports whether a write was acknowledged.
	step() (acknowledged bool, err error)
	// check compares the broker with all that was acknowledged. No worker runs meanwhile.
	check()
}

type load struct {
	t       *testing.T
	workers []worker
}

// newLoad returns producers and a consumer, and workers for keys, locks, timers and a stream if r has those.
func newLoad(c *client, r release) *load {
	c.configure("secrets", object{"encryptionEnabled": true})
	c.configure("receipts", object{"dedupWindowSeconds": 0})
	orders := []*producer{{c: c, queue: "orders", partition: "a"}, {c: c, queue: "orders", partition: "b"}}
	l := &load{t: c.t, workers: []worker{
		orders[0], orders[1], &producer{c: c, queue: "secrets", partition: "a"},
		&forwarder{newConsumer(c, "forwarder", orders)},
	}}
	if r.format >= keyedFormat {
		c.configure("fired", object{"dedupWindowSeconds": 0})
		counter := &counter{newConsumer(c, "counter", orders), c.register("counter", "orders"), map[string]string{}}
		l.workers = append(l.workers, counter, &keyWriter{c: c}, &locker{c: c}, &scheduler{c: c})
	}
	return l
}

// during runs the load around an action. Every worker has writes acknowledged both before and after it.
func (l *load) during(action func()) {
	l.t.Helper()
	var (
		running sync.WaitGroup
		ended   atomic.Bool
	)
	writes := make([]atomic.Int64, len(l.workers))
	for i, w := range l.workers {
		running.Go(func() {
			for ; !ended.Load(); time.Sleep(10 * time.Millisecond) {
				acknowledged, err := w.step()
				if err != nil && !errors.Is(err, errUnknown) {
					l.t.Errorf("%T: %v", w, err)
					return
				}
				if acknowledged {
					writes[i].Add(1)
				}
			}
		})
	}
	defer running.Wait()
	defer ended.Store(true)
	awaitWrites := func() {
		l.t.Helper()
		for i := range writes {
			writes[i].Store(0)
		}
		for i, w := range l.workers {
			await(l.t, fmt.Sprintf("%T makes progress", w), func() bool { return writes[i].Load() >= 5 })
		}
	}
	awaitWrites()
	action()
	awaitWrites()
}

func (l *load) check() {
	for _, w := range l.workers {
		w.check()
	}
}
