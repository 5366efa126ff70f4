package cli

import (
	"net/http"
	"testing"

	"gotest.tools/v3/assert"
)

// These tests are about ids that several jobs have had.

// retry replays the dead letter of a job, and returns the id of its new message.
func (s jobScript) retry(id string) string {
	s.Helper()
	retried := s.call(http.MethodPost, "/jobs/q/"+id+"/retry", nil, members{})
	return retried["message"].(members)["transactionId"].(string)
}

func TestRemovedJobsWithOneIDStayApartInAnImport(t *testing.T) {
	t.Parallel()
	replayed := func(s jobScript, failure string) string {
		s.run("a", "dlq", members{"error": failure})
		replay := s.retry("a")
		s.attempt("completed", members{"result": failure})
		return replay
	}
	for name, live := range map[string]func(jobScript) []string{
		"a replay and a later job": func(s jobScript) []string {
			replay := replayed(s, "first")
			s.run("a", "failed", members{"error": "second", "delayMs": 0})
			s.attempt("completed", members{"result": 2})
			s.do("queue purge q -yes")
			return []string{replay}
		},
		"two replays": func(s jobScript) []string {
			replays := []string{replayed(s, "first"), replayed(s, "second")}
			s.do("queue purge q -yes")
			return replays
		},
		"two replays and a retained job": func(s jobScript) []string {
			replays := []string{replayed(s, "first"), replayed(s, "second")}
			s.do("queue purge q -yes")
			s.run("a", "completed", members{"result": 3})
			return replays
		},
		"a dead letter and a later job": func(s jobScript) []string {
			s.run("a", "dlq", members{"error": "first"})
			s.push("a", nil)
			s.attempt("completed", members{"result": 2})
			s.do("queue purge q -yes")
			return nil
		},
		"a cancelled timer and a later job": func(s jobScript) []string {
			s.push("a", members{"delayMs": 600_000})
			s.call(http.MethodPost, "/jobs/q/a/cancel", nil, members{})
			s.run("a", "completed", members{"result": 2})
			s.do("queue purge q -yes")
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			from := jobScript{newTestBroker(t)}
			from.do("queue configure q -create -jobs -yes dedupWindowSeconds=0")
			from.drain("g")
			ids := append(live(from), "a")
			want := from.describe("g", ids)
			for range 2 {
				to, lines := jobScript{newTestBroker(t)}, from.do("export")
				for _, s := range []jobScript{to, to, from} {
					s.importLines(lines)
					assert.DeepEqual(t, s.describe("g", ids), want)
				}
				from = to
			}
		})
	}
}

func TestAnImportRefusesASerialThatIsOutOfRange(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure q -create -jobs -yes")
	for _, serial := range []int64{-1, 1<<53 + 1} {
		end := members{"outcome": "cancelled", "transactionId": "a", "time": "2026-01-01T00:00:00Z", "serial": serial}
		body := members{"queue": "q", "outcomes": []members{end}}
		_, err := s.client().Call(t.Context(), http.MethodPost, "/internal/import/jobs", nil, body)
		assert.ErrorContains(t, err, "a serial must be between 0 and")
	}
}
