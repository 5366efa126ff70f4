package docs

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

func dialMux(t *testing.T, url string, headers ...string) *harness.Mux {
	t.Helper()
	m, err := harness.DialMux(url, headers...)
	assert.NilError(t, err)
	t.Cleanup(func() { _ = m.Conn.Close() }) //nolint:errcheck // the test may have closed it
	return m
}

// expectCall fails unless the response of a call has the status and contains the text.
func expectCall(t *testing.T, m *harness.Mux, id, status int, text string) {
	t.Helper()
	got, err := m.Await(id)
	assert.NilError(t, err)
	if got.Status != status || !strings.Contains(string(got.Body), text) {
		t.Fatalf("call %d: got %d %.300s, want %d with %s", id, got.Status, got.Body, status, text)
	}
}

func TestTheExampleOfAMultiplexedConnection(t *testing.T) {
	t.Parallel()
	examples := submatches("(?s)```text\n(.*?)\n```", read(t, "reference/multiplexing.md"))
	assert.Equal(t, len(examples), 1)
	m := dialMux(t, startBroker(t, nil).URL)
	assert.NilError(t, m.Send(examples[0], harness.CallFrame(3, "GET", "/api/v1/pop/queue/mail?wait=true", "")))
	expectCall(t, m, 1, 204, "")
	expectCall(t, m, 2, 201, "queued")
	expectCall(t, m, 3, 200, "hello")
}

// checkMultiplexing needs the tenants of TestNginxInFrontOfTwoClusters.
func checkMultiplexing(t *testing.T, n nginx, clusterB string) {
	const poll = "/api/v1/pop/queue/muxed?wait=true&timeout=60000&autoAck=true"
	api, payload := n.prefixed+"/api/v1", strings.Repeat("x", 2<<20)
	for range 3 { // nginx chooses each member in turn
		m := dialMux(t, n.prefixed)
		assert.NilError(t, m.Send(harness.CallFrame(1, "GET", poll, "")))
		expect(t, 201, "queued", api+"/push", pushTo("muxed", payload))
		expectCall(t, m, 1, 200, payload)
		assert.NilError(t, m.Send(harness.CallFrame(1, "GET", poll, "")))
		awaitPolls(t, api, "muxed", "1")
		assert.NilError(t, m.Conn.Close())
		awaitPolls(t, api, "muxed", "0")
	}

	const queue = "/api/v1/resources/queues/muxed"
	m := dialMux(t, n.tenants, "x-queen-tenant: "+tenantOnB)
	assert.NilError(t, m.Send(harness.CallFrame(1, "POST", "/api/v1/push", pushTo("muxed", "x")),
		harness.CallFrame(2, "GET", "/api/v1/system/settings", "")))
	expectCall(t, m, 1, 201, "queued")
	expectCall(t, m, 2, 403, "not_multiplexed")
	expect(t, 200, "muxed", clusterB+queue, "", "x-queen-tenant", tenantOnB)
	expect(t, 404, "Queue not found", clusterB+queue, "")

	_, err := harness.DialMux(n.tenants)
	assert.ErrorContains(t, err, "403")
	expect(t, 400, "a proxy may have removed", api+"/mux", "", "Connection", "Upgrade", "Upgrade", "websocket")
}
