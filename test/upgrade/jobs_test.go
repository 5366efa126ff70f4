package upgrade

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

const jobRetries = 2

// jobBook is what the clients of the queue "jobs" were told. They repeat a push or an ack until its
// outcome is known, so only the jobs of a pop without a response are missing from it.
type jobBook struct {
	c    *client
	mu   sync.Mutex
	jobs []*job // by their transaction ids

	unanswered atomic.Int64 // how many jobs the pops without a response have asked for
}

type job struct {
	failures     int // that it will have; with more than jobRetries it becomes a dead letter
	deliveries   int
	held, isDone bool
}

// push adds jobs, and repeats an older one.
func (b *jobBook) push(n int) error {
	b.mu.Lock()
	var items []object
	repeated := len(b.jobs) / 2
	for range n {
		items = append(items, item("jobs", strconv.Itoa(len(b.jobs))))
		b.jobs = append(b.jobs, &job{failures: len(b.jobs) % (jobRetries + 2)})
	}
	b.mu.Unlock()
	var results []pushResult
	items = append(items, item("jobs", strconv.Itoa(repeated)))
	_, err := b.c.repeat("POST /api/v1/push", object{"items": items}, &results)
	if err == nil && results[n].Status != "duplicate" {
		return fmt.Errorf("job %d was pushed again, and is %s", repeated, results[n].Status)
	}
	return err
}

type heldJob struct {
	message
	*job
}

