package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
)

// onlyY is a filter for the messages whose ids begin with y.
const onlyY = "data.v prefix 'y'"

// filterEnv is a queue and a group that is about to get the filter onlyY.
type filterEnv struct {
	*env
	q, g string
}

// withFilter creates the queue with these options, and pushes the messages to its partition p.
func withFilter(e *env, options string, ids ...string) filterEnv {
	f := filterEnv{e, e.queue(), e.name("g")}
	e.configure(f.q, options)
	if len(ids) > 0 {
		e.push(f.q, "p", ids...)
	}
	return f
}

func (e filterEnv) path(params ...string) string {
	return popPath(e.q, append(params, all(e.g), where(onlyY))...)
}

func (e filterEnv) take(params ...string) batch {
	e.Helper()
	b := e.get(e.path(params...)).asBatch()
	b.is("filtered", true)
	return b
}

// none expects a filtered pop to be empty for the reason.
func (e filterEnv) none(reason string, params ...string) node {
	e.Helper()
	r := e.get(e.path(params...))
	n := r.obj(http.StatusOK).is("filtered", true)
	if got := r.header.Get("X-Queen-Empty"); got != reason || len(n.list("messages")) > 0 {
		e.Errorf("%s: %s with the reason %q, want none and %q", r.what, r.body, got, reason)
	}
	return n
}

func (e filterEnv) lags(want int64) {
	e.Helper()
	if got := e.pending(e.q, e.g); got != want {
		e.Errorf("the lag is %d, want %d", got, want)
	}
}

// setFilter replaces a filter by one that is given as JSON.
func (e *env) setFilter(g, q, filter string) reply {
	e.Helper()
	return e.post("/api/v1/consumer-groups/"+seg(g)+"/subscription", `{"queue":`+quote(q)+`,"where":`+filter+`}`)
}

func TestG1_APopWithAFilterNeedsAGroupAndAQueue(t *testing.T) {
	e := withFilter(shared(t), `{"namespace":"filtered"}`, "n1", "y1")
	plain, unknown := e.name("g"), e.queue()
	e.pop(e.q, all(plain), "where=%20").want("n1", "y1").lacks("filtered")
	for path, code := range map[string]string{
		popPath(e.q, where(onlyY)):                               "bad_request",
		popPath(e.q, group("__QUEUE_MODE__"), where(onlyY)):      "bad_request",
		discPath("namespace=filtered", group(e.g), where(onlyY)): "bad_request",
		e.path("conflation=true"):                                "bad_request",
		e.path(where("data exists")):                             "bad_request",
		popPath(e.q, group(plain), where(onlyY)):                 "where_mismatch",
		popPath(unknown, group(e.g), where(onlyY)):               "queue_not_found",
	} {
		e.get(path).obj(http.StatusBadRequest).is("success", false, "code", code)
	}
	e.get("/api/v1/resources/queues/" + unknown).want(http.StatusNotFound)
	e.get("/api/v1/consumer-groups/" + e.g).obj(http.StatusOK).onlyKeys("")
	e.pin(e.q, "p", all(e.g), where(onlyY)).want("y1").is("filtered", true)
}

func TestG2_LaterPopsAreFilteredWithoutTheParameter(t *testing.T) {
	s := shared(t)
	namespace := s.name("ns")
	e := withFilter(s, `{"namespace":"`+namespace+`"}`, "n1", "y1", "n2", "y2", "n3", "y3")
	e.take("batch=1", "autoAck=true").want("y1")
	e.get(popPath(e.q, group(e.g), where("data exists"))).obj(http.StatusBadRequest).is("code", "where_mismatch")
	e.pop(e.q, group(e.g), "batch=1", "autoAck=true").want("y2").lacks("filtered")
	e.get(discPath("namespace="+namespace, group(e.g))).asBatch().want("y3")
}

func TestG3_AnEmptyFilteredPopIs200(t *testing.T) {
	_, s := own(t)
	e := withFilter(s, `{}`, "n1")
	e.none("empty").lacks("paused")
	e.none("timeout", patiently(100))
	e.popNone(e.q, group(e.g))
	e.post(groupPath(e.g, e.q)+"/pause", "").want(http.StatusOK)
	e.push(e.q, "p", "y1")
	e.none("timeout", patiently(100))
	e.post("/api/v1/system/maintenance/pop", `{"enabled":true}`).want(http.StatusOK)
	e.none("paused").is("paused", true)
}

