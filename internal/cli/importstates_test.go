package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/api"
	"queend/internal/cli/exit"
	"queend/internal/engine"
)

type members = map[string]any

// jobScript takes jobs of the queue q through their lives, as the group g.
type jobScript struct{ *testBroker }

func (s jobScript) call(method, path string, query url.Values, body any) (reply members) {
	s.Helper()
	text, err := s.client().Call(s.Context(), method, "/api/v1"+path, query, body)
	assert.NilError(s, err)
	assert.NilError(s, json.Unmarshal(text, &reply))
	return reply
}

func (s jobScript) push(id string, more members) (status any) {
	s.Helper()
	item := members{"queue": "q", "transactionId": id, "payload": 1}
	maps.Copy(item, more)
	text, err := s.client().Call(s.Context(), http.MethodPost, "/api/v1/push", nil, members{"items": []any{item}})
	assert.NilError(s, err)
	var results []members
	assert.NilError(s, json.Unmarshal(text, &results))
	return results[0]["status"]
}

// attempt waits for the next job of the group g, writes to its log, and acks it.
func (s jobScript) attempt(status string, ack members) {
	s.Helper()
	s.attemptIn("g", status, ack)
}

func (s jobScript) attemptIn(group, status string, ack members) {
	s.Helper()
	query := url.Values{"consumerGroup": {group}, "subscriptionMode": {"all"}, "batch": {"1"}, "wait": {"true"}}
	m := s.call(http.MethodGet, "/pop/queue/q", query, nil)["messages"].([]any)[0].(members)
	job := "/jobs/q/" + m["transactionId"].(string)
	s.call(http.MethodPost, job+"/log", nil, members{"leaseId": m["leaseId"], "lines": []string{"will be " + status}})
	s.call(http.MethodPost, job+"/progress", nil, members{"leaseId": m["leaseId"], "progress": 50})
	body := members{"status": status, "consumerGroup": group}
	for _, name := range []string{"transactionId", "partitionId", "leaseId"} {
		body[name] = m[name]
	}
	maps.Copy(body, ack)
	s.post("/api/v1/ack", body)
}

func (s jobScript) run(id, status string, ack members) {
	s.Helper()
	s.push(id, members{"replace": true})
	s.attempt(status, ack)
}

// liveThroughEveryEnd returns the ids of the jobs.
func (s jobScript) liveThroughEveryEnd() []string {
	s.do("queue configure q -create -jobs -yes retryDelay=0 onFailure=notices")
	s.drain("g")
	s.push("skipped", nil)
	s.call(http.MethodPost, "/consumer-groups/g/queues/q/seek", nil, members{"toEnd": true})
	s.run("plain", "completed", nil)
	s.stdoutOf(exit.Empty, "pop", "q", "-group", "late", "-mode", "new")
	s.run("second", "failed", members{"error": strings.Repeat("long ", 400), "delayMs": 0})
	s.attempt("completed", members{"result": 7})
	s.run("dead", "dlq", members{"error": "no such customer"})
	s.run("retried", "dlq", members{"error": "not yet"})
	s.call(http.MethodPost, "/jobs/q/retried/retry", nil, members{"group": "g"})
	s.attempt("completed", nil)
	s.run("reused", "completed", members{"result": "of the first"})
	s.run("reused", "completed", nil)
	s.push("replaced", nil)
	s.run("replaced", "completed", members{"result": "of the second"})
	s.push("cancelled", nil)
	s.call(http.MethodPost, "/jobs/q/cancelled/cancel", nil, members{})
	return strings.Fields("skipped plain second dead retried reused replaced cancelled")
}