func (b *jobBook) pop(n int) (held []heldJob, err error) {
	var got batch
	if err := b.c.try(fmt.Sprint("GET /api/v1/pop/queue/jobs?leaseSeconds=3600&batch=", n), nil, &got); err != nil {
		if errors.Is(err, errUnknown) {
			b.unanswered.Add(int64(n))
		}
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range got.Messages {
		i, err := strconv.Atoi(m.TransactionID)
		if err != nil {
			return nil, err
		}
		j := b.jobs[i]
		if j.held || j.isDone || m.DeliveryAttempt != j.deliveries+1 {
			return nil, fmt.Errorf("job %d is %+v, and is delivered with attempt %d", i, *j, m.DeliveryAttempt)
		}
		j.held, j.deliveries = true, m.DeliveryAttempt
		held = append(held, heldJob{m, j})
	}
	return held, nil
}

// settle fails a job without a delay, or completes it once it has had its failures.
func (b *jobBook) settle(h heldJob) error {
	b.mu.Lock()
	fails, body := h.deliveries <= h.failures, h.ack("completed")
	dies := fails && h.deliveries > jobRetries
	h.held, h.isDone = false, dies || !fails
	b.mu.Unlock()
	if fails {
		body["status"], body["delayMs"] = "failed", 0
	}
	type result struct{ Success, Noop, DLQ bool }
	var got [1]result
	repeated, err := b.c.repeat("POST /api/v1/ack", body, &got)
	if err == nil && !repeated && got[0] != (result{Success: true, DLQ: dies}) {
		return fmt.Errorf("the ack %v of attempt %d gets %+v", body, h.DeliveryAttempt, got[0])
	}
	return err
}

// drain settles some jobs and then all deliverable ones, and returns how many are not done.
func (b *jobBook) drain(held []heldJob) (left int) {
	for more := true; more; more = len(held) > 0 {
		for _, h := range held {
			assert.NilError(b.c.t, b.settle(h))
		}
		var err error
		held, err = b.pop(64)
		assert.NilError(b.c.t, err)
	}
	for _, j := range b.jobs {
		if !j.isDone {
			left++
		}
	}
	return left
}

type jobProducer struct{ *jobBook }

func (p jobProducer) step() (bool, error) { return true, p.push(2) }
func (p jobProducer) check()              {}

// jobWorker always holds some jobs, so that leases span every change.
type jobWorker struct {
	*jobBook
	held []heldJob
}

func (w *jobWorker) step() (acknowledged bool, err error) {
	more, err := w.pop(3)
	for w.held = append(w.held, more...); err == nil && len(w.held) > 4; w.held = w.held[1:] {
		acknowledged, err = true, w.settle(w.held[0])
	}
	return acknowledged, err
}

func (w *jobWorker) check() {
	w.drain(w.held)
	w.held = nil
}

// checkUnanswered returns how many jobs are leased to pops without a response. No client knows of them.
func (b *jobBook) checkUnanswered() (n int) {
	for i, j := range b.jobs {
		if j.held || j.isDone {
			continue
		}
		var got struct{ State string }
		b.c.must(fmt.Sprint("GET /api/v1/jobs/jobs/", i), nil, &got)
		assert.Equal(b.c.t, got.State, "running", "job %d is %+v, and is not delivered", i, *j)
		n++
	}
	assert.Assert(b.c.t, int64(n) <= b.unanswered.Load(), "%d jobs are leased to nobody", n)
	return n
}

func configureJobs(t *testing.T, b *harness.Broker, args ...string) {
	t.Helper()
	run(t, b, 0, "", append([]string{"queue", "configure", "jobs"}, args...)...)
}

// startJobs makes a queue with -jobs and some options, and leaves jobs in it that run, wait for a retry or have
// failed before. It returns a load for the queue, and a check for the time after the upgrade, which ends all jobs.
func startJobs(c *client, b *harness.Broker, options ...string) (l *load, finish func()) {
	t, book := c.t, &jobBook{c: c}
	configureJobs(t, b, append([]string{"-create", "-jobs", fmt.Sprint("retryLimit=", jobRetries)}, options...)...)
	assert.NilError(t, book.push(400))
	l = &load{t: t, workers: []worker{jobProducer{book}, &jobWorker{jobBook: book}, &jobWorker{jobBook: book}}}
	l.during(func() {})

	// These jobs block their partitions: half with a lease, and half with a retry delay.
	slow, err := book.pop(10)
	assert.NilError(t, err)
	assert.Equal(t, len(slow), 10)
	running, delayed := slow[:5], slow[5:]
	for _, h := range delayed {
		body := h.ack("failed")
		body["delayMs"] = 3600_000
		h.isDone = book.c.ack(body)
	}
	delayed = slices.DeleteFunc(delayed, func(h heldJob) bool { return h.isDone })
	assert.Assert(t, len(delayed) > 0)

	return l, func() {
		var queue struct{ Options struct{ Delivery string } }
		c.must("GET /api/v1/resources/queues/jobs", nil, &queue)
		assert.Equal(t, queue.Options.Delivery, "parallel")
		l.check()
		unanswered := book.checkUnanswered()
		assert.Equal(t, book.drain(nil), unanswered+len(running)+len(delayed), "no job may wait for another")

		var extension struct{ Renewed int }
		c.must("POST /api/v1/lease/"+running[0].LeaseID+"/extend", object{"seconds": 3600}, &extension)
		assert.Equal(t, extension.Renewed, len(running))
		assert.Equal(t, book.drain(running), unanswered+len(delayed))
		for _, h := range delayed {
			h.held = false
		}
		configureJobs(t, b, "redeliveryDelayMs=0") // which ends the delays (A2)
		assert.Equal(t, book.drain(nil), unanswered)

		var depth struct{ Pending, Processing int }
		c.must("GET /api/v1/resources/queues/jobs/depth?limit=1", nil, &depth)
		assert.Assert(t, depth.Pending == unanswered && depth.Processing == unanswered, "%+v are left", depth)
	}
}

func TestP11_ALoadedQueueOfAReleaseBecomesParallel(t *testing.T) {
	t.Parallel()
	n := &node{Broker: harness.ForTest(t, settings...), release: release3, t: t}
	n.KeepPort, n.end = true, n.Kill
	n.start(release3.program(t))
	l, finish := startJobs(newClient(t, n.Broker), n.Broker, "spreadPartitions=40")
	n.switchTo(current)
	l.during(func() {})
	n.switchTo(current)
	finish()
	stop(t, n.Broker)
	checkRefusal(t, n.Broker, release3.program(t), "format")
}

func TestP11_AClusterWithJobsInFlightIsUpgraded(t *testing.T) {
	c := startCluster(t, release3)
	first, second, third := c.Members[0], c.Members[1], c.Members[2]
	c.transfer(first)
	jobs, finish := startJobs(c.c, first)
	c.load = jobs

	c.restart(second, current)
	c.restart(third, current)
	c.crash(first, current) // the leader
	c.step(func() { upgradeCluster(t, second) })
	finish()
	c.finish()
}

func upgradeCluster(t *testing.T, b *harness.Broker) {
	t.Helper()
	await(t, "the cluster is upgraded", func() bool { // it is refused until the leader has heard from all
		code, _, err := b.Command("cluster", "upgrade")
		return code == 0 && err == nil
	})
}
