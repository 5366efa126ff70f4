package api

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

func TestASummaryOfErrorsHasOnlyTheirBeginnings(t *testing.T) {
	h := served(t)
	h.push("q", "a")
	h.fail(h.pop("q", ""), 0, "", "broken\n"+strings.Repeat("y", 1<<20))
	summary := h.ask(200, "GET", "/api/v1/analytics/dlq-signatures?queue=q", "")
	assert.Equal(t, at(t, summary, "signatures", 0, "error"), "broken\n"+strings.Repeat("y", 4<<10-7)+"…")
}

func TestRemovingAPolicySparesANewerOverride(t *testing.T) {
	h := served(t)
	const flow = "/api/v1/consumer-groups/g/queues/q/flow"
	h.push("q", "a")
	h.ask(200, "PUT", flow, `{}`)
	removeAfter := func(method, path, body string) int {
		tag := h.do("GET", flow, "").header.Get("ETag")
		h.ask(200, method, path, body)
		return h.do("DELETE", flow, "", "If-Match", tag).status
	}
	assert.Equal(t, removeAfter("PUT", flow+"/keys/acme", `{"concurrency":1}`), 412)
	const imported = `{"queue":"q","flowKeys":[{"consumerGroup":"g","key":"other","override":{"weight":2}}]}`
	assert.Equal(t, removeAfter("POST", "/internal/import", imported), 412)
	assert.Equal(t, removeAfter("POST", flow+"/keys/acme/pause", ""), 200)
}
