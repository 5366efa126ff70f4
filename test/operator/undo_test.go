package operator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/client"
	"queend/internal/cli/exit"
	"queend/test/harness"
)

// traffic pushes to and consumes the queue q, and accounts for every message.
type traffic struct {
	caller     *client.Client
	partitions int // 0 for a parallel queue

	mu        sync.Mutex
	pushed    []string        // acknowledged
	completed map[string]bool // an ack has succeeded
	doubtful  map[string]bool // an ack has had an unknown outcome
	repeated  []string        // delivered after they were completed
}

func (tr *traffic) push(ctx context.Context, first, count int) {
	items := make([]client.Item, count)
	for i := range items {
		id := fmt.Sprint(first + i)
		items[i] = client.Item{Queue: "q", TransactionID: id, Payload: json.RawMessage(id)}
		if tr.partitions > 0 {
			items[i].Partition = fmt.Sprint("customer-", (first+i)%tr.partitions)
		}
	}
	results, _ := tr.caller.Push(ctx, items) //nolint:errcheck // only what is acknowledged counts
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for i, res := range results {
		if res.Status == "queued" || res.Status == "duplicate" {
			tr.pushed = append(tr.pushed, items[i].TransactionID)
		}
	}
}

func (tr *traffic) work(ctx context.Context, batch int) {
	pop := client.Pop{
		Queue: "q", Group: "g", Mode: "all", Batch: batch, Partitions: 64, LeaseSeconds: 5,
		Wait: 100 * time.Millisecond,
	}
	messages, err := tr.caller.Pop(ctx, pop)
	if err != nil || len(messages) == 0 {
		return
	}
	var acks []client.Ack
	tr.mu.Lock()
	for _, m := range messages {
		acks = append(acks, m.Ack("g", client.AckCompleted))
		if tr.completed[m.TransactionID] {
			tr.repeated = append(tr.repeated, m.TransactionID)
		}
	}
	tr.mu.Unlock()
	results, err := tr.caller.AckBatch(ctx, acks)
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for i, m := range messages {
		if i < len(results) && results[i].Success {
			tr.completed[m.TransactionID] = true
		} else if !errors.Is(err, client.ErrAckRejected) {
			tr.doubtful[m.TransactionID] = true
		}
	}
}

// counts returns how many acknowledged messages are completed, and how many are certainly not.
func (tr *traffic) counts() (completed, open int) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for _, id := range tr.pushed {
		if !tr.completed[id] && !tr.doubtful[id] {
			open++
		}
	}
	return len(tr.completed), open
}

// repeat calls step with a pause between the calls, until the function that it returns is called.
func repeat(t *testing.T, pause time.Duration, step func()) (stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for !stopped.Load() {
			step()
			time.Sleep(pause)
		}
	})
	stop = func() {
		stopped.Store(true)
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// killingProxy returns the URL of a proxy for a member, which kills the leader before the third import of messages.
func (c *cluster) killingProxy(member, leader *harness.Broker) string {
	target, err := url.Parse(member.URL)
	c.must(err)
	var imports atomic.Int64
	proxy := httputil.NewSingleHostReverseProxy(target)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/internal/import/messages" && imports.Add(1) == 3 {
			proxy.ServeHTTP(httptest.NewRecorder(), r)
			leader.Kill()
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	c.t.Cleanup(front.Close)
	return front.URL
}

func TestAMistakeIsUndoneUnderLoadAndThroughAChangeOfLeader(t *testing.T) {
	const backlog = 6000
	for _, mistake := range []string{"delete", "purge"} {
		for delivery, partitions := range map[string]int{"ordered": 2500, "parallel": 0} {
			t.Run(mistake+" "+delivery, func(t *testing.T) {
				if testing.Short() && mistake == "purge" {
					t.Skip("the deletions are enough for a short run")
				}
				env := []string{
					"QUEEN_OBJECT_URL=file://" + t.TempDir(), "QUEEN_BACKUP_INTERVAL_S=1", "TMPDIR=" + t.TempDir(),
				}
				c := &cluster{Cluster: harness.ClusterForTest(t, env...), t: t}
				c.must(c.Start())
				leader, member := c.find(c.Leader), c.find(c.Follower)
				c.await("a base", func() bool {
					status, err := c.client(member).BucketStatus(t.Context())
					return err == nil && status.Reaches != 0
				})
				c.run(member, exit.OK, "", "queue", "configure", "q", "-create", "delivery="+delivery)
				tr := &traffic{
					caller: c.client(member), partitions: partitions,
					completed: map[string]bool{}, doubtful: map[string]bool{},
				}
				next, batch := backlog, atomic.Int64{}
				tr.push(t.Context(), 0, backlog)
				stopPushes := repeat(t, 20*time.Millisecond, func() {
					tr.push(t.Context(), next, 5)
					next += 5
				})
				batch.Store(5)
				for range 4 {
					repeat(t, time.Millisecond, func() { tr.work(t.Context(), int(batch.Load())) })
				}
				c.await("some work", func() bool {
					completed, _ := tr.counts()
					return completed > 300
				})

				c.run(member, exit.OK, "", "queue", mistake, "q", "-yes")
				_, open := tr.counts()
				assert.Assert(t, open > 2000, "the mistake has met a backlog of only %d", open)
				restore := []string{"queue", "restore", "q", "-before", "1h", "-yes"}
				doomed := append(restore, "-url", c.killingProxy(member, leader))
				c.run(member, exit.Failure, "repeat the command", doomed...)
				c.await("the repeated restore", func() bool {
					code, output, err := member.Command(restore...)
					t.Log(output)
					return err == nil && code == exit.OK
				})

				stopPushes()
				batch.Store(200)
				c.await("every acknowledged message", func() bool {
					q, err := c.client(member).QueueSummary(t.Context(), "q")
					_, open := tr.counts()
					return err == nil && q.Totals.Pending+q.Totals.Processing == 0 && open == 0
				})
				tr.mu.Lock()
				defer tr.mu.Unlock()
				assert.Assert(t, len(tr.repeated) == 0, "completed messages were repeated: %v", tr.repeated)
				t.Logf("%d acknowledged, %d completed, %d in doubt",
					len(tr.pushed), len(tr.completed), len(tr.doubtful))
			})
		}
	}
}
