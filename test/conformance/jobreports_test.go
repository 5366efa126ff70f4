package conformance

import (
	"net/http"
	"testing"
)

func TestS6_TheRoutesOfAJobTakeTheIDThatAPopGave(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.configure(q, `{"delivery":"parallel"}`)
	e.push(q, "Default", "a", "b", "c")
	b := e.pop(q, all(g), "batch=3")
	path := func(id string) string { return "/api/v1/messages/" + b.pidOf(id) + "/" + id }
	e.ack(g, b, "b=dlq", "c=dlq")
	for id, want := range map[string]string{"a": "processing", "b": "dead_letter"} {
		if got := e.get(path(id)).obj(http.StatusOK).str("status"); got != want {
			t.Errorf("%s is %s, want %s", id, got, want)
		}
	}
	e.post(path("b")+"/retry", "").want(http.StatusOK)
	e.del(path("c")).want(http.StatusOK)
	d := e.get(groupPath(g, q) + "/diagnosis").obj(http.StatusOK)
	if letters := len(e.dlq(q)); letters != 0 || d.num("jobs", "ready") != 1 || d.num("jobs", "running") != 1 {
		t.Errorf("%d dead letters are left, and the diagnosis is %v", letters, d)
	}
}

func TestJ14_TheStatisticsOfAJobQueueAreByName(t *testing.T) {
	e := shared(t)
	q := e.jobQueue("plain")
	e.pushItems(`{"queue":` + quote(q) + `,"transactionId":"a","payload":1,"headers":{"queen:job":"mail"}}`)
	e.ack("", e.pop(q, "batch=2"), "plain=completed", "a=dlq")
	e.job(q, "a", "payload=true").is("name", "mail")
	s := e.get("/api/v1/jobs/"+seg(q)+"?statistics=true").obj(http.StatusOK).at("statistics").is("partial", false)
	s.at("all").is("completed", 1, "failed", 1, "failedAttempts", 1).hasKeys("runSeconds points")
	localOnly(t, "the name and the time of the push are in the object, which the statistics do not read")
	s.at("all").hasKeys("waitSeconds")
	s.at("names", 0).is("name", "mail", "completed", 0, "failed", 1)
	s.at("names", 1).is("completed", 1).lacks("name")
}
