package broker

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/produce"
)

// pushNoise pushes a job with a payload of about a size, which compression cannot shrink by more than half.
func (r *rig) pushNoise(id string, bytes int) {
	r.Helper()
	var seed [32]byte
	copy(seed[:], id)
	noise := make([]byte, bytes/2)
	_, err := rand.NewChaCha8(seed).Read(noise)
	r.must(err)
	r.pushJobs(produce.PushItem{Queue: "q", TxnID: []byte(id), Payload: fmt.Appendf(nil, `"%x"`, noise)})
}

func (r *rig) backlogBytes() (n int64) {
	q := r.part("Default").Queue
	r.b.Engine.Locked(func() { n = q.Options.MaxBytes - r.b.capacity.Room(q).Bytes })
	return n
}

func TestP7_OpenJobsCountWithTheirOwnSizes(t *testing.T) {
	for _, c := range []struct{ groups, open, finished int }{{1, 0, 20000}, {2, 0, 20000}, {1, 2000, 0}, {2, 2000, 0}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.settings("q", "delivery=parallel", "maxBytes=1000000")
			groups := series("g", c.groups)
			var want int64
			for i, id := range series("j", 20) {
				r.pushNoise(id, c.open)
				want = r.backlogBytes()
				r.pushNoise("f"+id, c.finished)
				for k, group := range groups {
					status := "=retry~3600000"
					if c.groups > 1 && i%3 == k {
						status = "=completed"
					}
					r.popAs(group, 2).ack(id + status + " f" + id + "=completed")
				}
				assert.Equal(t, r.backlogBytes(), want)
			}
			r.pushNoise("large", 200000)
			for _, group := range groups {
				r.popAs(group, 1).ack("large=completed")
			}
			for _, step := range []func(){r.reopen, r.flushed, r.reopen} {
				step()
				assert.Equal(t, r.backlogBytes(), want)
			}
		})
	}
}

func TestP7_DropOldestDropsOnlyTheOpenJobsThatDoNotFit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.settings("q", "delivery=parallel")
	for _, id := range series("j", 30) {
		r.pushNoise(id, 1000)
	}
	r.pop(30) // before the queue has a limit
	r.settings("q", "delivery=parallel", "maxBytes=100000", "overflow=dropOldest")
	for _, id := range series("f", 10) {
		r.pushNoise(id, 60000)
		r.pop(1).ack(id + "=completed")
		r.flushed()
	}
	r.wantBacklog(30)
	r.pushNoise("large", 89000)
	r.wantBacklog(11)
}

func TestP7_AClaimOfCompressedJobsTakesNoRoom(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.settings("q", "delivery=parallel", "maxBytes=21000")
	r.wantRoomForJobs(20, 980)
	r.flushed()
	before := r.backlogBytes()
	r.pop(20)
	want := before - before%20 // each job counts in whole bytes
	assert.Equal(t, r.backlogBytes(), want)
	r.pushNoise("finished", 9000)
	r.pop(1).ack("finished=completed")
	assert.Equal(t, r.backlogBytes(), want)
}

func TestP7_TheLeasesOfAQueueThatBecomesParallelKeepTheirRoom(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.settings("q", "maxBytes=21000")
	r.wantRoomForJobs(20, 980)
	r.pop(20)
	r.settings("q", "delivery=parallel", "maxBytes=21000")
	r.wantRoomForJobs(0, 980)
}
