package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"queend/internal/cli/exit"
)

// behind returns the broker as it is reached through a server that answers every request with a redirect.
func (s *testBroker) behind(status int) *testBroker {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", s.url+r.RequestURI)
		w.WriteHeader(status)
	}))
	s.Cleanup(old.Close)
	return &testBroker{s.T, old.URL, s.broker}
}

func TestAChangeBehindARedirectIsMadeOrFails(t *testing.T) {
	t.Chdir(t.TempDir())
	s := newTestBroker(t)
	s.deadLetter("kept")
	losing, keeping := s.behind(http.StatusMovedPermanently), s.behind(http.StatusPermanentRedirect)
	s.contains(losing.stdoutOf(exit.OK, "dlq", "list", "q"), "kept")
	for _, line := range []string{
		"push q 1", "kv put n k 1 -forever", "dlq purge q -yes", "queue delete q -yes", "bench -n 10", "backup URL out",
		"maintenance -push on",
	} {
		s.contains(losing.stderrOf(exit.Failure, strings.Fields(strings.Replace(line, "URL", losing.url, 1))...), s.url)
		keeping.stdoutOf(exit.OK, strings.Fields(strings.Replace(line, "URL", keeping.url, 1))...)
	}
	s.contains(losing.stderrOf(exit.Failure, "cluster", "upgrade"), s.url)
}