func TestG4_TheSubscriptionRouteReplacesAFilter(t *testing.T) {
	e := withFilter(shared(t), `{}`, "y1")
	plain := e.name("g")
	e.pop(e.q, all(plain))
	e.take("autoAck=true")
	for _, at := range [][2]string{{plain, e.q}, {"nobody", e.q}, {e.g, e.queue()}} {
		e.setFilter(at[0], at[1], quote(onlyY)).obj(http.StatusNotFound).is("success", false)
	}
	for _, none := range []string{`""`, `[]`, `null`, `"data ="`, `5`} {
		e.setFilter(e.g, e.q, none).want(http.StatusBadRequest)
	}
	e.setFilter(e.g, e.q, quote(onlyY)+`,"subscriptionTimestamp":"2020-01-01"`).want(http.StatusBadRequest)
	e.groupRow(e.g).is("where", onlyY)
	e.get(groupPath(e.g, e.q)+"/filter").obj(http.StatusOK).is("where", onlyY)

	e.setFilter(e.g, e.q, `[["data.v","prefix","n"]]`).obj(http.StatusOK).
		is("success", true, "consumerGroup", e.g, "queueName", e.q, "where", "set")
	e.push(e.q, "p", "y2", "n1")
	e.get(e.path()).obj(http.StatusBadRequest).is("code", "where_mismatch")
	e.pop(e.q, group(e.g)).want("n1")
}

func TestG5_StartsRetriesAndDeadLettersAreAsUsual(t *testing.T) {
	e := withFilter(shared(t), `{"retryLimit":1}`, "y0")
	e.get(popPath(e.q, group(e.g), where(onlyY))).obj(http.StatusOK).is("partitionsClaimed", 0)
	e.push(e.q, "p", "n1", "y1", "n2", "y2")
	accepted(e.ack(e.g, e.take().want("y1", "y2").attempt(1), "y1=failed")...)
	e.ack(e.g, e.take().want("y1", "y2").attempt(2), "y1=failed")[0].is("dlq", true)
	e.take().want("y2")
	if dead := e.dlq(e.q); len(dead) != 1 {
		t.Errorf("%d dead letters", len(dead))
	} else {
		dead[0].is("transactionId", "y1", "consumerGroup", e.g, "queue", e.q)
	}
}

func TestG6_ABatchCountsOnlyMatches(t *testing.T) {
	e := withFilter(shared(t), `{}`, "n1", "y1", "n2", "n3", "y2", "y3")
	b := e.take("batch=2").want("y1", "y2")
	b.msgs[0].is("offset", 1)
	b.msgs[1].is("offset", 4)
	e.ack(e.g, b, "y2=completed")[0].is("success", true, "leaseReleased", true)
	e.take("autoAck=true").want("y3")

	var alternating []string
	for _, id := range series(1, 600) {
		alternating = append(alternating, "y"+id, "n"+id)
	}
	e.push(e.q, "p", alternating...)
	first := e.take("batch=1000")
	e.finish(e.g, first)
	if n, rest := len(first.msgs), len(e.take("batch=1000").msgs); n > 513 || n+rest != 600 {
		t.Errorf("batches of %d and %d messages", n, rest)
	}
}

func TestG7_OtherMessagesArePassedAtTheClaim(t *testing.T) {
	e := withFilter(shared(t), `{}`, "n1", "y1", "n2", "y2", "n3")
	b := e.take().want("y1", "y2")
	e.lags(2)
	refused(unresolvable, e.ack(e.g, b, "n2=dlq")...)
	e.finish(e.g, b)
	e.lags(0)
	if len(e.dlq(e.q)) > 0 {
		t.Error("a message that does not match is a dead letter")
	}
	line := fmt.Sprintf("queen_group_filtered_total{group=%q,queue=%q} 3\n", e.g, e.q)
	if !clustered && !strings.Contains(string(e.get("/metrics/prometheus").body), line) { // only a leader counts
		t.Errorf("the metrics lack %s", line)
	}
}

func TestG8_APopGoesOnPastALongRunWithoutAMatch(t *testing.T) {
	e := withFilter(shared(t), `{}`)
	items := append(slices.Repeat([]string{item(e.q, "p", "", "0")}, 10_001), item(e.q, "p", "y1", payloadOf("y1")))
	e.pushItems(items...)
	e.take(patiently(30_000)).want("y1")
	e.lags(1)
}

func TestG9_ALongPollWaitsForAMatch(t *testing.T) {
	e := withFilter(shared(t), `{}`)
	e.none("empty")
	poll := e.start("GET", e.path(patiently(30_000)), "")
	e.push(e.q, "p", "n1")
	e.eventually("the poll passes n1", func() bool { return e.pending(e.q, e.g) == 0 })
	poll.stillParked()
	e.push(e.q, "p", "n2", "y1")
	poll.wakes().want("y1")
}

func TestG10_ANewFilterAppliesToWhatHasNotBeenExamined(t *testing.T) {
	e := withFilter(shared(t), `{}`, "n1", "y1")
	e.take("autoAck=true").want("y1")
	e.push(e.q, "p", "n2", "y2")
	e.lags(2)
	e.post(groupPath(e.g, e.q)+"/partitions/p/skip", `{"dryRun":true}`).obj(http.StatusOK).is("transactionId", "n2")
	e.setFilter(e.g, e.q, quote("data.v prefix 'n'")).want(http.StatusOK)
	e.pop(e.q, group(e.g), "autoAck=true").want("n2")
	e.seek(e.g, e.q, `{"toBeginning":true}`).want(http.StatusOK)
	e.pop(e.q, group(e.g)).want("n1", "n2")
}

