package remote

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"queend/client"
)

// benchPhase is the result of pushing or of consuming. Its times are in milliseconds.
type benchPhase struct {
	Name     string  `json:"phase"`
	Messages int     `json:"messages"`
	Rate     float64 `json:"perSecond"`
	P50      float64 `json:"p50Ms"`
	P99      float64 `json:"p99Ms"`
	Max      float64 `json:"maxMs"`
}

// load runs both phases, and returns those that ended without an error.
func (b *benchOptions) load(ctx context.Context) ([]benchPhase, error) {
	var batches atomic.Int64
	deadline := time.Now().Add(b.duration)
	pushed, err := b.measure(ctx, "push", func() (int, error) {
		i := int(batches.Add(1) - 1)
		if i*b.batch >= b.messages || i > 0 && time.Now().After(deadline) {
			return 0, nil
		}
		return b.pushBatch(strconv.Itoa(i%b.partitions), min(b.batch, b.messages-i*b.batch))
	})
	if err != nil {
		return nil, err
	}
	consumed, err := b.measure(ctx, "pop+ack", b.consumeBatch)
	if err == nil && consumed.Messages != pushed.Messages {
		err = fmt.Errorf("%d messages were pushed, but %d were delivered", pushed.Messages, consumed.Messages)
	}
	if err != nil {
		return []benchPhase{pushed}, err
	}
	return []benchPhase{pushed, consumed}, nil
}

// measure repeats step on each connection until it handles no messages there. After an
// error or an interrupt it still waits for the running steps, because a request that
// reached the broker late would create the deleted queue again.
func (b *benchOptions) measure(ctx context.Context, name string, step func() (int, error)) (benchPhase, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	progress := b.Progress()
	defer progress.End()
	var (
		workers sync.WaitGroup
		mu      sync.Mutex // guards phase, times and progress
		times   []time.Duration
	)
	phase, begin := benchPhase{Name: name}, time.Now()
	for range b.connections {
		workers.Go(func() {
			for ctx.Err() == nil {
				sent := time.Now()
				n, err := step()
				took := time.Since(sent)
				if err != nil {
					fail(err)
				}
				if err != nil || n == 0 {
					return
				}
				mu.Lock()
				phase.Messages, times = phase.Messages+n, append(times, took)
				progress.Update("%s: %d messages", name, phase.Messages)
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	if err := context.Cause(ctx); err != nil {
		return phase, fmt.Errorf("%s: %w", name, err)
	}
	phase.Rate = float64(phase.Messages) / time.Since(begin).Seconds()
	slices.Sort(times)
	phase.P50, phase.P99, phase.Max = percentile(times, 50), percentile(times, 99), percentile(times, 100)
	return phase, nil
}

// percentile returns the nearest rank of sorted times, in milliseconds.
func percentile(sorted []time.Duration, percent int) float64 {
	if len(sorted) == 0 {
		return 0
	}
	return float64(sorted[(len(sorted)*percent+99)/100-1].Microseconds()) / 1000
}

// pushBatch pushes n payloads of random text, which the broker cannot compress away.
func (b *benchOptions) pushBatch(partition string, n int) (int, error) {
	length := b.size - len(`""`)
	random := make([]byte, n*length*3/4+1)
	rand.Read(random)
	text := base64.RawURLEncoding.EncodeToString(random)
	items := make([]client.Item, n)
	for i := range items {
		items[i] = client.Item{Queue: b.queue, Partition: partition, Payload: []byte(`"` + text[i*length:][:length] + `"`)}
	}
	results, err := b.PushItems(items)
	for _, res := range results {
		switch res.Status {
		case "queued":
		case "buffered":
			return 0, fmt.Errorf("push maintenance has begun, and its end will create queue %q again", b.queue)
		default:
			return 0, fmt.Errorf("a message has the status %s: %s", res.Status, res.Error)
		}
	}
	return len(results), err
}

// consumeBatch pops and acknowledges one batch. An empty pop means that every partition
// with messages is leased by another connection, which will also pop what is left of it.
func (b *benchOptions) consumeBatch() (int, error) {
	ctx, cancel := b.Context(0)
	defer cancel()
	claimed, err := b.Claim(ctx, client.Pop{Queue: b.queue, Batch: b.batch, Partitions: 1})
	if err != nil {
		return 0, err
	}
	if claimed.Paused {
		return 0, errors.New(PopsPaused)
	}
	acks := make([]client.Ack, len(claimed.Messages))
	for i, m := range claimed.Messages {
		acks[i] = m.Ack("", client.AckCompleted)
	}
	_, err = b.AckBatch(ctx, acks)
	return len(acks), err
}
