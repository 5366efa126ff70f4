package s3

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/poll"

	"queend/client"
	"queend/test/harness"
	"queend/test/seaweed"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(4, m.Run)) }

// producer pushes the numbers from 0 on to a partition of its own, and repeats each until it is acknowledged.
type producer struct {
	partition    string
	acknowledged atomic.Int64
}

func (p *producer) run(ctx context.Context, c *client.Client) {
	for ctx.Err() == nil {
		n := strconv.FormatInt(p.acknowledged.Load(), 10)
		item := client.Item{Queue: "orders", Partition: p.partition, TransactionID: n, Payload: json.RawMessage(n)}
		if results, err := c.Push(ctx, []client.Item{item}); err == nil && results[0].Error == "" {
			p.acknowledged.Add(1)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func open(t *testing.T, b *harness.Broker) *client.Client {
	c, err := client.Open(client.Config{URLs: []string{b.URL}})
	assert.NilError(t, err)
	return c
}

// awaitBackup waits until some more messages have been acknowledged and the backup reaches past them. It returns
// the counts of the producers at that moment.
func awaitBackup(t *testing.T, c *client.Client, producers []*producer) (counts []int64) {
	for _, p := range producers {
		want := p.acknowledged.Load() + 20
		poll.WaitOn(t, func(poll.LogT) poll.Result {
			if p.acknowledged.Load() < want {
				return poll.Continue("no push is acknowledged")
			}
			return poll.Success()
		}, patience)
		counts = append(counts, p.acknowledged.Load())
	}
	now := time.Now()
	poll.WaitOn(t, func(poll.LogT) poll.Result {
		s, err := c.BucketStatus(t.Context())
		if !s.Reaches.Time().After(now) {
			return poll.Continue("the backup has not caught up: %+v, %v", s, err)
		}
		assert.Equal(t, s.GapAt.String(), "")
		return poll.Success()
	}, patience)
	return counts
}

var patience = poll.WithTimeout(2 * time.Minute)

// offloadArchive fills a queue that offloads its messages, waits for that, and returns the payloads.
func offloadArchive(t *testing.T, c *client.Client) (payloads []string) {
	options := map[string]any{"offloadAfterSeconds": 1, "dedupWindowSeconds": 1}
	_, err := c.Configure(t.Context(), client.QueueConfig{Queue: "archive", Options: options})
	assert.NilError(t, err)
	random, data := rand.NewChaCha8([32]byte{}), make([]byte, 64<<10)
	var items []client.Item
	for range 40 {
		_, err := random.Read(data)
		assert.NilError(t, err)
		payloads = append(payloads, `"`+base64.StdEncoding.EncodeToString(data)+`"`)
		items = append(items, client.Item{Queue: "archive", Payload: json.RawMessage(payloads[len(items)])})
	}
	_, err = c.Push(t.Context(), items)
	assert.NilError(t, err)
	poll.WaitOn(t, func(poll.LogT) poll.Result {
		if s, err := c.BucketStatus(t.Context()); s.Offload.ColdBytes == 0 {
			return poll.Continue("nothing is offloaded: %+v, %v", s.Offload, err)
		}
		return poll.Success()
	}, patience)
	return payloads
}

func TestAClusterWhoseDirectoriesAreAllLostIsRestored(t *testing.T) {
	t.Parallel()
	url := "s3://" + seaweed.Bucket + "/drill"
	env := append(seaweed.Start(t).Env(), "QUEEN_OBJECT_URL="+url, "QUEEN_BACKUP_INTERVAL_S=1", "QUEEN_SEAL_AGE_S=1")
	lost := harness.ClusterForTest(t, env...)
	assert.NilError(t, lost.Start())
	leader, err := lost.Leader()
	assert.NilError(t, err)
	follower, err := lost.Follower()
	assert.NilError(t, err)

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	c, producers := open(t, follower), []*producer{{partition: "a"}, {partition: "b"}, {partition: "c"}}
	for _, p := range producers {
		running.Go(func() { p.run(ctx, c) })
	}
	archive := offloadArchive(t, c)
	awaitBackup(t, c, producers)
	leader.Kill()
	promised := awaitBackup(t, c, producers)
	lost.Kill()
	stop()
	for _, m := range lost.Members {
		assert.NilError(t, os.RemoveAll(m.Data))
	}

	restored, err := harness.NewCluster(t.TempDir(), 0)
	assert.NilError(t, err)
	t.Cleanup(func() { assert.Check(t, restored.Close()) })
	for i := range 3 {
		m := harness.New(t.TempDir(), env...)
		if i == 0 {
			assert.NilError(t, m.Run("restore", url, m.Data))
		}
		assert.NilError(t, restored.Add(m))
	}
	assert.NilError(t, restored.Start())
	assert.NilError(t, restored.AwaitEqualDigests())
	c = open(t, restored.Members[2])
	for i, p := range producers {
		messages, err := c.Pop(t.Context(), client.Pop{Queue: "orders", Partition: p.partition, Batch: 10_000})
		assert.NilError(t, err)
		for n, m := range messages {
			assert.Equal(t, string(m.Data), fmt.Sprint(n))
		}
		got := int64(len(messages))
		assert.Assert(t, promised[i] <= got && got <= p.acknowledged.Load()+1, "%d messages, of which %d were promised", got, promised[i])
	}
	for len(archive) > 0 {
		messages, err := c.Pop(t.Context(), client.Pop{Queue: "archive", Batch: 100, AutoAck: true})
		assert.Assert(t, err == nil && len(messages) > 0, err)
		for _, m := range messages {
			assert.Assert(t, string(m.Data) == archive[0])
			archive = archive[1:]
		}
	}
	awaitBackup(t, c, nil) // the cluster adopts the objects when its backup job begins a timeline
	status, err := c.BucketStatus(t.Context())
	assert.Assert(t, err == nil && status.Offload.ColdBytes > 0 && len(status.Offload.Adopted) == 1, "%+v, %v", status.Offload, err)
	released, err := c.ReleaseHold(t.Context())
	assert.Assert(t, released && err == nil, err)
	awaitBackup(t, c, nil)
}
