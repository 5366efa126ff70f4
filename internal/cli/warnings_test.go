package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/cli/exit"
)

func TestEachWarningOfTheBrokerIsPrintedOnce(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["X-Queen-Warning"] = []string{`"a" is ignored`, "tab\there", `"a" is ignored`}
		fmt.Fprint(w, `{"status":"healthy","queues":null,"timeRange":{}}`)
	}))
	defer s.Close()
	const want = "queend: the broker warns: \"a\" is ignored\nqueend: the broker warns: tab\\there\n"
	for _, args := range [][]string{{"health"}, {"top", "-n", "2", "-interval", "1ms"}} {
		code, _, said := start(t, []string{"QUEEND_URL=" + s.URL}, args...)
		assert.Equal(t, code, exit.OK)
		assert.Equal(t, said, want)
	}
}
