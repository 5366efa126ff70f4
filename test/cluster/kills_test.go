package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

// loaded is a cluster of three on the loopback interface, with clients that know all members.
type loaded struct {
	*harness.Cluster
	ledger
	fifo    fifoLedger
	t       *testing.T
	urls    []string
	stop    context.CancelFunc
	clients sync.WaitGroup
}

// startLoaded starts the cluster and its clients. The test fails if judge returns an error for the
// outcome of a request.
func startLoaded(t *testing.T, judge func(error) error) *loaded {
	c := &loaded{Cluster: harness.ClusterForTest(t, tight...), t: t}
	assert.NilError(t, c.Start())
	for _, b := range c.Members {
		c.urls = append(c.urls, b.URL)
	}
	ctx := context.Background() // requests in flight are completed
	running, stop := context.WithCancel(ctx)
	c.stop = stop
	t.Cleanup(func() { stop(); c.clients.Wait() })
	client := func(request func() error) {
		c.clients.Go(func() {
			for running.Err() == nil && assert.Check(t, judge(request())) {
				time.Sleep(2 * time.Millisecond)
			}
		})
	}
	for range 8 {
		client(func() error {
			m := c.newMessage()
			return failOver(c.urls, func(url string) error {
				if m.Unknown && !m.hasID() {
					m = c.newMessage()
				}
				return c.push(ctx, url, m)
			})
		})
	}
	assert.NilError(t, c.fifo.create(ctx, c.urls[0]))
	client(func() error {
		n := c.fifo.newMessage()
		return failOver(c.urls, func(url string) error { return c.fifo.send(ctx, url, n) })
	})
	for range 2 {
		client(func() error { return failOver(c.urls, func(url string) error { return c.fifo.work(ctx, url, false) }) })
	}
	client(func() error { return failOver(c.urls, func(url string) error { return c.consume(ctx, url) }) })
	client(func() error {
		return failOver(c.urls, func(url string) error { return c.readEnd(ctx, url, rand.IntN(ledgerParts)) })
	})
	return c
}

// failOver sends a request to one member after the other until one responds, as the SDKs do.
func failOver(urls []string, request func(url string) error) (err error) {
	for _, i := range rand.Perm(len(urls)) {
		if err = request(urls[i]); !errors.Is(err, errUnreached) && !errors.Is(err, errNoAnswer) {
			break
		}
	}
	return err
}

// awaitPushes waits until n more pushes are acknowledged.
func (c *loaded) awaitPushes(n int) {
	c.t.Helper()
	goal := c.acknowledged() + n
	assert.Assert(c.t, eventually(patience, func() bool { return c.acknowledged() >= goal || c.t.Failed() }), "the cluster takes no pushes")
	if c.t.Failed() {
		c.t.FailNow()
	}
}

// finish ends the load and checks the ledger and the digests.
func (c *loaded) finish() {
	c.t.Helper()
	c.awaitPushes(100)
	// It needs two messages of a group in one batch, so a short run may not have had one yet.
	eventually(patience, func() bool { return c.fifo.deletedOutOfOrder() || c.t.Failed() })
	c.stop()
	c.clients.Wait()
	assert.NilError(c.t, c.AwaitHealthy())
	assert.NilError(c.t, c.audit(c.t.Context(), c.urls[0]))
	assert.NilError(c.t, c.fifo.audit(c.t.Context(), c.urls[0]))
	assert.Assert(c.t, c.fifo.deletedOutOfOrder(), "no message was deleted out of order")
	assert.NilError(c.t, c.AwaitEqualDigests())
	assert.Assert(c.t, c.reads > 0 && c.consumed != [ledgerParts]int{}, "nothing was read or consumed")
	c.t.Logf("%d of %d messages acknowledged, %d reads, consumed through %v; the digests are equal", c.acked, len(c.messages), c.reads, c.consumed)
}

func TestKillsLoseNoAcknowledgedMessage(t *testing.T) {
	kills, rng := setting(t, "KILLS", 3), rand.New(rand.NewPCG(uint64(firstSeed(t)), 0))
	c := startLoaded(t, unexplained)
	leaders := 0
	for i := range kills {
		c.awaitPushes(50 + rng.IntN(500))
		leader, err := c.Leader()
		assert.NilError(t, err)
		victim := leader
		if i%2 == 1 {
			victim = c.Members[rng.IntN(len(c.Members))]
		}
		if victim == leader {
			leaders++
		}
		assert.Assert(t, victim.Running(), "a member has exited by itself")
		victim.Kill()
		if i == 0 || rng.IntN(3) > 0 { // otherwise it is back before the election
			c.awaitPushes(50)
		}
		assert.NilError(t, victim.Spawn())
		assert.NilError(t, c.AwaitHealthy())
	}
	c.finish()
	t.Logf("%d kills, %d of them of the leader", kills, leaders)
}

func TestARollingRestartFailsNoRequest(t *testing.T) {
	c := startLoaded(t, func(err error) error { return err })
	restart := func(b *harness.Broker) {
		c.awaitPushes(200)
		b.Stop()
		assert.Equal(t, b.State().ExitCode(), 0)
		c.awaitPushes(50)
		assert.NilError(t, b.Spawn())
		assert.NilError(t, c.AwaitHealthy())
	}
	for range 1 + setting(t, "KILLS", 0)/20 {
		for _, b := range c.Members {
			restart(b)
		}
		leader, err := c.Leader()
		assert.NilError(t, err)
		restart(leader)
	}
	c.finish()
}
