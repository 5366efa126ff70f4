//go:build linux

package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"

	"queend/test/harness"
)

const jobQueue = "jobs"

// jobLedger pushes numbered jobs to a parallel queue, settles them in any order, and records what the cluster says
// about each.
type jobLedger struct {
	mu         sync.Mutex
	jobs       []jobRecord
	completed  int
	outOfOrder int // completions that left an earlier job of their pop
}

type jobRecord struct {
	stored, mayBeCompleted bool
	completion             int // its place among the completions, from 1
	attempts               []int
}

type poppedJob struct {
	Number                              int `json:"data"`
	TransactionID, PartitionID, LeaseID string
	DeliveryAttempt                     int
}

func (l *jobLedger) create(ctx context.Context, url string) error {
	options := map[string]any{"delivery": "parallel", "priorities": true, "leaseTime": 1, "retryLimit": 1000}
	return call(ctx, "POST", url+"/api/v1/configure", map[string]any{"queue": jobQueue, "options": options}, new(any))
}

// push pushes a few new jobs, once.
func (l *jobLedger) push(ctx context.Context, url string) error {
	const count = 3
	l.mu.Lock()
	first := len(l.jobs)
	l.jobs = append(l.jobs, make([]jobRecord, count)...)
	l.mu.Unlock()
	var items []any
	for n := first; n < first+count; n++ {
		item := map[string]any{"queue": jobQueue, "transactionId": strconv.Itoa(n), "payload": n, "priority": n % 2}
		items = append(items, item)
	}
	var results []struct{ Status string }
	err := call(ctx, "POST", url+"/api/v1/push", map[string]any{"items": items}, &results)
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, result := range results {
		if result.Status == "queued" {
			l.jobs[first+i].stored = true
		}
	}
	return err
}

// pop checks that no delivery is counted twice, and that it gets no job that was completed before it began.
func (l *jobLedger) pop(ctx context.Context, url string) ([]poppedJob, error) {
	l.mu.Lock()
	before := l.completed
	l.mu.Unlock()
	var answer struct{ Messages []poppedJob }
	if err := call(ctx, "GET", url+"/api/v1/pop/queue/"+jobQueue+"?batch=20", nil, &answer); err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range answer.Messages {
		job := &l.jobs[m.Number]
		if job.completion > 0 && job.completion <= before {
			return nil, fmt.Errorf("lost ack: job %d was delivered again", m.Number)
		}
		if slices.Contains(job.attempts, m.DeliveryAttempt) {
			return nil, fmt.Errorf("lost lease: job %d has had attempt %d twice", m.Number, m.DeliveryAttempt)
		}
		job.stored, job.attempts = true, append(job.attempts, m.DeliveryAttempt)
	}
	return answer.Messages, nil
}

// work pops jobs and completes them. Unless it is to complete all, it fails some and lets the leases of others expire.
func (l *jobLedger) work(ctx context.Context, url string, all bool) error {
	batch, err := l.pop(ctx, url)
	if err != nil {
		return err
	}
	var completing []poppedJob
	var completions, failures []any
	l.mu.Lock()
	for _, m := range batch {
		switch n := rand.IntN(8); {
		case all || n > 2:
			l.jobs[m.Number].mayBeCompleted = true
			completing, completions = append(completing, m), append(completions, m.ack("completed"))
		case n > 0:
			failures = append(failures, m.ack("failed"))
		}
	}
	l.mu.Unlock()
	if len(completing) == 0 {
		return nil
	}
	var results []struct{ Success, Noop bool }
	body := map[string]any{"acknowledgments": slices.Concat(completions, failures)}
	if err := call(ctx, "POST", url+"/api/v1/ack/batch", body, &results); err != nil {
		return err
	}
	for i, m := range completing {
		if err == nil && results[i].Success && !results[i].Noop {
			err = l.noteCompletion(m.Number, m != batch[i])
		}
	}
	return err
}

func (m poppedJob) ack(status string) any {
	return map[string]any{
		"transactionId": m.TransactionID, "partitionId": m.PartitionID, "leaseId": m.LeaseID, "status": status,
	}
}

func (l *jobLedger) noteCompletion(n int, outOfOrder bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.jobs[n].completion > 0 {
		return fmt.Errorf("lost ack: job %d was completed twice", n)
	}
	l.completed++
	l.jobs[n].completion = l.completed
	if outOfOrder {
		l.outOfOrder++
	}
	return nil
}

// audit empties the queue through one member, when the clients have ended. Some worker must by then have tried to
// complete each job that the cluster has acknowledged or delivered.
func (l *jobLedger) audit(ctx context.Context, url string) (err error) {
	emptied := eventually(patience, func() bool {
		var depth struct{ Pending int }
		for before := -1; err == nil && before < l.completed; {
			before = l.completed
			err = l.work(ctx, url, true)
		}
		if err == nil {
			err = call(ctx, "GET", url+"/api/v1/resources/queues/"+jobQueue+"/depth", nil, &depth)
		}
		return err != nil || depth.Pending == 0
	})
	if !emptied {
		return fmt.Errorf("waiting for %s to become empty: %w", jobQueue, harness.ErrTimeout)
	}
	for n, job := range l.jobs {
		if err == nil && job.stored && !job.mayBeCompleted {
			err = fmt.Errorf("lost write: job %d is gone, but nobody has completed it", n)
		}
	}
	return err
}
