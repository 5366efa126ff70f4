package api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
	"gotest.tools/v3/assert"

	"queend/api/internal/transport"
)

// Small responses would keep such a buffer in use for as long as there is traffic, outside every budget.
func TestTheBufferOfALargeResponseIsNotPooled(t *testing.T) {
	h := served(t)
	push := fmt.Sprintf(`{"items":[{"queue":"q","payload":"%s"}]}`, strings.Repeat("x", 2*transport.PooledBody))
	for range 10 {
		h.ask(201, "POST", "/api/v1/push", push)
		h.ask(200, "GET", "/api/v1/pop/queue/q?autoAck=true", "")
		for range 10 {
			var next fasthttp.Response
			size := cap(next.SwapBody(nil))
			assert.Assert(t, size <= transport.PooledBody, "the pool had a buffer of %d bytes", size)
		}
	}
}
