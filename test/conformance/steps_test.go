package conformance

import (
	"fmt"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

func TestWF3_AnEntryWithAMistakeChangesNothing(t *testing.T) {
	e := shared(t)
	q := e.jobQueue("a")
	lease := quote(e.pop(q).want("a").lease)
	f := func(status int, route, members, text string) {
		t.Helper()
		refusal := e.post(jobPath(q, "a", route), `{"leaseId":`+lease+`,`+members+`}`).obj(status).str("error")
		assert.Assert(t, strings.Contains(refusal, text), refusal)
	}
	const first = `"sequence":1,"name":"n","kind":`
	f(400, "/steps", first+`"event"`, "kind must be one of")
	f(400, "/steps", first+`"step","value":1,"error":"e"`, "value does not belong")
	f(400, "/steps", first+`"step","error":""`, "is empty")
	f(400, "/steps", first+`"step","delayMs":1`, "delayMs does not belong")
	f(400, "/steps", first+`"sleep"`, "delayMs is required")
	f(400, "/steps", first+`"sleep","delayMs":-1`, "delayMs must be between")
	f(400, "/steps", first+`"wait"`, "event is required")
	f(400, "/steps", first+`"received","number":1`, "only 0 events")
	f(400, "/steps", first+`"children","items":[]`, "between 1 and 10000")
	f(400, "/steps", first+`"children","items":[{"payload":1}]`, "items[0].queue is required")
	f(400, "/steps", `"sequence":2,"name":"n","kind":"step"`, "the next of the journal is 1")
	f(400, "/steps", `"sequence":1,"name":"","kind":"step"`, "name is required")
	f(413, "/steps", first+`"step","value":"`+strings.Repeat("x", 256<<10)+`"`, "at most 262144")
	f(400, "/suspend", `"events":-1`, "must be counts")
	f(400, "/suspend", `"until":"soon"`, "until")
	f(413, "/restart", `"payload":"`+strings.Repeat("x", 1<<20)+`"`, "a job that is suspended")
	e.get(jobPath(q, "a", "/journal")).obj(200).is("length", 0, "written", 0, "generation", 0)
	e.get(jobPath(q, "a", "/journal") + "?earlier=x").obj(400)
	e.job(q, "a").is("state", "running")
}

func TestWF7_AJobWaitsForAnEventAndForAChild(t *testing.T) {
	e := shared(t)
	q, kids := e.jobQueue("a"), e.queue()
	held := e.pop(q).want("a")
	send := func(route, members string) node {
		return e.post(jobPath(q, "a", route), `{"leaseId":`+quote(held.lease)+`,`+members+`}`).obj(200)
	}
	send("/steps", `"sequence":1,"kind":"step","name":"<pay>","value":null`).is("cancelled", false)
	send("/steps", `"sequence":2,"kind":"wait","name":"ok","event":"ok","delayMs":600000`)
	send("/suspend", `"events":0`).is("state", "suspended")
	e.job(q, "a").is("state", "suspended").hasKeys("nextAttemptAt").lacks("timerKey")
	e.post(jobPath(q, "a", "/events"), `{"name":"ok","value":"ann","id":"e1"}`).obj(200).is("number", 1)

	held = e.pop(q, "wait=true", "timeout=20000").want("a")
	send("/steps", `"sequence":3,"kind":"received","name":"ok","number":1`)
	send("/steps", `"sequence":4,"kind":"children","name":"pack","items":[{"queue":`+quote(kids)+`,"payload":1}]`)
	send("/suspend", `"childrenEnded":1`)
	children := e.get(jobPath(q, "a", "/children")).obj(200).list("jobs")
	child := children[0].is("queue", kids, "state", "waiting").str("id")
	taken := e.pop(kids).want(child)
	accepted(e.ackItems("", ackItem(child, taken.pid(), taken.lease, "completed", `"result":"label"`))...)

	held = e.pop(q, "wait=true", "timeout=20000").want("a")
	journal := e.get(jobPath(q, "a", "/journal") + "?leaseId=" + held.lease).obj(200)
	entries := journal.is("length", 6, "written", 4, "events", 1, "childrenEnded", 1).list("entries")
	var kinds []string
	for _, x := range entries {
		kinds = append(kinds, x.str("kind"))
	}
	assert.Equal(t, fmt.Sprint(kinds), "[step wait event received children child]")
	entries[0].is("name", "<pay>").hasKeys("value at")
	entries[1].is("event", "ok").hasKeys("until")
	entries[2].is("value", "ann", "id", "e1", "number", 1)
	entries[5].is("queue", kids, "id", child, "state", "completed", "value", "label")
}

func TestWF8_ARestartEmptiesTheJournal(t *testing.T) {
	e := shared(t)
	q := e.jobQueue("a")
	lease := `{"leaseId":` + quote(e.pop(q).want("a").lease)
	e.post(jobPath(q, "a", "/steps"), lease+`,"sequence":1,"kind":"step","name":"n","value":1}`).obj(200)
	e.post(jobPath(q, "a", "/restart"), lease+`,"payload":{"round":2}}`).obj(200).is("state", "suspended")
	e.pop(q, "wait=true", "timeout=20000").want("a").msgs[0].at("data").is("round", 2)
	e.get(jobPath(q, "a", "/journal")).obj(200).is("length", 0, "generation", 1)
}

func TestWF5_ASuspendedJobMovesToAnotherQueueWithItsJournal(t *testing.T) {
	e := shared(t)
	from, to := e.jobQueue("a"), e.jobQueue("other")
	lease := `{"leaseId":` + quote(e.pop(from).want("a").lease)
	e.post(jobPath(from, "a", "/steps"), lease+`,"sequence":1,"kind":"step","name":"n","value":7}`).obj(200)
	e.post(jobPath(from, "a", "/suspend"), lease+`,"events":0}`).obj(200)
	run := e.post("/internal/export/runs", `{"queue":`+quote(from)+`}`).obj(200).list("runs")[0].text()
	for _, stored := range []int{1, 0} {
		e.post("/internal/import/runs", `{"queue":`+quote(to)+`,"runs":[{"run":`+run+`}]}`).obj(200).
			is("stored", stored)
	}
	e.job(to, "a").is("state", "suspended")
	e.get(jobPath(to, "a", "/journal")).obj(200).list("entries")[0].is("name", "n", "value", 7)
}
