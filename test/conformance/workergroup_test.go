package conformance

import (
	"net/http"
	"testing"

	"gotest.tools/v3/assert"
)

const (
	unnamedGroup = "__QUEUE_MODE__"
	asWorker     = "asWorker=true"
)

// forWorkers sends a request below the path of a group, as the clients do for a queue whose workers name none.
func (e *env) forWorkers(method, q, path, body string) reply {
	e.Helper()
	return e.do(method, groupPath(unnamedGroup, q)+path+"?"+asWorker, body)
}

func TestJ12_AsWorkerMeansTheGroupOfTheWorkers(t *testing.T) {
	e := shared(t)
	q := e.jobQueue("a")
	e.pop(q, asWorker, all("w"))
	named := groupPath("w", q)
	e.forWorkers("PUT", q, "/flow", `{"concurrency":3}`).obj(http.StatusOK).lacks("warnings")
	e.get(named+"/flow").obj(http.StatusOK).is("concurrency", 3)
	e.forWorkers("GET", q, "/flow", "").obj(http.StatusOK).is("concurrency", 3)
	e.forWorkers("PUT", q, "/flow/keys/k", `{"weight":2}`).want(http.StatusOK)
	e.forWorkers("POST", q, "/flow/keys/k/pause", "").want(http.StatusOK)
	e.get(named+"/flow/keys/k").obj(http.StatusOK).is("heldBy", "key_paused").at("override").is("weight", 2)
	e.forWorkers("POST", q, "/flow/keys/k/resume", "").obj(http.StatusOK).is("heldBy", nil)
	e.forWorkers("POST", q, "/pause", "").obj(http.StatusOK).is("consumerGroup", "w")
	e.forWorkers("POST", q, "/resume", "").obj(http.StatusOK).is("consumerGroup", "w")
	entries := e.get("/api/v1/audit?action=flow.set&queue=" + q).obj(http.StatusOK).list("entries")
	entries[0].is("consumerGroup", "w")

	literal := groupPath(unnamedGroup, q)
	e.get(literal + "/flow").obj(http.StatusOK).lacks("concurrency")
	e.post(literal+"/pause", "").want(http.StatusNotFound)
	e.post(literal+"/pause?asWorker=maybe", "").want(http.StatusBadRequest)
	e.post(groupPath("typo", q)+"/pause?"+asWorker, "").want(http.StatusNotFound)
	e.post(groupPath("typo", q)+"/resume?"+asWorker, "").want(http.StatusNotFound)

	e.pop(q, all("audit"))
	e.forWorkers("PUT", q, "/flow", `{}`).want(http.StatusConflict)
	e.forWorkers("POST", q, "/pause", "").want(http.StatusConflict)
}

func TestJ12_AsWorkerCreatesAMissingQueue(t *testing.T) {
	e := shared(t)
	for path, method := range map[string]string{"/flow": "PUT", "/pause": "POST"} {
		jobs, plain := e.queue(), e.queue()
		e.forWorkers("POST", jobs, "/resume", "").want(http.StatusOK)
		target := groupPath(unnamedGroup, jobs) + path
		e.do(method, target+"?asWorker=true&preset=job", `{}`).want(http.StatusBadRequest)
		e.do(method, target, `{}`).want(http.StatusNotFound)
		e.do(method, target+"?asWorker=true&preset=jobs", `{}`).obj(http.StatusOK).lacks("warnings")
		e.detail(jobs).at("options").is("delivery", "parallel")
		e.forWorkers(method, plain, path, `{}`).want(http.StatusOK)
		e.detail(plain).at("options").lacks("delivery")
	}
}

func TestJ12_APauseAsWorkerShortensNoOther(t *testing.T) {
	e := shared(t)
	q := e.jobQueue("a")
	long := e.forWorkers("POST", q, "/pause", `{"seconds":600}`).obj(http.StatusOK).when("until")
	assert.Assert(t, e.forWorkers("POST", q, "/pause", `{"seconds":1}`).obj(http.StatusOK).when("until").Equal(long))
	literal := groupPath(unnamedGroup, q) + "/pause"
	assert.Assert(t, e.post(literal, `{"seconds":60}`).obj(http.StatusOK).when("until").Before(long))
	e.post(literal, "").want(http.StatusOK)
	e.forWorkers("POST", q, "/pause", `{"seconds":1}`).obj(http.StatusOK).is("until", nil)

	e.popNone(q, asWorker, all("w"))
	e.forWorkers("POST", q, "/resume", "").obj(http.StatusOK).is("consumerGroup", "w")
	e.pop(q, asWorker, all("w")).want("a")
}

func TestJ12_TheFirstNamedGroupInheritsTheLimits(t *testing.T) {
	e := shared(t)
	for name, before := range map[string]func(q string){
		"as the first worker": func(string) {},
		"by a take-over":      func(q string) { e.popNone(q, asWorker) },
		"with its own policy": func(q string) {
			e.popNone(q, asWorker)
			e.do("PUT", groupPath("w", q)+"/flow", `{"concurrency":1}`).want(http.StatusOK)
		},
		"by a pause": func(q string) {
			e.post(groupPath("w", q)+"/pause?"+asWorker, "").want(http.StatusOK)
			e.forWorkers("POST", q, "/resume", "").want(http.StatusOK)
		},
		"by apply": func(q string) {
			body := `{"queue":` + quote(q) + `,"groups":[{"name":"w","mode":"all"}],"forWorkers":true}`
			e.post("/internal/import", body).want(http.StatusOK)
		},
	} {
		t.Log(name)
		q := e.queue()
		e.configure(q, `{"delivery":"parallel"}`)
		e.forWorkers("PUT", q, "/flow", `{"concurrency":1}`).want(http.StatusOK)
		e.forWorkers("PUT", q, "/flow/keys/held", `{"weight":2}`).want(http.StatusOK)
		e.forWorkers("POST", q, "/flow/keys/held/pause", "").want(http.StatusOK)
		before(q)
		e.push(q, "held", "a")
		e.push(q, "Default", "b", "c")
		e.pop(q, asWorker, all("w"), "batch=9").want("b")
		e.forWorkers("GET", q, "/flow", "").obj(http.StatusOK).is("concurrency", 1, "leased", 1)
		key := e.get(groupPath("w", q) + "/flow/keys/held").obj(http.StatusOK)
		key.is("heldBy", "key_paused").at("override").is("weight", 2)
		e.get(groupPath(unnamedGroup, q) + "/flow").obj(http.StatusOK).lacks("concurrency")
	}
}