// describe returns all that a group's look-ups, listings and counts say, except for what a copy has anew.
func (s jobScript) describe(group string, ids []string) (all []string) {
	s.Helper()
	for _, id := range ids {
		job := s.call(http.MethodGet, "/jobs/q/"+id, url.Values{"group": {group}, "history": {"true"}}, nil)
		for _, name := range []string{"createdAt", "message"} {
			delete(job, name)
		}
		all = append(all, fmt.Sprint(job))
	}
	for state := range strings.FieldsSeq("waiting completed failed cancelled skipped done") {
		var listed []string
		page := s.call(http.MethodGet, "/jobs/q", url.Values{"group": {group}, "state": {state}}, nil)
		for _, job := range page["jobs"].([]any) {
			listed = append(listed, job.(members)["id"].(string))
		}
		slices.Sort(listed)
		all = append(all, fmt.Sprint(state, listed))
	}
	counts := s.call(http.MethodGet, "/jobs/q", url.Values{"group": {group}, "counts": {"true"}}, nil)
	return append(all, fmt.Sprint(counts["counts"]))
}

// outcomes returns the lines of an export that are about jobs.
func (s jobScript) outcomes() (all []members) {
	for _, line := range s.lines(s.do("export -queue q")) {
		if line["kind"] == "job" {
			all = append(all, line["job"].(members))
		}
	}
	return all
}

func TestEveryJobReadsTheSameAfterAnImport(t *testing.T) {
	t.Parallel()
	from := jobScript{newTestBroker(t)}
	ids := from.liveThroughEveryEnd()
	from.run("moved", "completed", members{"result": 1})
	from.push("moved", members{"replace": true, "delayMs": 600_000})
	from.push("never", members{"delayMs": 600_000})
	ids = append(ids, "moved", "never")
	from.call(http.MethodPost, "/jobs/q/moved/cancel", nil, members{})
	from.call(http.MethodPost, "/jobs/q/never/cancel", nil, members{})
	want, wantLate := from.describe("g", ids), from.describe("late", ids[:2])

	for range 2 { // an import can be exported again
		to, lines := jobScript{newTestBroker(t)}, from.do("export -queue q")
		to.importLines(lines)
		once := to.outcomes()
		to.importLines(lines)
		assert.DeepEqual(t, to.outcomes(), once)
		assert.DeepEqual(t, to.describe("g", ids), want)
		assert.DeepEqual(t, to.describe("late", ids[:2])[:2], wantLate[:2])
		assert.Equal(t, to.push("never", nil), "duplicate")
		assert.Assert(t, !strings.Contains(to.do("export"), `"queue":"notices"`), "the import has sent a notice")
		to.contains(to.do("export"), `"onFailure":"notices"`)
		from = to
	}
}

func TestAJobWithoutItsMessageKeepsItsEndAndHistoryThroughAnImport(t *testing.T) {
	t.Parallel()
	from, to := jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}
	from.liveThroughEveryEnd()
	from.do("queue purge q -yes")
	ids := strings.Fields("second dead replaced cancelled")
	want := from.describe("g", ids)
	lines := from.do("export -queue q")
	for _, s := range []jobScript{to, to, from} {
		s.importLines(lines)
		assert.DeepEqual(t, s.describe("g", ids)[:len(ids)], want[:len(ids)])
	}
	assert.DeepEqual(t, from.describe("g", ids), want)
	assert.Equal(t, to.jobsFor("g", "reused"), "reused=", "it must not read as the first job with its id")
}

func TestAnotherDeadLetterOfARemovedMessageDoesNotHideItsReplayAfterAnImport(t *testing.T) {
	t.Parallel()
	from, to := jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}
	from.do("queue configure q -create -jobs")
	from.run("twice", "dlq", nil)
	from.call(http.MethodPost, "/consumer-groups/g/queues/q/seek", nil, members{"timestamp": "2000-01-01T00:00:00Z"})
	from.attempt("dlq", nil)
	from.do("queue purge q -yes")
	from.call(http.MethodPost, "/jobs/q/twice/retry", nil, members{"group": "g"})
	to.importLines(from.do("export -queue q"))
	for _, s := range []jobScript{from, to} {
		s.attempt("completed", nil)
		assert.Equal(t, s.call(http.MethodGet, "/jobs/q/twice", nil, nil)["state"], "completed")
	}
}

