package api

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// onEveryPath is onBothPaths, and also runs the test through a follower that forwards to its leader.
// h is the server that runs the handlers.
func onEveryPath(t *testing.T, test func(t *testing.T, h *testServer, c *rawConn)) {
	t.Helper()
	onBothPaths(t, asItIs, test)
	t.Run("follower", func(t *testing.T) {
		t.Parallel()
		leader, follower := leaderAndFollower(t)
		test(t, leader.testServer, follower.connect())
	})
}

func TestKeysHonourConditionsOnEveryPath(t *testing.T) {
	onEveryPath(t, func(t *testing.T, _ *testServer, c *rawConn) {
		f := func(method, body, header string, status int, texts ...string) response {
			t.Helper()
			c.send(request11(method, "/api/v1/kv/n/k", body, header))
			return c.expect(status, texts...)
		}
		const value, failed = `{"value":1,"forever":true}`, `"error":"precondition_failed"`
		f("GET", "", "If-Match: *", 412, failed, `"reason":"absent"`)
		f("GET", "", "If-None-Match: *", 200, `"found":false`)
		f("PUT", value, "If-Match: *", 412, failed)
		f("DELETE", "", `If-Match: "0"`, 412, failed)
		f("PUT", value, "If-None-Match: *", 200, `"version":1`)
		f("PUT", value, "If-None-Match: *", 412, failed, `"reason":"version"`)
		if got := f("GET", "", `If-None-Match: W/"1"`, 304); got.header.Get("ETag") != `"1"` {
			t.Errorf("304 with %v", got.header)
		}
		f("PUT", value, `If-Match: "7", "1"`, 200, `"version":2`)
		f("GET", "", `If-None-Match: "1"`, 200, `"version":2`)
		f("PUT", value, `If-Match: "1"`, 412, failed)
		f("PUT", value, `If-Match: W/"2"`, 412, failed)
		f("PUT", value, `If-Match: 2`, 412, failed)
		f("PUT", value, `If-None-Match: 2`, 400, "double quotes")
		f("PUT", `{"value":1}`, `If-Match: "1"`, 400, "kv_expiry_not_specified")

		f("DELETE", `{"expect":2,"required":true}`, `If-Match: "1"`, 412, failed)
		f("DELETE", `{"expect":1}`, `If-Match: "2"`, 200, `"applied":false`)
		f("DELETE", `{"expect":1,"required":true}`, `If-Match: "2"`, 200, "kv_precondition")
		f("DELETE", `{"expect":2}`, `If-Match: "2"`, 200, `"applied":true`)
		f("DELETE", "", "If-None-Match: *", 200, `"reason":"absent"`)
	})
}

func TestOneOfManyWritersWithTheSameTagWins(t *testing.T) {
	h := served(t)
	h.ask(200, "PUT", "/api/v1/kv/n/k", `{"value":0,"forever":true}`)
	var writers sync.WaitGroup
	var won atomic.Int32
	for i := range 16 {
		writers.Go(func() {
			got := h.do("PUT", "/api/v1/kv/n/k", fmt.Sprintf(`{"value":%d,"forever":true}`, i), "If-Match", `"1"`)
			if strings.Contains(got.body, `"applied":true`) {
				won.Add(1)
			} else if got.status != 412 {
				t.Errorf("%d %s", got.status, got.body)
			}
		})
	}
	writers.Wait()
	if won.Load() != 1 {
		t.Errorf("%d writers have won", won.Load())
	}
}