func TestG11_ARedeliveryAppliesTheFilterAgain(t *testing.T) {
	e := withFilter(shared(t), `{}`, "y1", "n1", "y2")
	b := e.take().want("y1", "y2")
	const next = "data.v != 'y1'"
	e.setFilter(e.g, e.q, quote(next)).want(http.StatusOK)
	e.del("/api/v1/lease/" + b.lease).want(http.StatusOK)
	e.pop(e.q, group(e.g)).want("y2")

	e.groupRow(e.g).is("where", next)
	e.get("/api/v1/consumer-groups/"+e.g).obj(http.StatusOK).at(e.q).is("where", next)
	e.get("/api/v1/backlog?queue="+e.q).obj(http.StatusOK).at("queues", 0, "groups", 0).is("where", next)
}

func TestG12_PassedMessagesTakeNoTokens(t *testing.T) {
	e := withFilter(shared(t), `{}`, "n1", "n2", "n3", "y1", "n4", "y2", "y3")
	e.do("PUT", groupPath(e.g, e.q)+"/flow", `{"rate":`+hourly+`}`).want(http.StatusOK)
	e.finish(e.g, e.take().want("y1", "y2"))
	e.none("limited")
}

func TestG12_AnUrgentMessageCountsUntilItIsExamined(t *testing.T) {
	e := withFilter(shared(t), `{"priorities":true}`)
	urgent := func(id string) string {
		return strings.TrimSuffix(item(e.q, "urgent", id, payloadOf(id)), "}") + `,"priority":9}`
	}
	e.push(e.q, "p", "y1")
	e.push(e.q, "urgent", "y2")
	e.pushItems(urgent("n1"))
	e.finish(e.g, e.take().want("y2"))
	e.push(e.q, "urgent", "y3")
	e.take().want("y1")
}

func TestG13_AFilterLastsAsLongAsTheRegistration(t *testing.T) {
	b, s := own(t, "QUEEN_RAFT_MAX_CLOCK_SKEW_MS=0")
	e := withFilter(s, `{}`, "y1", "n1", "y2")
	leased := e.take().want("y1", "y2")
	for _, end := range []func(){b.Kill, b.Stop} {
		end()
		e.env = b.Restart(t)
		e.lags(2)
		e.groupRow(e.g).is("where", onlyY)
	}
	e.finish(e.g, leased)
	e.del(groupPath(e.g, e.q) + "?deleteMetadata=false").want(http.StatusOK)
	e.pop(e.q, all(e.g)).want("y1", "y2")
	e.del(groupPath(e.g, e.q)).want(http.StatusOK)
	e.pop(e.q, all(e.g)).want("y1", "n1", "y2")
}

func TestG14_AnImportStoresTheFilterOrFails(t *testing.T) {
	e := withFilter(shared(t), `{}`, "n1", "y1")
	load := func(g, filter, more string) reply {
		return e.post("/internal/import", `{"queue":"`+e.q+`","groups":[{"name":"`+g+`","where":`+quote(filter)+more+`}]}`)
	}
	plain := e.name("g")
	e.pop(e.q, all(plain))
	load(plain, onlyY, "").obj(http.StatusBadRequest).is("code", "where_mismatch")
	load(e.g, "data =", "").obj(http.StatusBadRequest).is("code", "bad_where")
	load(e.g, onlyY, `,"conflation":true`).obj(http.StatusBadRequest).is("code", "bad_request")
	load("", onlyY, "").obj(http.StatusBadRequest).is("code", "bad_request")
	load(e.g, onlyY, "").obj(http.StatusOK).is("groups", 1)
	load(e.g, onlyY, "").obj(http.StatusOK).is("groups", 0)
	load(e.g, "data exists", "").obj(http.StatusBadRequest).is("code", "where_mismatch")
	e.pop(e.q, group(e.g)).want("y1")
}

func TestG15_TheDiagnosisShowsTheFilter(t *testing.T) {
	e := withFilter(shared(t), `{}`, "n1", "n2")
	findings := func(healthy bool) []node {
		return e.get(groupPath(e.g, e.q)+"/diagnosis").obj(http.StatusOK).is("healthy", healthy).list("findings")
	}
	e.none("empty")
	notice := find(t, findings(true), "cause", "filtered").is("severity", "notice", "messages", 2)
	if !strings.Contains(notice.str("summary"), onlyY) {
		t.Errorf("the summary is %q", notice.str("summary"))
	}
	find(t, findings(true), "cause", "healthy")

	e.push(e.q, "p", "n3", "y1", "n4", "y2")
	for range 2 {
		accepted(e.ack(e.g, e.take(), "y1=failed")...)
	}
	failing := find(t, findings(false), "cause", "message_failing").is("offset", 3, "messages", 2)
	if !strings.Contains(failing.str("summary"), "1 message ") {
		t.Errorf("the summary counts passed messages: %q", failing.str("summary"))
	}
}
