package conformance

import (
	"net/http"
	"strings"
	"testing"
)

func groupPath(g, q string) string { return "/api/v1/consumer-groups/" + seg(g) + "/queues/" + seg(q) }

func TestS7_AFailingMessageShowsInThePartitionsAndTheDiagnosis(t *testing.T) {
	localOnly(t, "an offloaded head is left out (OS27)")
	e := shared(t)
	q := e.queue()
	e.push(q, "p", "a", "b")
	for range 2 {
		b := e.pop(q, all("g"), "worker=w1")
		accepted(e.ackItems("g", ackItem("a", b.pid(), b.msgs[0].str("leaseId"), "failed", `"error":"card declined"`))...)
	}
	e.pop(q, all("g"), "worker=w2")
	e.push(q, "other", "c")

	page := e.get(groupPath("g", q) + "/partitions?limit=1").obj(http.StatusOK)
	row := page.at("partitions", 0).is("partition", "p", "lag", 2, "state", "leased", "retryCount", 2, "deliveryAttempt", 3,
		"lastError", "card declined", "worker", "w2", "address", "127.0.0.1", "subject", nil)
	row.at("head").is("offset", 0, "transactionId", "a")
	page = e.get(groupPath("g", q)+"/partitions?limit=1&after="+page.str("nextAfter")).obj(http.StatusOK).is("nextAfter", nil)
	page.at("partitions", 0).is("partition", "other", "state", "ready", "until", nil, "worker", nil, "lastError", nil)

	diagnosis := e.get(groupPath("g", q)+"/diagnosis").obj(http.StatusOK).is("healthy", false, "lag", 3)
	diagnosis.at("findings", 0).is("cause", "message_failing", "severity", "problem", "partition", "p", "offset", 0,
		"transactionId", "a", "error", "card declined", "count", 2, "worker", "w1")
}

func TestS7_LeasesAndWorkersSayWhoHoldsWhat(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "p", "a", "b")
	lease := e.pop(q, all("g"), "worker=w1").msgs[0].str("leaseId")
	e.popNone(q, all("g"))

	e.get("/api/v1/leases?queue="+arg(q)).obj(http.StatusOK).is("nextAfter", nil).at("leases", 0).is(
		"leaseId", lease, "consumerGroup", "g", "partition", "p", "worker", "w1", "address", "127.0.0.1", "offset", 0, "messages", 2)
	workers := e.get("/api/v1/workers?consumerGroup=g&queue=" + arg(q)).obj(http.StatusOK)
	workers.at("workers", 0).is("worker", nil, "address", "127.0.0.1", "leases", 0, "oldestLeaseSince", nil)
	workers.at("workers", 1).is("worker", "w1", "leases", 1, "waiting", 0, "expiredLeases", 0)
}

func TestS7_InspectionRefusesWhatItDoesNotKnowByName(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.popNone(q, all("g"))
	partitions := groupPath("g", q) + "/partitions"
	for _, row := range []struct {
		path   string
		status int
		want   string
	}{
		{groupPath("g", "no-such-queue") + "/diagnosis", 404, "no-such-queue"},
		{groupPath("no-such-group", q) + "/partitions", 404, "no-such-group"},
		{"/api/v1/leases?queue=no-such-queue", 404, "no-such-queue"},
		{"/api/v1/workers?consumerGroup=no-such-group", 404, "no-such-group"},
		{"/api/v1/workers?group=g", 400, "group"},
		{"/api/v1/leases?after=x", 400, "after"},
		{partitions + "?state=stuck", 400, "state"},
		{partitions + "?sort=size", 400, "sort"},
		{partitions + "?limit=0", 400, "limit"},
		{popPath(q, "worker="+strings.Repeat("w", 129)), 400, "worker"},
		{popPath(q, "worker=a%1Bb"), 400, "worker"},
	} {
		if text := e.get(row.path).obj(row.status).str("error"); !strings.Contains(text, row.want) {
			t.Errorf("%s: %q does not name %s", row.path, text, row.want)
		}
	}
}