func TestEveryJobReadsTheSameAfterARestore(t *testing.T) {
	for _, mistakes := range []string{"purge", "delete", "purge purge", "purge delete"} {
		t.Run(mistakes, func(t *testing.T) {
			u := newUndoBroker(t, engine.Config{}, api.Config{})
			s := jobScript{u.testBroker}
			ids := s.liveThroughEveryEnd()
			s.run("unfinished", "dlq", nil)
			s.call(http.MethodPost, "/jobs/q/unfinished/retry", nil, members{"group": "g"})
			ids = append(ids, "unfinished")
			want := s.describe("g", ids)
			for mistake := range strings.FieldsSeq(mistakes) {
				u.do("queue " + mistake + " q -yes")
				u.restoreAll()
				assert.DeepEqual(t, s.describe("g", ids), want)
			}
			s.call(http.MethodPost, "/jobs/q/dead/retry", nil, members{"group": "g"})
			s.attempt("completed", members{"result": 1})
			s.attempt("completed", members{"result": 2})
			assert.Equal(t, s.jobsFor("g", "unfinished dead"), "unfinished=completed:1 dead=completed:2")
		})
	}
}

func TestAConsumedOrderedPartitionIsOneRangeInAnExport(t *testing.T) {
	t.Parallel()
	from, to := jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}
	from.do("push q -id m " + strings.Repeat("1 ", 2500))
	for range 3 {
		from.do("pop q -group g -mode all -n 700 -ack")
	}
	to.do("push q -id own 1")
	to.importLines(from.do("export"))
	assert.Equal(t, len(from.outcomes()), 1)
	assert.Equal(t, fmt.Sprint(to.outcomes()[0]["ranges"]), "[[1 2100]]")
	assert.Equal(t, to.jobsFor("g", "m-1 m-2100 m-2101"), "m-1=completed m-2100=completed m-2101=waiting")
}

func TestATimerThatFollowsAJobStillDoesAfterAnImport(t *testing.T) {
	t.Parallel()
	from, to := jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}
	from.post("/api/v1/timers", members{"operations": []members{{
		"op": "schedule", "queue": "q", "timerKey": "k", "txn": "a", "payload": "MQ==", "delayMs": 600_000,
		"follow": true,
	}}})
	to.importLines(from.do("export"))
	assert.Equal(t, to.call(http.MethodGet, "/timers/q/k", nil, nil)["follow"], true)
}

func TestAnImportedMessageDoesNotMakeALaterDelayedJobADuplicate(t *testing.T) {
	t.Parallel()
	from, to := jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}
	from.do("queue configure q -create -jobs -yes dedupWindowSeconds=60")
	from.run("a", "completed", nil)
	from.post("/api/v1/timers", members{"operations": []members{{
		"op": "schedule", "queue": "q", "timerKey": "k", "txn": "a", "payload": "Mg==", "delayMs": 600_000,
	}}})
	to.importLines(from.do("export"))
	to.call(http.MethodPost, "/jobs/q/a/retry", nil, members{})
	assert.Equal(t, to.drain("g"), "2")
}

func TestAnIDNamesTheLastOfItsJobsWhicheverPartitionOfThePoolIsImportedFirst(t *testing.T) {
	t.Parallel()
	from, to := jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}
	from.do("queue configure q -create -jobs -yes priorities=true dedupWindowSeconds=0")
	ids := []string{"0", "5"}
	for _, id := range ids {
		for _, priority := range []int{0, 5} {
			if id == "5" {
				priority = 5 - priority
			}
			from.push(id, members{"priority": priority})
			from.attempt("completed", nil)
		}
	}
	to.importLines(from.do("export"))
	assert.DeepEqual(t, to.describe("g", ids), from.describe("g", ids))
}

