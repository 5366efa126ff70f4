package conformance

import (
	"net/http"
	"slices"
	"strings"
	"testing"
)

func rider(name string, ops ...string) string {
	return quote(name) + ":[" + strings.Join(ops, ",") + "]"
}

// timerRider schedules the timer k of a queue for an hour from now.
func timerRider(q string, members ...string) string {
	members = append(members, `"op":"schedule","timerKey":"k","txn":"t","payload":"MQ=="`, `"queue":`+quote(q))
	if !strings.Contains(members[0], "delayMs") {
		members = append(members, `"delayMs":3600000`)
	}
	return "{" + strings.Join(members, ",") + "}"
}

func positionRider(q string) string {
	return `{"queue":` + quote(q) + `,"consumerGroup":"g","partition":"p","offset":1}`
}

const required = `"required":true`

func TestX1_RidersAreTopLevelArrays(t *testing.T) {
	e := shared(t)
	q := e.queue()
	push := txPush(item(q, "p", "a", "1"))
	for _, member := range []string{`"kv":{}`, `"timers":"x"`, `"positions":7`} {
		rolledBack(e.transactWith(member, push).obj(http.StatusBadRequest), "bad_request")
	}
	for _, operation := range []string{`{"type":"kv"}`, `{"type":"timer"}`} {
		rolledBack(e.transactWith(`"kv":[]`, push, operation).obj(http.StatusBadRequest), "bad_request")
	}
	e.notThere(q)
	e.transactWith(`"kv":[],"timers":null,"requiredLeases":[]`, push).obj(http.StatusOK).is("success", true)
}

func TestX2_ARiderNeedsNoOperations(t *testing.T) {
	n := sharedNamespace(t)
	rolledBack(n.transactWith(`"kv":[],"timers":[],"positions":[]`).obj(http.StatusOK), "bad_request")
	rolledBack(n.post("/api/v1/transaction", `{"kv":[]}`).obj(http.StatusOK), "bad_request")
	n.post("/api/v1/transaction", "{"+rider("kv", n.putOp("k", "1"))+"}").obj(http.StatusOK).is("success", true)
	n.read("k").is("value", 1)
}

func TestX3_ARollbackChangesNoRider(t *testing.T) {
	n := sharedNamespace(t)
	q := n.queue()
	n.push(q, "p", "a")
	riders := rider("timers", timerRider(q)) + "," + rider("positions", positionRider(q)) + ","
	rolledBack(n.transactWith(riders+rider("kv", n.putOp("k", "1")), txPush(item(q, "p", "a", "1"))).obj(http.StatusOK), "duplicate")
	rolledBack(n.transactWith(riders+rider("kv", n.putOp("k", "1"), n.op("delete", "z", required))).obj(http.StatusOK), "kv_precondition")
	n.read("k").is("found", false)
	n.get("/api/v1/timers/"+seg(q)+"/k").obj(http.StatusOK).is("found", false)
	n.pop(q, all("g")).want("a")
}

func TestX4_ResultsShareOneIndex(t *testing.T) {
	n := sharedNamespace(t)
	q := n.queue()
	riders := rider("positions", positionRider(q)) + "," + rider("timers", timerRider(q)) + "," + rider("kv", n.putOp("b", "1"), n.putOp("a", "2"))
	results := n.transactWith(riders, txPush(item(q, "p", "a", "1"), item(q, "p", "b", "1"))).obj(http.StatusOK).list("results")
	if len(results) != 6 {
		t.Fatalf("%d results", len(results))
	}
	results[1].is("index", 1, "type", "push")
	results[3].onlyKeys("index type opIndex op applied key value version").is("index", 3, "type", "kv", "opIndex", 1, "key", "a")
	results[4].is("index", 4, "type", "timer", "opIndex", 0, "status", "scheduled")
	results[5].is("index", 5, "type", "position", "opIndex", 0, "success", true)
}

func TestX5_OptionalFailuresCommit(t *testing.T) {
	n := sharedNamespace(t)
	q := n.queue()
	riders := rider("kv", n.op("delete", "k")) + "," + rider("timers", `{"op":"cancel","queue":`+quote(q)+`,"timerKey":"k"}`)
	results := n.transactWith(riders, txPush(item(q, "p", "a", "1"))).obj(http.StatusOK).is("success", true).list("results")
	results[1].is("applied", false, "reason", "absent")
	results[2].is("ok", false, "status", "absent", "txn", nil)
	n.pop(q).want("a")
}

