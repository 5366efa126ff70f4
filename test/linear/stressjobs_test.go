package linear

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/harness"
	"queend/test/shortcut"
)

const (
	jobQueue   = "jobs"
	jobWorkers = 32
	jobBacklog = 1500 // far more than the tail holds, so the workers share reads from disk
)

// TestStressOfJobs lets many workers compete for one pool. No lease ends and no long poll times out within the test, so
// a lost wake-up shows as work that never ends.
func TestStressOfJobs(t *testing.T) {
	end, first := time.Now().Add(duration(t, "STRESS_TIME", 4*time.Second)/4), seed(t, "STRESS_SEED")
	for s := first; s < first+jobVariants || time.Now().Before(end); s++ {
		passed := t.Run(fmt.Sprint("STRESS_SEED=", s), func(t *testing.T) {
			(&jobStress{stress: newStress(t, shape{}, s)}).run()
		})
		if !passed {
			return
		}
	}
}

// The lowest bits of a seed choose a variant.
const (
	withPriorities = 1 << iota
	withFilter
	jobVariants
)

type jobStress struct {
	*stress
	pushed    int
	states    sync.Map // by transaction id: "running" or "done"; a deliverable job has none
	completed atomic.Int64
}

func (x *jobStress) run() {
	x.open()
	defer func() { x.must(x.b.Close(context.Background())) }()
	defer x.crew.Wait()
	defer x.stop.Store(true)
	x.must(x.configure(x.Context(), jobQueue, []state.Setting{
		{Name: "delivery", Text: "parallel"},
		{Name: "priorities", Bool: x.seed&withPriorities != 0},
		number64("retryLimit", 1<<20), number64("leaseTime", 3600),
	}))
	x.crew.Go(x.maintainer)

	x.push(jobBacklog)
	x.must(x.b.Maintain())
	x.withWorkers(func() { x.push(jobBacklog / 10) }, func(ctx context.Context, rng *rand.Rand) {
		for ctx.Err() == nil {
			x.work(ctx, rng)
		}
	})

	// A seek makes jobs on disk deliverable at once. Each worker takes one and never returns, so each must be woken.
	for range 5 {
		from := x.cfg.Now()
		x.push(jobWorkers)
		x.seek(admin.SeekTarget{ToEnd: true})
		x.flush()
		x.withWorkers(func() { x.seek(admin.SeekTarget{At: from}) }, x.takeOne)
		x.withWorkers(func() { x.push(jobWorkers) }, x.takeOne)
	}
}

func (x *jobStress) seek(to admin.SeekTarget) {
	_, err := shortcut.SeekQueue(x.Context(), x.b.Admin, state.DefaultTenant, "g", jobQueue, to)
	x.must(err)
}

// flush moves all jobs to disk, by overfilling the tail.
func (x *jobStress) flush() {
	filler := produce.PushItem{Queue: "filler", Payload: fmt.Appendf(nil, `"%*s"`, int(x.cfg.TailBytes), "")}
	_, err := x.b.Producer.Push(x.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{filler})
	x.must(err)
	x.must(x.b.Maintain())
}

// push pushes jobs for the group. If that has a filter, others lie between them.
func (x *jobStress) push(n int) {
	var items []produce.PushItem
	for range n {
		x.pushed++
		item := produce.PushItem{Queue: jobQueue, TxnID: []byte(strconv.Itoa(x.pushed))}
		item.Payload, item.Options.Priority = fmt.Appendf(nil, `{"n":1,"text":"%100d"}`, x.pushed), int32(x.pushed%5/4)
		items = append(items, item)
		if x.seed&withFilter != 0 && x.pushed%3 == 0 {
			items = append(items, produce.PushItem{Queue: jobQueue, Payload: []byte(`{"n":0}`)})
		}
	}
	_, err := x.b.Producer.Push(x.Context(), nil, state.DefaultTenant, nil, items)
	x.must(err)
}

// withWorkers starts the workers, supplies jobs, and waits until all that were pushed are completed.
func (x *jobStress) withWorkers(supply func(), worker func(context.Context, *rand.Rand)) {
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, cancel := context.WithCancel(x.Context())
	defer cancel()
	for i := range jobWorkers {
		workers.Go(func() { worker(ctx, random(x.seed, i)) })
	}
	time.Sleep(2 * time.Millisecond) // most are parked by then, and the others race with the supply
	supply()
	harness.Await(x.T, patience, time.Millisecond, "the waiting workers get all jobs", func() bool {
		return int(x.completed.Load()) == x.pushed
	})
}

// poll returns the result of a long poll, which is empty if its context has ended.
func (x *jobStress) poll(ctx context.Context, batch int, pinned bool) *consume.PopResult {
	req := consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: jobQueue, Group: "g", Mode: "all", Batch: batch, Pinned: pinned,
		Wait: true, TimeoutMS: 4 * patience.Milliseconds(),
	}
	if x.seed&withFilter != 0 {
		req.Where = "data.n = 1"
	}
	res, err := x.b.Consumer.Pop(ctx, req)
	if err != nil {
		assert.Check(x, ctx.Err() != nil, "pop: %v", err)
		return &consume.PopResult{}
	}
	for _, m := range res.Messages {
		state, taken := x.states.LoadOrStore(string(m.TxnID), "running")
		assert.Check(x, !taken, "job %s is delivered while it is %s", m.TxnID, state)
	}
	return res
}

// takeOne keeps the lease of its job, so that no ack makes up for a lost wake-up.
func (x *jobStress) takeOne(ctx context.Context, rng *rand.Rand) {
	x.completed.Add(int64(len(x.poll(ctx, 1, rng.IntN(4) == 0).Messages)))
}

// work settles the jobs of one pop. Now and then it hangs up early, or releases them.
func (x *jobStress) work(ctx context.Context, rng *rand.Rand) {
	if rng.IntN(8) == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(rng.IntN(300))*time.Microsecond)
		defer cancel()
	}
	res := x.poll(ctx, 1+rng.IntN(8), rng.IntN(4) == 0)
	if len(res.Messages) > 0 && rng.IntN(20) == 0 {
		for _, m := range res.Messages {
			x.states.Delete(string(m.TxnID))
		}
		released, err := x.b.Consumer.Release(x.Context(), state.DefaultTenant, res.LeaseID.String())
		assert.Check(x, err == nil && released == len(res.Messages), "%d jobs are released: %v", released, err)
		return
	}
	for _, i := range rng.Perm(len(res.Messages)) {
		m := res.Messages[i]
		item := consume.AckItem{TxnID: m.TxnID, Partition: m.JobHandle.String(), Lease: res.LeaseID.String()}
		if rng.IntN(10) == 0 {
			item.Partition = m.PartitionUUID.String()
		}
		if rng.IntN(8) == 0 {
			item.Signal, item.DelayMS = consume.Failed, rng.Int64N(10)
			x.states.Delete(string(m.TxnID))
		} else {
			item.Signal, item.DelayMS = consume.Completed, -1
			x.states.Store(string(m.TxnID), "done")
			x.completed.Add(1)
		}
		got, err := x.b.Consumer.Ack(x.Context(), state.DefaultTenant, "g", []consume.AckItem{item})
		assert.Check(x, err == nil && got[0].Success && !got[0].Noop, "ack %s gets %+v: %v", m.TxnID, got, err)
	}
}
