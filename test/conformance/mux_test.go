package conformance

import (
	"net/http"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

func TestS3_AMultiplexedConnectionAnswersCallsOutOfOrder(t *testing.T) {
	e := shared(t)
	e.get("/api/v1/mux").want(http.StatusBadRequest)
	m, err := harness.DialMux(e.base)
	assert.NilError(t, err)
	defer m.Conn.Close() //nolint:errcheck // the test is over
	assert.NilError(t, document.check("GET", "/api/v1/mux", "", http.StatusSwitchingProtocols, nil, nil))

	q := e.queue()
	poll := harness.CallFrame(1, "GET", "/api/v1/pop/queue/"+q+"?wait=true", "")
	push := harness.CallFrame(2, "POST", "/api/v1/push", `{"items":[`+item(q, "p", "a", "1")+`]}`)
	assert.NilError(t, m.Send(poll, push))
	for id, status := range map[int]int{1: http.StatusOK, 2: http.StatusCreated} {
		got, err := m.Await(id)
		assert.NilError(t, err)
		assert.Equal(t, got.Status, status)
		assert.Assert(t, strings.Contains(string(got.Body), `:"a"`), "%s", got.Body)
	}
}
