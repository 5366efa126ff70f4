package cli

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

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

// Version 0.4.0 writes one partition after another.
func TestAnIDNamesItsLastJobIfAnExportHasThatFirst(t *testing.T) {
	t.Parallel()
	lines := []string{`{"kind":"queue","queue":"q","groups":[{"name":"g","mode":"all"}],` +
		`"options":{"delivery":"parallel","priorities":true,"dedupWindowSeconds":0}}`}
	const result = `{"kind":"job","queue":"q","job":{"outcome":"completed","consumerGroup":"g",%s,"value":%s}}`
	var results []string
	for priority, messages := range []string{"up=1 down=2 mid=2 top=2 open=2", "up=2 down=1 mid=3 top=1 open=1",
		"mid=1 top=3"} {
		for offset, message := range strings.Fields(messages) {
			id, turn, _ := strings.Cut(message, "=")
			place := fmt.Sprintf(`"partition":%q,"transactionId":%q,"offset":%d,"time":"2026-01-01T00:00:0%sZ"`,
				[]string{"Default", "~p1", "~p2"}[priority], id, offset, turn)
			line := fmt.Sprintf(`{"kind":"message","queue":"q",%s,"priority":%d,"payload":%s`, place, priority, turn)
			line += fmt.Sprintf(`,"originalId":"01a2f757-198d-7a5e-8de4-527a0a68cc%d%d"`, priority, offset)
			if id != "open" {
				line += `,"done":["g"]`
				results = append(results, fmt.Sprintf(result, place, turn))
			}
			lines = append(lines, line+"}")
		}
	}
	lines = append(lines, results...)
	for range 2 {
		to := jobScript{newTestBroker(t)}
		for range 2 {
			to.importLines(lines...)
			assert.Equal(t, to.jobsFor("g", "up down mid top"),
				"up=completed:2 down=completed:2 mid=completed:3 top=completed:3")
			open := to.call(http.MethodGet, "/jobs/q/open", url.Values{"payload": {"true"}}, nil)
			assert.Equal(t, open["payload"], 2.0)
		}
		lines = []string{to.do("export")}
	}
}

func TestAnIDNamesItsLastJobAmongNumberedPartitions(t *testing.T) {
	t.Parallel()
	lines := []string{`{"kind":"queue","queue":"q","groups":[{"name":"g","mode":"all"}],` +
		`"options":{"delivery":"parallel","dedupWindowSeconds":0}}`}
	const message = `{"kind":"message","queue":"q",%s,"payload":1,"done":["g"],` +
		`"originalId":"01a2f757-198d-7a5e-8de4-527a0a68cc0%d"}`
	const result = `{"kind":"job","queue":"q","job":{"outcome":"completed","consumerGroup":"g",%s,"value":%d}}`
	var results []string
	for i := range 2 {
		place := fmt.Sprintf(`"partition":"~%d","transactionId":"a","offset":0,"time":"2026-01-01T00:00:0%dZ"`, i, 2-i)
		lines, results = append(lines, fmt.Sprintf(message, place, i)), append(results, fmt.Sprintf(result, place, 2-i))
	}
	to := jobScript{newTestBroker(t)}
	to.importLines(append(lines, results...)...)
	assert.Equal(t, to.jobsFor("g", "a"), "a=completed:2")
}

func TestAReplayDoesNotTakeItsIDFromALaterUnfinishedJobInAnImport(t *testing.T) {
	t.Parallel()
	from, to := jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}
	from.do("queue configure q -create -jobs -yes priorities=true dedupWindowSeconds=0")
	from.run("a", "dlq", nil)
	from.push("a", members{"priority": 5, "payload": 2})
	from.contains(from.do("dlq replay q"), "1 replayed")
	to.importLines(from.do("export"))
	for _, s := range []jobScript{from, to} {
		assert.Equal(t, s.call(http.MethodGet, "/jobs/q/a", url.Values{"payload": {"true"}}, nil)["payload"], 2.0)
	}
}

func TestDeadLettersWithOneIDAndNoMessageAreAllListedAfterAnImport(t *testing.T) {
	t.Parallel()
	from, to := jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}
	from.do("queue configure q -create -jobs -yes dedupWindowSeconds=0")
	from.drain("g")
	for _, failure := range []string{"first", "second", "third", "fourth"} {
		from.push("a", nil)
		from.attempt("dlq", members{"error": failure})
	}
	from.do("queue purge q -yes")
	to.importLines(from.do("export"))
	failures := func(s jobScript) (all []string) {
		for _, job := range s.call(http.MethodGet, "/jobs/q", url.Values{"state": {"failed"}}, nil)["jobs"].([]any) {
			all = append(all, job.(members)["error"].(string))
		}
		return all
	}
	for _, s := range []jobScript{from, to} {
		assert.DeepEqual(t, failures(s), []string{"fourth", "third", "second", "first"})
		s.retry("a")
		assert.DeepEqual(t, failures(s), []string{"third", "second", "first"})
	}
}

