package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/poll"
)

// exhaustReads takes all memory for reads, as clients that do not read their responses would.
func (h *testServer) exhaustReads() (release func()) {
	h.awaitNoReads()
	overdrawn, rest := h.server.core.Reads.NewShare(), h.server.core.Reads.NewShare()
	assert.NilError(h.t, overdrawn.Take(1<<30))
	rest.Add(1 << 30)
	return func() {
		rest.Release()
		overdrawn.Release()
	}
}

func (h *testServer) awaitNoReads() {
	poll.WaitOn(h.t, func(poll.LogT) poll.Result {
		if held := h.server.core.Reads.Held(); held > 0 {
			return poll.Continue("%d bytes are charged", held)
		}
		return poll.Success()
	}, poll.WithDelay(time.Millisecond))
}

// withReadBudget runs a test on goroutines and on an event loop, with messages in memory and on disk. The queue "large"
// has a message of 100 kB, and "small" has 100 of 2 kB.
func withReadBudget(t *testing.T, hold time.Duration, test func(h *testServer, connect func() *rawConn)) {
	t.Parallel()
	for _, name := range []string{"goroutine/memory", "goroutine/disk", "loop/memory", "loop/disk"} {
		t.Run(name, func(t *testing.T) {
			h := served(t, func(c *Config) { c.BodyHold = hold })
			payload := func(n int) string { return fmt.Sprintf(`"payload":{"k":1,"text":"%*s"}`, n, "") }
			c := h.connect()
			items := strings.Repeat(`{"queue":"small",`+payload(2000)+`},`, 100) + `{"queue":"large",` + payload(100_000) + `}`
			c.send(request11("POST", "/api/v1/push", `{"items":[`+items+`]}`))
			c.expect(201)
			c.send(request11("POST", "/api/v1/ephemeral/push", `{"queue":"large","messages":[{`+payload(100_000)+`}]}`))
			c.expect(201)
			if strings.HasSuffix(name, "disk") {
				c.send(request11("POST", "/internal/backup", "")) // which flushes
				c.expect(200)
			}
			assert.NilError(t, c.conn.Close())
			test(h, func() *rawConn {
				c := h.connect()
				if strings.HasPrefix(name, "loop") {
					c.send(pushOf("first", 1))
					c.expect(201)
					h.awaitGoroutineConns(0)
				}
				return c
			})
			h.awaitNoReads()
		})
	}
}

func TestALargeReadWithoutMemoryIsRefusedAndChangesNothing(t *testing.T) {
	withReadBudget(t, time.Millisecond, func(h *testServer, connect func() *rawConn) {
		const pop = "/api/v1/pop/queue/large?subscriptionMode=all&consumerGroup="
		for request, want := range map[string]string{
			request11("GET", pop+"leases", ""):                        `"deliveryAttempt":1`,
			request11("GET", pop+"acks&autoAck=true", ""):             `"text"`,
			request11("GET", pop+"filters&where=data.k%3D1", ""):      `"text"`,
			request11("GET", "/api/v1/ephemeral/pop?queue=large", ""): `"text"`,
			request11("GET", "/api/v1/messages?queue=large", ""):      `"text"`,
			request11("GET", "/api/v1/dlq?queue=large", ""):           `"messages"`,

			request11("POST", "/api/v1/fetch", `{"entries":[{"queue":"large","offset":0}]}`):    `"text"`,
			request11("POST", "/api/v1/kv", `[{"op":"getMany","ns":"n","keys":["a","b","c"]}]`): `"results"`,
		} {
			c := connect()
			release := h.exhaustReads()
			c.send(request)
			c.expect(429, `"overloaded"`)
			release()
			c.send(request)
			c.expect(200, want)
			assert.NilError(h.t, c.conn.Close())
		}
	})
}

func TestSmallMessagesAreDeliveredInSmallerBatchesWithoutMemory(t *testing.T) {
	withReadBudget(t, time.Millisecond, func(h *testServer, connect func() *rawConn) {
		c := connect()
		defer h.exhaustReads()()
		for _, group := range []string{"plain", "filtered&where=data.k%3D1"} {
			for next := 0; next < 100; {
				c.send(request11("GET", "/api/v1/pop/queue/small?autoAck=true&subscriptionMode=all&consumerGroup="+group, ""))
				n := strings.Count(c.expect(200, fmt.Sprintf(`"offset":%d,`, next)).body, `"offset"`)
				assert.Assert(h.t, n < 20, "%d messages", n)
				next += n
			}
		}
		c.send(request11("GET", "/health", ""))
		c.expect(200)
	})
}

func TestAPopWaitsForMemory(t *testing.T) {
	withReadBudget(t, time.Minute, func(h *testServer, connect func() *rawConn) {
		c := connect()
		time.AfterFunc(50*time.Millisecond, h.exhaustReads())
		c.send(request11("GET", "/api/v1/pop/queue/large", ""))
		c.expect(200, `"text"`)
	})
}

func TestStalledLargeResponsesDelayOnlyLargeReads(t *testing.T) {
	h := served(t, func(c *Config) { c.BodyHold, c.MemoryBytes, c.MaxBodyBytes = time.Millisecond, 256<<20, 8<<20 })
	c := h.connect()
	c.send(pushOf("large", 3<<20))
	c.expect(201)
	c.send(request11("GET", "/api/v1/pop/queue/q?consumerGroup=g&subscriptionMode=all", ""))
	c.expect(200)
	c.send(request11("POST", "/internal/backup", "")) // which flushes
	c.expect(200)
	h.awaitNoReads()
	assert.NilError(t, h.server.core.Reads.NewShare().Take(24<<20))
	assert.NilError(t, h.server.core.Reads.NewShare().Take(1<<30))
	for path, status := range map[string]int{
		"status": 200, "resources/queues": 200, "messages?queue=other": 200,
		"messages?queue=q": 429, "consumer-groups/g/queues/q/partitions": 429,
	} {
		c.send(request11("GET", "/api/v1/"+path, ""))
		c.expect(status)
	}
}
