//go:build !race

// The race detector makes sync.Pool drop items, so allocations cannot be counted with it.

package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"
	"gotest.tools/v3/assert"

	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/log"
)

// A series of rounds is long enough for the growth of tails and tables to round down to nothing. The
// best series counts, because a stall of the machine makes a connection leave the loop for a moment.
const (
	seriesRounds = 50
	allRounds    = 4 * seriesRounds
)

// quietLoop returns a connection on the event loop of a broker that runs no background jobs.
func quietLoop(t *testing.T, secure *tls.Config, change ...func(*Config)) *rawConn {
	t.Helper()
	h := listenOver(t, secure, change...)
	b, err := broker.Open(engine.Config{
		Dir: t.TempDir(), Now: func() int64 { return 1_700_000_000 * state.Second },
		Manual: true, Sync: log.SyncNever, DiskHighPct: 100,
	})
	assert.NilError(t, err)
	h.server.Attach(b)
	t.Cleanup(func() {
		assert.Check(t, h.shutdown())
		assert.Check(t, b.Close(context.Background()))
	})
	c := h.connect()
	c.moveToLoop()
	return c
}

// expectAllocations bounds the allocations of the process for each request, rounded down. It sends
// perTurn requests at a time, each of whose responses must contain want. The client allocates nothing.
func (c *rawConn) expectAllocations(most, perTurn int, want string, request func(i int) string) {
	t := c.h.t
	t.Helper()
	rounds := make([][]byte, allRounds)
	for i := range len(rounds) * perTurn {
		rounds[i/perTurn] = append(rounds[i/perTurn], request(i)...)
	}
	var head fasthttp.ResponseHeader
	wanted, buffer := []byte(want), make([]byte, 64<<10)
	round := func() {
		if _, err := c.conn.Write(rounds[0]); err != nil {
			t.Fatal(err)
		}
		rounds = rounds[1:]
		for range perTurn {
			if err := head.Read(c.from); err != nil {
				t.Fatal(err)
			}
			body := buffer[:max(head.ContentLength(), 0)]
			if _, err := io.ReadFull(c.from, body); err != nil || !bytes.Contains(body, wanted) {
				t.Fatal(err, head.String(), string(body))
			}
		}
	}
	got := math.Inf(1)
	for len(rounds) > 0 {
		c.send("")                                                  // renews the deadline
		got = min(got, testing.AllocsPerRun(seriesRounds-1, round)) // it adds a round to warm up
	}
	if int(got)/perTurn > most {
		t.Errorf("%v allocations for %d requests, want at most %d each", got, perTurn, most)
	}
}

func numberedPush(i int) string {
	const body = `{"items":[{"queue":"orders","partition":"first","transactionId":"t%d","payload":1}]}`
	return request11("POST", "/api/v1/push", fmt.Sprintf(body, i))
}

func TestAPushAllocatesOnlyItsRecord(t *testing.T) {
	quietLoop(t, nil).expectAllocations(1, 32, `"queued"`, numberedPush)
}

func TestAllocationsOfAPushWithItsOwnCommit(t *testing.T) {
	quietLoop(t, nil).expectAllocations(8, 1, `"queued"`, numberedPush)
}

func TestAllocationsOfAPushOfAHundredItems(t *testing.T) {
	quietLoop(t, nil).expectAllocations(8, 1, `"queued"`, func(i int) string {
		items := make([]string, 100)
		for j := range items {
			items[j] = fmt.Sprintf(`{"queue":"orders","partition":"first","transactionId":"t%d-%d","payload":1}`, i, j)
		}
		return request11("POST", "/api/v1/push", `{"items":[`+strings.Join(items, ",")+`]}`)
	})
}

func TestAllocationsOfAPushWithTLSAndAToken(t *testing.T) {
	tokens, token := expiringToken(t, time.Now)
	c := quietLoop(t, mutualTLS(), func(c *Config) { c.Auth = tokens })
	c.expectAllocations(2, 32, `"queued"`, func(i int) string {
		return strings.Replace(numberedPush(i), "Host: x", "Host: x\r\n"+token, 1)
	})
}

// fillPartitions stores a message in one partition for each round.
func (h *testServer) fillPartitions() {
	for i := range allRounds {
		h.ask(201, "POST", "/api/v1/push",
			fmt.Sprintf(`{"items":[{"queue":"orders","partition":"p%d","transactionId":"only","payload":1}]}`, i))
	}
}

func TestAllocationsOfAPop(t *testing.T) {
	c := quietLoop(t, nil)
	c.h.fillPartitions()
	c.expectAllocations(37, 1, `"only"`, func(int) string {
		return request11("GET", "/api/v1/pop/queue/orders?batch=1", "")
	})
}

func TestAllocationsOfAnAck(t *testing.T) {
	c := quietLoop(t, nil)
	c.h.fillPartitions()
	c.expectAllocations(31, 1, `"success":true`, func(int) string {
		popped := c.h.pop("orders", "batch=1")
		const ack = `{"transactionId":"only","partitionId":%q,"leaseId":%q,"status":"completed"}`
		return request11("POST", "/api/v1/ack", fmt.Sprintf(ack, at(t, popped, "partitionId"), at(t, popped, "leaseId")))
	})
}
