package conformance

import (
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

func jobPath(q, id, rest string) string { return "/api/v1/jobs/" + seg(q) + "/" + seg(id) + rest }

func (e *env) job(q, id string, params ...string) node {
	e.Helper()
	return e.get(jobPath(q, id, query(params))).obj(200)
}

// jobQueue returns a parallel queue with some jobs.
func (e *env) jobQueue(ids ...string) string {
	e.Helper()
	q := e.queue()
	e.configure(q, `{"delivery":"parallel"}`)
	e.push(q, "Default", ids...)
	return q
}

func progressBody(lease, progress string) string {
	return `{"leaseId":` + quote(lease) + `,"progress":` + progress + `}`
}

func TestJ1_AJobIsFoundInEachStateByItsID(t *testing.T) {
	e := shared(t)
	q := e.jobQueue("a/b c")
	e.pushItems(`{"queue":` + quote(q) + `,"transactionId":"later","payload":12345678901234567890,"delayMs":600000}`)
	later := e.job(q, "later", "payload=true").is("state", "scheduled").hasKeys("nextAttemptAt timerKey")
	assert.Equal(t, later.at("payload").text(), "12345678901234567890")
	e.job(q, "a/b c").is("id", "a/b c", "state", "waiting").lacks("payload")
	held := e.pop(q, "worker=w1").want("a/b c")
	e.job(q, "a/b c").is("state", "running", "attempts", 1, "worker", "w1")
	failure := ackItem("a/b c", held.pid(), held.lease, "failed", `"error":"busy"`, `"delayMs":600000`)
	accepted(e.ackItems("", failure)...)
	e.job(q, "a/b c").is("state", "retrying", "retryCount", 1, "error", "busy")
	e.get("/api/v1/messages/"+held.pid()+"/"+seg("a/b c")).obj(200).is("retryCount", 1, "lastError", "busy")
	e.get(jobPath(q, "ghost", "")).obj(404).is("code", "not_found")

	e.pop(q, all("other"))
	assert.Assert(t, strings.Contains(e.get(jobPath(q, "later", "")).obj(400).str("error"), "group must name one"))
	e.job(q, "a/b c", "group=other").is("state", "running", "group", "other")
}

func TestJ2_AReplayedJobKeepsItsFirstID(t *testing.T) {
	e := shared(t, "J7")
	q := e.jobQueue("a")
	first := e.pop(q).want("a")
	accepted(e.ackItems("", ackItem("a", first.pid(), first.lease, "dlq"))...)
	e.job(q, "a").is("state", "failed").hasKeys("deadLetterId")
	retried := e.post(jobPath(q, "a", "/retry"), "").obj(200).is("id", "a", "state", "waiting")
	replay := retried.str("message", "transactionId")
	second := e.pop(q).want(replay)
	second.msgs[0].is("originalTransactionId", "a")
	accepted(e.ackItems("", ackItem(replay, second.pid(), second.lease, "dlq"))...)
	e.job(q, replay).is("id", "a", "state", "failed")
	e.get("/api/v1/messages/"+first.pid()+"/a").obj(200).is("status", "dead_letter")

	third := e.post(jobPath(q, replay, "/retry"), "").obj(200).str("message", "transactionId")
	e.pop(q).want(third).msgs[0].is("originalTransactionId", "a")
}

func TestJ3_ALongPollEndsWithItsJobs(t *testing.T) {
	e := shared(t, "J4")
	q := e.jobQueue("a", "b")
	begun := time.Now()
	e.job(q, "a", patiently(200)).is("state", "waiting")
	e.atLeast(begun, 200*time.Millisecond, "the wait")
	one := e.start("GET", jobPath(q, "a", "?"+patiently(30000)), "")
	both := e.start("POST", "/api/v1/jobs/"+seg(q)+"?"+patiently(30000), `{"ids":["a",{"id":"b"},"ghost"]}`)
	held := e.pop(q).want("a", "b")
	one.stillParked()
	accepted(e.ackItems("", ackItem("a", held.pidOf("a"), held.lease, "completed", `"result":{"rows":3}`))...)
	assert.Equal(t, one.wait(10*time.Second).obj(200).at("result").text(), `{"rows":3}`)
	both.stillParked()
	accepted(e.ackItems("", ackItem("b", held.pidOf("b"), held.lease, "dlq"))...)
	jobs := both.wait(10 * time.Second).obj(200).list("jobs")
	jobs[0].is("state", "completed")
	jobs[1].is("state", "failed")
	jobs[2].is("id", "ghost").lacks("state")
}

func TestJ4_ProgressAndResultsAreFencedAndBounded(t *testing.T) {
	e := shared(t)
	q := e.jobQueue("a")
	held := e.pop(q).want("a")
	progress := jobPath(q, "a", "/progress")
	e.post(progress, progressBody(held.lease, `{"percent":40}`)).obj(200).is("cancelled", false)
	e.post(progress, progressBody("00000000-0000-7000-8000-000000000001", "1")).want(409)
	e.post(progress, progressBody(held.lease, quote(strings.Repeat("x", 4096)))).want(400)
	e.post(progress, `{"progress":1}`).want(400)
	tooLarge := quote(strings.Repeat("x", 256<<10))
	for cause, item := range map[string]string{
		"at most 262144": ackItem("a", held.pid(), held.lease, "completed", `"result":`+tooLarge),
		"completed":      ackItem("a", held.pid(), held.lease, "failed", `"result":1`),
		"leaseId":        ackItem("a", held.pid(), "", "completed", `"result":1`),
	} {
		assert.Assert(t, strings.Contains(e.post("/api/v1/ack", item).obj(400).str("error"), cause), cause)
	}
	assert.Equal(t, e.job(q, "a").is("state", "running").num("progress", "percent"), int64(40))
	ack := strings.TrimSuffix(txAck("", "a", held.pid(), held.lease, "completed"), "}") + `,"result":"ok"}`
	e.transact(ack, txPush(item(q, "Default", "next", "1"))).is("success", true)
	e.job(q, "a").is("state", "completed", "result", "ok")
}

func TestJ6_ACancelReachesTheWorkerAndNoOtherJob(t *testing.T) {
	e := shared(t)
	q := e.jobQueue("running", "waiting", "other")
	held := e.pop(q, "batch=1").want("running")
	e.post(jobPath(q, "waiting", "/cancel"), "").obj(200).is("state", "cancelled")
	e.post(jobPath(q, "running", "/cancel"), "{}").obj(200).is("state", "running", "cancelRequested", true)
	e.post(jobPath(q, "other", "/cancel"), `{"consumerGroup":"g"}`).want(400)
	e.post(jobPath(q, "ghost", "/cancel"), "").want(404)
	e.extend(held.lease, 60).list("cancelled")[0].is("transactionId", "running", "partitionId", held.pid())
	e.post(jobPath(q, "running", "/progress"), progressBody(held.lease, "1")).obj(200).is("cancelled", true)
	accepted(e.ackItems("", ackItem("running", held.pid(), held.lease, "failed"))...)
	e.job(q, "running").is("state", "cancelled")
	e.post(jobPath(q, "running", "/retry"), "").want(409)
	e.pop(q).want("other")
	e.pop(q, all("late")).want("other")
	entries := e.get("/api/v1/audit?action=job.cancel&queue=" + arg(q)).obj(200).list("entries")
	assert.Equal(t, len(entries), 2)
	assert.Equal(t, entries[0].str("details", "id"), "running")
	misspelled := e.post(jobPath(q, "other", "/cancel"), `{"group":"ltae"}`)
	assert.Assert(t, strings.Contains(misspelled.header.Get("X-Queen-Warning"), "no consumer group of that name"))
}

func TestJ7_AnApplicationCanDeclineTheAuditOfACancelButNotOfARetry(t *testing.T) {
	e := shared(t).with("X-Queen-Audit", "false")
	q := e.jobQueue("failed", "waiting")
	held := e.pop(q, "batch=1").want("failed")
	accepted(e.ackItems("", ackItem("failed", held.pid(), held.lease, "dlq"))...)
	e.post(jobPath(q, "waiting", "/cancel"), "").want(200)
	e.post(jobPath(q, "failed", "/retry"), "").want(200)
	for action, want := range map[string]int{"job.cancel": 0, "job.retry": 1} {
		entries := e.get("/api/v1/audit?action=" + action + "&queue=" + arg(q)).obj(200).list("entries")
		assert.Equal(t, len(entries), want, action)
	}
}

func TestJ7_DeletingAJobRemovesOnlyItsDeadLetter(t *testing.T) {
	e := shared(t).with("X-Queen-Audit", "false")
	q := e.jobQueue("failed", "waiting")
	held := e.pop(q, "batch=1").want("failed")
	accepted(e.ackItems("", ackItem("failed", held.pid(), held.lease, "dlq"))...)
	letter := e.job(q, "failed").str("deadLetterId")
	e.del(jobPath(q, "waiting", "")).want(409)
	e.del(jobPath(q, "ghost", "")).want(404)
	e.del(jobPath(q, "failed", "")).obj(200).is("dlqId", letter)
	e.del(jobPath(q, "failed", "")).want(409)
	e.job(q, "failed").is("state", "failed")
	e.post(jobPath(q, "failed", "/retry"), "").want(409)
	entries := e.get("/api/v1/audit?action=dlq.delete&queue=" + arg(q)).obj(200).list("entries")
	assert.Equal(t, len(entries), 1)
	assert.Equal(t, entries[0].str("details", "id"), "failed")
	assert.Equal(t, entries[0].str("details", "dlqId"), letter)
}

func TestJ9_JobsAreListedInPagesAndCounted(t *testing.T) {
	e := shared(t)
	q := e.jobQueue("a", "b", "c", "d")
	e.pop(q, "batch=1").want("a")
	list := "/api/v1/jobs/" + seg(q)
	page := e.get(list + "?state=waiting&limit=2&counts=true").obj(200)
	page.at("counts").is("waiting", 3, "running", 1, "failed", 0)
	page.list("jobs")[1].is("id", "c")
	rest := e.get(list+"?state=waiting&after="+arg(page.str("next"))).obj(200).is("next", nil)
	assert.Equal(t, len(rest.list("jobs")), 1)
	for _, bad := range []string{"", "?state=pending", "?state=waiting&after=x", "?state=waiting&grup=g"} {
		e.get(list + bad).want(400)
	}
	e.get("/api/v1/jobs/" + seg(e.queue()) + "?state=waiting").want(404)
}

func TestJ5_OutcomesAreImportedOnceAndReplaceNoEndOfTheBroker(t *testing.T) {
	e := shared(t)
	acked, from, to := e.jobQueue("a"), e.jobQueue("a"), e.jobQueue("a")
	e.finish("", e.pop(acked).want("a"))
	held := e.pop(from).want("a")
	accepted(e.ackItems("", ackItem("a", held.pid(), held.lease, "completed", `"result":7`))...)
	outcomes := e.post("/internal/export/jobs", `{"queue":`+quote(from)+`}`).obj(200).at("outcomes").text()
	importInto := func(queue string, stored int) {
		body := `{"queue":` + quote(queue) + `,"outcomes":` + outcomes + `}`
		e.post("/internal/import/jobs", body).obj(200).is("stored", stored)
	}
	importInto(acked, 0)
	e.job(acked, "a").is("state", "completed").lacks("result")

	importInto(to, 0) // its job is waiting
	cursor := `{"partition":` + quote(e.job(to, "a").str("partition")) + `,"from":0,"next":1}`
	e.post("/internal/import", `{"queue":`+quote(to)+`,"groups":[{"cursors":[`+cursor+`]}]}`).obj(200)
	e.job(to, "a").is("state", "done")
	importInto(to, 1)
	importInto(to, 0)
	e.job(to, "a").is("state", "completed", "result", 7)
}