func TestExpiredJobsWithOneIDAreListedOnceAfterAnImport(t *testing.T) {
	t.Parallel()
	for _, ends := range []string{"expired expired", "expired failed", "failed expired", "expired completed"} {
		t.Run(ends, func(t *testing.T) {
			t.Parallel()
			from, to, third := jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}
			from.do("queue configure q -create -jobs -yes dedupWindowSeconds=0 onExpiry=deadLetter")
			from.drain("g")
			for end := range strings.FieldsSeq(ends) {
				switch end {
				case "expired":
					from.push("a", members{"ttlSeconds": 1})
					time.Sleep(1100 * time.Millisecond)
					from.drain("g")
				case "failed":
					from.push("a", nil)
					from.attempt("dlq", nil)
				default:
					from.push("a", nil)
					from.attempt(end, members{"result": 1})
				}
			}
			from.do("queue purge q -yes")
			to.importLines(from.do("export"))
			third.importLines(to.do("export"))
			for _, state := range []string{"expired", "failed", "completed"} {
				letters := func(s jobScript) (all []any) {
					listing := s.call(http.MethodGet, "/jobs/q", url.Values{"state": {state}}, nil)
					for _, job := range listing["jobs"].([]any) {
						all = append(all, job.(members)["deadLetterId"])
					}
					return all
				}
				want := letters(from)
				assert.Equal(t, len(want), strings.Count(ends, state), state)
				assert.DeepEqual(t, letters(to), want)
				assert.DeepEqual(t, letters(third), want)
			}
		})
	}
}

func TestEachGroupKeepsItsDeadLettersOfOneIDInAnImport(t *testing.T) {
	t.Parallel()
	from, groups := jobScript{newTestBroker(t)}, []string{"g", "h"}
	from.do("queue configure q -create -jobs -yes dedupWindowSeconds=0 onExpiry=deadLetter")
	for range 3 {
		from.push("a", members{"ttlSeconds": 1})
	}
	time.Sleep(1100 * time.Millisecond)
	for _, group := range groups {
		from.drain(group)
	}
	from.do("queue purge q -yes")
	letters := func(s jobScript) (all []any) {
		for _, group := range groups {
			listing := s.call(http.MethodGet, "/jobs/q", url.Values{"state": {"expired"}, "group": {group}}, nil)
			for _, job := range listing["jobs"].([]any) {
				all = append(all, job.(members)["deadLetterId"])
			}
		}
		return all
	}
	want := letters(from)
	assert.Equal(t, len(want), 6)
	for range 2 {
		to := jobScript{newTestBroker(t)}
		to.importLines(from.do("export"))
		assert.DeepEqual(t, letters(to), want)
		from = to
	}
}

func TestAnImportedJobTakesNoDeadLetterOfAnotherInTheNextImport(t *testing.T) {
	t.Parallel()
	first, second, third := jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}
	live := func(s jobScript, inG, inH string) {
		s.push("a", nil)
		acks := map[string]members{"completed": {"result": 1}}
		s.attemptIn("g", inG, acks[inG])
		s.attemptIn("h", inH, acks[inH])
		s.do("queue purge q -yes")
	}
	failed := func(s jobScript) (letters []any) {
		for _, group := range []string{"g", "h"} {
			listing := s.call(http.MethodGet, "/jobs/q", url.Values{"state": {"failed"}, "group": {group}}, nil)
			for _, job := range listing["jobs"].([]any) {
				letters = append(letters, job.(members)["deadLetterId"])
			}
		}
		return letters
	}
	first.do("queue configure q -create -jobs -yes dedupWindowSeconds=0")
	first.drain("g")
	first.drain("h")
	live(first, "dlq", "completed")
	live(first, "completed", "dlq")
	second.importLines(first.do("export"))
	live(second, "dlq", "dlq")
	third.importLines(second.do("export"))
	assert.Equal(t, len(failed(second)), 4)
	assert.DeepEqual(t, failed(third), failed(second))
}

func TestAJobTakesNoDeadLetterOfAnEarlierOneInAnImport(t *testing.T) {
	t.Parallel()
	from, to := jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}
	from.do("queue configure q -create -jobs -yes dedupWindowSeconds=0")
	from.drain("g")
	for range 2 {
		from.push("a", nil)
		from.attempt("dlq", nil)
	}
	from.do("queue purge q -yes")
	to.importLines(from.do("export"))
	for _, s := range []jobScript{from, to} {
		for _, job := range s.call(http.MethodGet, "/jobs/q", url.Values{"state": {"failed"}}, nil)["jobs"].([]any) {
			assert.Equal(t, job.(members)["progress"], 50.0)
		}
		letter := s.call(http.MethodGet, "/jobs/q/a", nil, nil)["deadLetterId"].(string)
		s.call(http.MethodDelete, "/dlq/"+letter, nil, nil)
		assert.Equal(t, s.call(http.MethodGet, "/jobs/q/a", nil, nil)["deadLetterId"], nil)
	}
}

func TestAJobKeepsItsDeadLetterInAnImportIfAnEarlierOneFailsLater(t *testing.T) {
	t.Parallel()
	from, to := jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}
	from.do("queue configure q -create -jobs -yes dedupWindowSeconds=0")
	from.drain("g")
	from.push("a", nil)
	from.push("a", nil)
	from.attempt("failed", members{"delayMs": 500})
	from.attempt("dlq", members{"error": "second"})
	from.attempt("dlq", members{"error": "first"})
	from.do("queue purge q -yes")
	to.importLines(from.do("export"))
	want := from.call(http.MethodGet, "/jobs/q/a", nil, nil)["deadLetterId"]
	assert.Assert(t, want != nil)
	assert.Equal(t, to.call(http.MethodGet, "/jobs/q/a", nil, nil)["deadLetterId"], want)
}

func TestAnImportTakesAMessageFromBefore1970(t *testing.T) {
	t.Parallel()
	to := jobScript{newTestBroker(t)}
	to.importLines(`{"kind":"message","queue":"q","partition":"Default","transactionId":"a","offset":0,` +
		`"time":"0001-01-01T00:00:00Z","payload":1}`)
	assert.Equal(t, to.jobsFor("g", "a"), "a=waiting")
}
