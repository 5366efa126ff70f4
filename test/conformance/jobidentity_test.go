package conformance

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

func TestJ1_AnIDIsFoundInEveryQueueAndPartition(t *testing.T) {
	e := shared(t)
	first, second := e.jobQueue(), e.jobQueue()
	id := "id of " + first
	e.push(first, "Default", id)
	e.push(second, "acme", id)
	e.job(second, id).is("partition", "acme", "state", "waiting")
	e.push(second, "other", id)
	assert.Assert(t, strings.Contains(e.get(jobPath(second, id, "")).obj(409).str("error"), `["acme" "other"]`))
	e.job(second, id, "partition=other").is("partition", "other")

	var got []string
	for _, job := range e.get("/api/v1/jobs?id=" + seg(id)).obj(200).lacks("partial").list("jobs") {
		got = append(got, job.str("queue")+"/"+job.str("partition"))
	}
	assert.Equal(t, len(got), 3)
	for _, want := range []string{first + "/Default", second + "/acme", second + "/other"} {
		assert.Assert(t, strings.Contains(strings.Join(got, "\n")+"\n", want+"\n"), got)
	}
	e.get("/api/v1/jobs").obj(400)
}

func TestJ10_AHistoryHasTheAttemptsWithTheirLogs(t *testing.T) {
	e := shared(t)
	q := e.jobQueue("a")
	held := e.pop(q, "worker=w1").want("a")
	log := func(lines string) string { return `{"leaseId":` + quote(held.lease) + `,"lines":` + lines + `}` }
	e.post(jobPath(q, "a", "/log"), log(`["<b>é\n", "\ud800"]`)).obj(200).is("stored", 2, "cancelled", false)
	e.post(jobPath(q, "a", "/log"), log(`["fits", "`+strings.Repeat("x", 70_000)+`", "cut"]`)).obj(200).is("stored", 1)
	e.post(jobPath(q, "a", "/log"), log(`[1]`)).obj(400)
	accepted(e.ackItems("", ackItem("a", held.pid(), held.lease, "failed", `"error":"busy"`))...)
	e.post(jobPath(q, "a", "/log"), log(`["late"]`)).obj(409)
	held = e.pop(q, "worker=w2").want("a")
	accepted(e.ackItems("", ackItem("a", held.pid(), held.lease, "completed"))...)

	e.job(q, "a").is("state", "completed", "attempts", 2, "worker", "w2").hasKeys("startedAt endedAt").lacks("history")
	history := e.job(q, "a", "history=true").list("history")
	assert.Equal(t, len(history), 2)
	lines := history[0].is("attempt", 1, "outcome", "failed", "worker", "w1", "error", "busy").list("log")
	assert.Equal(t, len(lines), 3)
	lines[0].is("line", "<b>é\n").hasKeys("at")
	history[1].is("attempt", 2, "outcome", "completed", "worker", "w2").hasKeys("startedAt endedAt").lacks("log")
}

func TestJ11_APushIsADuplicateOfADelayedJobUnlessItReplacesIt(t *testing.T) {
	e := shared(t)
	q := e.jobQueue()
	item := func(more string) string { return `{"queue":` + quote(q) + `,"transactionId":"a",` + more + `}` }
	first := e.pushItems(item(`"payload":1,"delayMs":600000`))[0].is("status", "scheduled")
	e.pushItems(item(`"payload":2,"replace":false`))[0].is("status", "duplicate", "message_id", first.str("message_id"))
	e.post("/api/v1/push", `{"items":[`+item(`"payload":2,"replace":"yes"`)+`]}`).obj(400)
	e.pushItems(item(`"payload":3,"replace":true`))[0].is("status", "queued")
	e.pop(q).want("a").msgs[0].is("data", 3)
	e.get("/api/v1/timers/"+seg(q)+"/"+first.str("timerKey")).obj(200).is("found", false)
}

func TestJ13_AFailureIsReportedToAnotherQueue(t *testing.T) {
	e := shared(t)
	q, failures := e.queue(), e.queue()
	e.configure(q, `{"delivery":"parallel","onFailure":`+quote(failures)+`}`).at("options").is("onFailure", failures)
	e.push(q, "Default", "a")
	held := e.pop(q).want("a")
	accepted(e.ackItems("", ackItem("a", held.pid(), held.lease, "dlq", `"error":"no such customer"`))...)
	notices := e.pop(failures, patiently(10000)).msgs
	assert.Equal(t, len(notices), 1)
	notices[0].at("data").is("queue", q, "id", "a", "state", "failed", "error", "no such customer", "attempts", 1)
}