func TestARestoredJobDoesNotTakeItsIDBackFromALaterOne(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	s := jobScript{u.testBroker}
	u.do("queue configure q -create -jobs -yes dedupWindowSeconds=0")
	s.run("a", "completed", members{"result": 1})
	s.run("b", "completed", members{"result": 1})
	u.do("queue purge q -yes")
	s.run("a", "completed", members{"result": 2})
	s.push("b", nil)
	u.restoreAll()
	assert.Equal(t, s.jobsFor("g", "a b"), "a=completed:2 b=waiting")
}

// The message id of a delayed job is older than that of a job which is pushed before it fires.
func TestAnIDNamesTheJobThatWasStoredLastAfterEveryImport(t *testing.T) {
	t.Parallel()
	from := jobScript{newTestBroker(t)}
	from.do("queue configure q -create -jobs -yes priorities=true dedupWindowSeconds=0")
	ids := []string{"0", "5"}
	for i, id := range ids {
		from.push(id, members{"priority": 5 * i, "delayMs": 600_000})
		from.push(id, members{"priority": 5 - 5*i})
		from.attempt("completed", nil)
		from.call(http.MethodPost, "/jobs/q/"+id+"/retry", nil, members{})
		from.attempt("dlq", nil)
	}
	for range 2 {
		to := jobScript{newTestBroker(t)}
		to.importLines(from.do("export"))
		assert.Equal(t, to.call(http.MethodGet, "/jobs/q/0", nil, nil)["state"], "failed")
		assert.Equal(t, to.call(http.MethodGet, "/jobs/q/5", nil, nil)["state"], "failed")
		from = to
	}
}

func TestARemovedJobDoesNotTakeItsIDBackInAnImport(t *testing.T) {
	t.Parallel()
	from := jobScript{newTestBroker(t)}
	from.do("queue configure q -create -jobs -yes")
	from.drain("g")
	from.push("a", nil)
	from.push("a", members{"replace": true, "delayMs": 600_000})
	from.do("queue purge q -yes")
	from.call(http.MethodPost, "/jobs/q/a/retry", nil, members{})
	from.attempt("completed", nil)
	for range 2 {
		to := jobScript{newTestBroker(t)}
		to.importLines(from.do("export"))
		assert.Equal(t, to.call(http.MethodGet, "/jobs/q/a", nil, nil)["state"], "completed")
		from = to
	}
}

func TestTheCancelOfATimerDoesNotReachItsNextScheduleInAnImport(t *testing.T) {
	t.Parallel()
	from, to := jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}
	from.do("queue configure q -create -jobs -yes")
	from.drain("g")
	schedule := members{"operations": []members{
		{"op": "schedule", "queue": "q", "timerKey": "k", "txn": "a", "payload": "MQ==", "delayMs": 600_000},
	}}
	from.post("/api/v1/timers", schedule)
	from.call(http.MethodPost, "/jobs/q/a/cancel", nil, members{"group": "g"})
	from.post("/api/v1/timers", schedule)
	to.importLines(from.do("export"))
	for _, s := range []jobScript{from, to} {
		assert.Equal(t, s.call(http.MethodGet, "/jobs/q/a", nil, nil)["state"], "scheduled")
	}
}

func TestTheReplayOfADeletedGroupKeepsItsFirstIDInAnImport(t *testing.T) {
	t.Parallel()
	from, to := jobScript{newTestBroker(t)}, jobScript{newTestBroker(t)}
	from.do("queue configure q -create -jobs -yes")
	from.run("a", "dlq", nil)
	retried := from.call(http.MethodPost, "/jobs/q/a/retry", nil, members{})
	replay := retried["message"].(members)["transactionId"].(string)
	from.call(http.MethodDelete, "/consumer-groups/g", nil, nil)
	from.attempt("completed", nil)
	to.importLines(from.do("export"))
	for _, s := range []jobScript{from, to} {
		assert.Equal(t, s.call(http.MethodGet, "/jobs/q/"+replay, nil, nil)["id"], "a")
	}
}
