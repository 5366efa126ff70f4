//go:build linux

package crash

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"queend/log"
	"queend/test/fusedisk"
)

// campaign checks disk images in the background, two at a time, and skips duplicates.
type campaign struct {
	t      *testing.T
	sync   log.SyncMode
	work   chan func()
	done   sync.WaitGroup
	cuts   atomic.Int64 // images submitted
	opened atomic.Int64 // images that were not duplicates
	failed atomic.Int64
	mu     sync.Mutex // guards seen
	seen   map[[3]uint64]bool
}

// maxFailures is the number of failures after which a campaign stops.
const maxFailures = 12

func newCampaign(t *testing.T, sync log.SyncMode) *campaign {
	c := &campaign{t: t, sync: sync, work: make(chan func(), 8), seen: map[[3]uint64]bool{}}
	for range 2 {
		c.done.Add(1)
		go func() {
			defer c.done.Done()
			for fn := range c.work {
				if c.failed.Load() < maxFailures {
					fn()
				}
			}
		}()
	}
	return c
}

// end waits for the running checks.
func (c *campaign) end() {
	close(c.work)
	c.done.Wait()
	c.t.Logf("%d cuts, %d different images opened and checked, %d wrong", c.cuts.Load(), c.opened.Load(), c.failed.Load())
	total.add(countImages, "opened and checked", int(c.opened.Load()))
	total.add(countImages, "the same as another", int(c.cuts.Load()-c.opened.Load()))
	if n := c.failed.Load(); n > 0 {
		total.add(countViolations, c.t.Name(), int(n))
	}
}

// check queues an image for checking, unless an identical one was checked before.
func (c *campaign) check(name string, image *fusedisk.Image, h past, ahead int64) {
	c.cuts.Add(1)
	key := [3]uint64{image.Sum(), uint64(h.certain.answered()), uint64(len(h.certain.events))}
	c.mu.Lock()
	seen := c.seen[key]
	c.seen[key] = true
	c.mu.Unlock()
	if seen {
		return
	}
	n := c.opened.Add(1)
	c.work <- func() {
		if err := checkSnap(image, h, ahead, n%16 == 0); err != nil {
			c.failed.Add(1)
			c.t.Errorf("%s: %v", name, err)
		}
	}
}

// cutEverywhere simulates a power cut after every step of a disk, in all variants; with -short
// after every seventh. If each is not nil, it is called with every image.
func (c *campaign) cutEverywhere(name string, d *fusedisk.Disk, h *history, ahead int64, each func(k, i int, image *fusedisk.Image)) {
	ops := d.Trace()
	w := fusedisk.NewState(d.Base, ops)
	stride := 1
	if testing.Short() {
		stride = 7
	}
	first := int(seed() % uint64(stride))
	for k := 0; ; k++ {
		if k%stride == first || k == len(ops) {
			c.cutHere(name, w, d, h, ahead, each)
		}
		if k == len(ops) {
			return
		}
		w.Step()
	}
}

// cutHere simulates a power cut at the current step of w, in all variants.
func (c *campaign) cutHere(name string, w *fusedisk.State, d *fusedisk.Disk, h *history, ahead int64, each func(k, i int, image *fusedisk.Image)) {
	k := w.At
	past := c.past(d, h, k)
	total.add(countCuts, stepKind(w.Ops, k), 1)
	for i := range fusedisk.Variants {
		if c.failed.Load() >= maxFailures {
			return
		}
		v := &fusedisk.Variants[i]
		image := w.Image(v, seed()+uint64(i))
		total.add(countVariants, v.Name, 1)
		c.check(fmt.Sprintf("%scut after step %d of %d (%s), %s", name, k, len(w.Ops), stepName(w.Ops, k), v.Name), image, past, ahead)
		if each != nil {
			each(k, i, image)
		}
	}
}

func stepName(ops []fusedisk.Step, k int) string {
	if k == 0 {
		return "nothing"
	}
	return ops[k-1].Where()
}

// stepKind describes the last step before a cut.
func stepKind(ops []fusedisk.Step, k int) string {
	if k == 0 {
		return "nothing"
	}
	return kindOf(&ops[k-1])
}
