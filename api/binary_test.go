package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"
	"gotest.tools/v3/assert"

	"queend/api/internal/transport"
	"queend/test/binaryform"
)

// binaryMessage has a payload of about the given size, which compresses to almost nothing.
func binaryMessage(txn string, size int) binaryform.Message {
	return binaryform.Message{Queue: "q", TxnID: txn, ID: [16]byte{1}, Payload: `"` + strings.Repeat("x", size) + `"`}
}

func binaryPush(flags byte, messages ...binaryform.Message) string {
	return request11("POST", "/api/v1/push", binaryform.Push(flags, messages...))
}

func TestBinaryPushesAreStoredAndCountedOnceOnBothPaths(t *testing.T) {
	onBothPaths(t, asItIs, func(t *testing.T, h *testServer, c *rawConn) {
		for i, flags := range []byte{binaryform.IDs, binaryform.IDs | binaryform.Zstd, binaryform.Framed} {
			c.send(binaryPush(flags, binaryMessage(fmt.Sprint(i), 1)))
			c.expect(201, `"queued"`, fmt.Sprintf(`"offset":%d`, i))
		}
		c.send(binaryPush(binaryform.Framed, binaryMessage("large", 5<<20)))
		c.expect(201, `"queued"`, `"offset":3`)
		c.send(binaryPush(0x10))
		c.expect(400, "bad_body")
		h.push("q", "json")
		h.ask(200, "POST", "/api/v1/transaction", binaryform.Transaction(0, "", binaryMessage("t", 1)))
		hasLine(t, h.scraped(), `queend_binary_requests_total{operation="push"} 4`)
		hasLine(t, h.scraped(), `queend_binary_requests_total{operation="transaction"} 1`)
		h.untilBudgetIsFree()
	})
}

func TestTheFastPathLeavesABinaryPushThatStandsForMuchToAGoroutine(t *testing.T) {
	leader, follower := leaderAndFollower(t)
	inflating := binaryPush(binaryform.Framed, binaryMessage("inflating", 20<<10))
	dense := binaryPush(binaryform.Counts, slices.Repeat([]binaryform.Message{{Queue: "q", Payload: "1"}}, 1000)...)
	b := leader.sendBundle(binaryPush(binaryform.Framed|binaryform.Counts, binaryMessage("small", 1)), inflating, dense)
	assert.Assert(t, !b.Declined(0) && b.Declined(1) && b.Declined(2))
	var answer fasthttp.Response
	_, err := b.Answer(0, &answer)
	assert.NilError(t, err)
	assert.Equal(t, string(answer.Body()), `{"count":1,"queued":1,"duplicate":0,"error":0}`)
	assert.Equal(t, leader.stored(), uint64(1))

	conns := []*rawConn{follower.relayed(), follower.relayed(), follower.relayed()}
	for i, request := range []string{binaryPush(binaryform.Framed, binaryMessage("relayed", 1)), inflating, dense} {
		conns[i].send(request)
		conns[i].expect(201, `"queued"`)
	}
	assert.Equal(t, leader.stored(), uint64(1003))
}

func TestABinaryBodyWaitsForTheBudgetsOfJSON(t *testing.T) {
	t.Parallel()
	h := served(t, func(c *Config) { c.BodyHold = 20 * time.Millisecond })
	bodies := h.server.core.Bodies
	f := func(path, body string, status int, other *transport.Share) {
		t.Helper()
		<-other.Resize(other.Budget.Size)
		overdraft := &transport.Share{Budget: other.Budget}
		overdraft.Resize(1)
		is(t, h.ask(429, "POST", path, body), "code", "overloaded")
		overdraft.Release()
		other.Release()
		h.ask(status, "POST", path, body)
		h.untilBudgetIsFree()
	}
	many := slices.Repeat([]binaryform.Message{{Queue: "q", Payload: "1"}}, 5000)
	f("/api/v1/push", binaryform.Push(binaryform.Zstd, binaryMessage("", 1<<20)), 201, &transport.Share{Budget: &bodies.Other})
	f("/api/v1/push", binaryform.Push(0, many...), 201, &transport.Share{Budget: &bodies.Items})
	f("/api/v1/transaction", binaryform.Transaction(0, "", binaryMessage("t", 5<<20)), 200, &transport.Share{Budget: &bodies.Large})
}