func TestX6_ARequiredFailureRollsBack(t *testing.T) {
	n := sharedNamespace(t)
	q, version := n.queue(), n.store("k", "true")
	answer := n.transactWith(rider("kv", n.op("get", "a"), n.putOp("k", "1", expect(0), required)), txPush(item(q, "p", "a", "1"))).obj(http.StatusOK)
	rolledBack(answer, "kv_precondition").is("ok", false, "failedIndex", 2, "kvReason", "exists", "version", version, "value", true)
	if !strings.HasPrefix(answer.str("error"), "QKV ") {
		t.Errorf("the error is %q", answer.str("error"))
	}
	n.notThere(q)
}

func TestX7_TheFirstFailingPartGivesTheReason(t *testing.T) {
	n := sharedNamespace(t)
	q, b := taken(n.env, "a")
	ack, push := txAck("", "unknown", b.pid(), b.lease, "completed"), txPush(item(q, b.msgs[0].str("partition"), "a", "1"))
	kv := rider("kv", n.op("delete", "k", required))
	both := kv + "," + rider("positions", positionRider(n.queue()))
	rolledBack(n.transactWith(both, push, ack).obj(http.StatusOK), "rejected_ack").lacks("failedIndex")
	rolledBack(n.transactWith(both, push).obj(http.StatusOK), "duplicate")
	rolledBack(n.transactWith(both).obj(http.StatusOK), "queue_not_found")
	rolledBack(n.transactWith(kv).obj(http.StatusOK), "kv_precondition")
}

func TestX8_ATransactionReadsSingleKeys(t *testing.T) {
	n := sharedNamespace(t)
	results := n.transactWith(rider("kv", n.op("getMany", "", `"keys":["k"]`), n.op("get", "k"), n.putOp("k", "1"))).obj(http.StatusOK).list("results")
	wantKeys(results[0], "k")
	results[1].is("found", false)
	answer := n.transactWith(rider("kv", n.op("getPrefix", "", `"prefix":"k"`))).obj(http.StatusBadRequest)
	rolledBack(answer, "kv_get_prefix_not_allowed_in_transaction")
}

func TestX9_InvalidRiders(t *testing.T) {
	n := sharedNamespace(t)
	q := n.queue()
	f := func(status int, reason, name string, ops ...string) {
		t.Helper()
		rolledBack(n.transactWith(rider(name, ops...), txPush(item(q, "p", "a", "1"))).obj(status), reason)
	}
	f(400, "kv_bad_namespace", "kv", `{"op":"get"}`)
	f(400, "kv_expiry_not_specified", "kv", n.op("put", "k", `"value":1`))
	f(400, "kv_too_many_ops", "kv", slices.Repeat([]string{n.op("get", "k")}, 65)...)
	f(400, "kv_too_many_keys", "kv", n.op("getMany", "", `"keys":["k"`+strings.Repeat(`,"k"`, 256)+`]`))
	f(413, "kv_key_too_large", "kv", n.op("get", strings.Repeat("k", 513)))
	f(413, "kv_value_too_large", "kv", n.putOp("k", quote(strings.Repeat("v", 65535))))
	f(400, "bad_request", "timers", `{"op":"cancel"}`)
	f(400, "timers_server_owned_field", "timers", timerRider(q, `"messageId":"m"`))
	f(400, "timer_horizon_exceeded", "timers", timerRider(q, `"delayMs":1e12`))
	f(400, "timers_too_many_ops", "timers", slices.Repeat([]string{timerRider(q)}, 257)...)
	f(200, "bad_request", "timers", timerRider(q, `"encrypted":true`))
	f(200, "name_too_long", "timers", timerRider(strings.Repeat("q", 412)))
	f(200, "bad_request", "positions", `{"queue":"x"}`)
	n.notThere(q)
}

func TestX10_ARateRefusesTheTransaction(t *testing.T) {
	_, e := own(t, "QUEEN_KV_TXN_WRITE_RATE=1", "QUEEN_KV_WRITE_RATE=1")
	n := e.namespace()
	counted := 0
	for _, call := range []func() reply{
		func() reply { return n.transactWith(rider("kv", n.incrOp("k", "1"))) },
		func() reply { return n.kvCall(n.incrOp("k", "1")) },
	} {
		r := call().want(http.StatusOK)
		for ; r.status == http.StatusOK && counted < 1000; r = call() {
			counted++
		}
		if wantRejection(r, http.StatusTooManyRequests, "rate_limited", "rate_limited"); r.header.Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
	}
	n.read("k").is("value", counted)
}

func TestX11_ARepeatedTransactionRunsAgain(t *testing.T) {
	n := sharedNamespace(t)
	for range 2 {
		n.transactWith(rider("kv", n.incrOp("k", "1"))).want(http.StatusOK)
	}
	n.read("k").is("value", 2)
}
