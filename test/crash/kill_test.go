//go:build linux

package crash

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/client"
	"queend/test/harness"
)

// TestKillsOfTheProgramLoseAndRepeatNothing needs no simulated disk. Producers push to the queue "in", and a worker
// moves the messages to "out" in transactions. That queue detects no duplicates, so it shows what was applied twice.
func TestKillsOfTheProgramLoseAndRepeatNothing(t *testing.T) {
	const kills, producers = 10, 4
	t.Logf("CRASH_SEED=%d", seed())
	b := harness.ForTest(t)
	b.KeepPort = true
	assert.NilError(t, b.Start())
	c, err := client.Open(client.Config{URLs: []string{b.URL}, Attempts: 1})
	assert.NilError(t, err)
	withoutDedup := map[string]any{"dedupWindowSeconds": 0}
	_, err = c.Configure(t.Context(), client.QueueConfig{Queue: "out", Options: withoutDedup})
	assert.NilError(t, err)

	var (
		running      sync.WaitGroup
		acknowledged [producers]atomic.Int64
		ended        atomic.Bool
	)
	defer running.Wait()
	defer ended.Store(true)
	for i := range acknowledged {
		running.Go(func() {
			for failed := false; failed || !ended.Load(); time.Sleep(time.Millisecond) {
				failed = pushNext(t, c, strconv.Itoa(i), &acknowledged[i]) != nil && !t.Failed()
			}
		})
	}
	running.Go(func() {
		for ; !ended.Load(); time.Sleep(time.Millisecond) {
			_ = moveSome(t, c) //nolint:errcheck // the lease expires, and a later pop gets the messages again
		}
	})
	random := rand.New(rand.NewPCG(seed(), 0))
	for range kills {
		before := acknowledged[0].Load()
		harness.Await(t, patience, time.Millisecond, "a push", func() bool { return acknowledged[0].Load() > before })
		time.Sleep(time.Duration(random.IntN(200)) * time.Millisecond)
		b.Kill()
		assert.NilError(t, b.Start())
	}
	ended.Store(true)
	running.Wait()

	for i := range acknowledged {
		pop, next := client.Pop{Queue: "out", Partition: strconv.Itoa(i), Batch: 1000, AutoAck: true}, int64(0)
		harness.Await(t, patience, time.Millisecond, "all messages", func() bool {
			assert.NilError(t, moveSome(t, c))
			messages, err := c.Pop(t.Context(), pop)
			assert.NilError(t, err)
			for _, m := range messages {
				assert.Equal(t, string(m.Data), fmt.Sprint(next), "partition %d", i)
				next++
			}
			return next >= acknowledged[i].Load()
		})
		assert.Equal(t, next, acknowledged[i].Load())
	}
	b.Stop()
	assert.NilError(t, b.Run("verify", b.Data))
}

// pushNext pushes the numbers that follow the acknowledged ones, so it repeats a push that has failed.
func pushNext(t *testing.T, c *client.Client, partition string, acknowledged *atomic.Int64) error {
	items := make([]client.Item, 3)
	for i := range items {
		number := fmt.Sprint(acknowledged.Load() + int64(i))
		items[i] = client.Item{Queue: "in", Partition: partition, TransactionID: number, Payload: []byte(number)}
	}
	_, err := c.Push(t.Context(), items)
	if err == nil {
		acknowledged.Add(int64(len(items)))
	}
	return err
}

func moveSome(t *testing.T, c *client.Client) error {
	messages, err := c.Pop(t.Context(), client.Pop{Queue: "in", Batch: 200, LeaseSeconds: 2})
	if err != nil || len(messages) == 0 {
		return err
	}
	var step client.Transaction
	for _, m := range messages {
		step.Acks = append(step.Acks, m.Ack("", client.AckCompleted))
		step.Items = append(step.Items, client.Item{Queue: "out", Partition: m.Partition, Payload: m.Data})
	}
	_, err = c.Commit(t.Context(), step)
	return err
}
