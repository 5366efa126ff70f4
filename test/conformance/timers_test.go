package conformance

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
)

const (
	timersPath = "/api/v1/timers"
	anHourMS   = 3_600_000
)

func base64Of(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

// timerWith builds a schedule. more are further members.
func timerWith(q, key, txn string, delayMS int, payload string, more ...string) string {
	return fmt.Sprintf(`{"op":"schedule","queue":%s,"timerKey":%s,"txn":%s,"delayMs":%d,"payload":%q%s}`,
		quote(q), quote(key), quote(txn), delayMS, base64Of(payload), strings.Join(append([]string{""}, more...), ","))
}

// timer builds a schedule whose message has the transaction id key.
func timer(q, key string, delayMS int, more ...string) string {
	return timerWith(q, key, key, delayMS, payloadOf(key), more...)
}

func cancelOp(q, key string) string {
	return `{"op":"cancel","queue":` + quote(q) + `,"timerKey":` + quote(key) + `}`
}

func (e *env) postTimers(ops ...string) reply {
	e.Helper()
	return e.post(timersPath, `{"operations":[`+strings.Join(ops, ",")+`]}`)
}

// timers runs a call that must succeed, and returns its results.
func (e *env) timers(ops ...string) []node {
	e.Helper()
	return e.postTimers(ops...).obj(http.StatusOK).list("results")
}

func timerPath(q, key string) string { return timersPath + "/" + seg(q) + "/" + seg(key) }

func (e *env) peek(q, key string) node {
	e.Helper()
	return e.get(timerPath(q, key)).obj(http.StatusOK)
}

// fired waits until a timer is no longer pending.
func (e *env) fired(q, key string) {
	e.Helper()
	e.eventually("the timer fires", func() bool { return e.peek(q, key).at("found").text() == "false" })
}

func TestT1_ScheduleIsAnUpsert(t *testing.T) {
	e := shared(t)
	q := e.queue()
	first := e.timers(strings.Replace(timer(q, "a/b", anHourMS), "schedule", "reschedule", 1))[0]
	first.onlyKeys("ok status queue timerKey txn messageId deliverAt").is("ok", true, "status", "scheduled", "queue", q, "timerKey", "a/b", "txn", "a/b")
	e.timers(timer(q, "a/b", anHourMS))[0].is("status", "rescheduled")
	e.get(timersPath+"/"+q+"/a/b").obj(http.StatusOK).is("found", true, "timerKey", "a/b")
	if n := len(e.timers()); n != 0 {
		t.Errorf("%d results for no operation", n)
	}
}

func TestT2_RescheduleReplacesAllButCreatedAt(t *testing.T) {
	e := shared(t)
	q := e.queue()
	old := e.timers(timer(q, "k", anHourMS, `"headers":{"a":"b"}`))[0]
	created := e.peek(q, "k").str("createdAt")
	res := e.timers(timerWith(q, "k", "second", 2*anHourMS, "2", `"partition":"p"`))[0]
	n := e.peek(q, "k").onlyKeys("found queue timerKey partition deliverAt txn messageId payload payloadZstd encrypted producerSub attempts lastError claimed createdAt updatedAt")
	n.is("partition", "p", "txn", "second", "payload", base64Of("2"), "createdAt", created, "attempts", 0, "lastError", nil, "producerSub", nil,
		"messageId", res.str("messageId"), "deliverAt", res.str("deliverAt"))
	late := n.when("deliverAt").Sub(n.when("updatedAt")) - 2*time.Hour
	isDueAfterDelay := late == 0 || late == time.Microsecond // T3
	if res.str("messageId") == old.str("messageId") || !isDueAfterDelay {
		t.Errorf("after %s: %s", old.text(), n.text())
	}
}

func TestT3_NeverEarly(t *testing.T) {
	e := shared(t)
	q := e.queue()
	res := e.timers(timer(q, "a", 200), strings.Replace(timer(q, "far", 0), `"delayMs":0`, `"delayMs":7776e6`, 1))[0]
	if m := e.popSoon(q).want("a").msgs[0]; m.when("createdAt").Before(res.when("deliverAt")) {
		t.Errorf("%s came before %s", m.text(), res.str("deliverAt"))
	}
}

func TestT4_OneBadOperationRefusesTheCall(t *testing.T) {
	e := shared(t)
	q := e.queue()
	good := timer(q, "good", anHourMS)
	edit := func(from, to string) string { return strings.Replace(timerWith(q, "k", "x", 5, "1"), from, to, 1) }
	f := func(op string, status int, code, reason string) {
		t.Helper()
		e.postTimers(good, op).obj(status).is("error", code, "reason", reason).lacks("code")
	}
	bad := func(op, reason string) { t.Helper(); f(op, http.StatusBadRequest, "timers_bad_request", reason) }
	for _, op := range []string{
		"1", cancelOp(q, "good"), edit("schedule", "snooze"), edit(`"timerKey":"k",`, ""), edit(`"txn":"x"`, `"txn":""`),
		timer(q, "k", 0, `"partition":""`), timer(q, "k", 0, `"partition":null`), timer(q, "k", 0, `"payloadZstd":true`),
		timer(q, "k", 0, `"headers":{"a":1}`), timer(q, "k", 0, `"timeZone":"UTC"`), timer(q, "k", 0, `"cron":"@daily","timezone":"UTC"`), timer(q, "k", 0, `"cron":"0 0 30 2 *"`),
	} {
		bad(op, "timers_bad_op")
	}
	bad(timer("", "k", 0), "timers_queue_required")
	bad(edit(`"delayMs":5`, `"delayMs":"5"`), "timers_delay_required")
	bad(edit(`"MQ=="`, "null"), "timers_payload_required")
	bad(edit(`"MQ=="`, `"MQ"`), "timers_payload_not_base64")
	bad(strings.Repeat(cancelOp(q, "k")+",", 255)+"{}", "timers_too_many_ops")
	for _, name := range []string{"deliverAt", "message_id", "tenant", "_x"} {
		bad(timer(q, "k", 0, quote(name)+":null"), "timers_server_owned_field")
	}
	f(edit(`"delayMs":5`, `"delayMs":7776000000.5`), http.StatusForbidden, "timer_horizon_exceeded", "timers_horizon")
	f(edit(`"delayMs":5`, `"delayMs":1e999`), http.StatusForbidden, "timer_horizon_exceeded", "timers_horizon")
	large := strings.Repeat("1", 1<<20+1)
	f(timerWith(q, "k", "x", 0, large), http.StatusRequestEntityTooLarge, "payload_too_large", "timers_payload_too_large")
	f(timerWith(q, "k", "x", 0, compressed(t, large), `"payloadZstd":true`), http.StatusRequestEntityTooLarge, "payload_too_large", "timers_payload_too_large")
	e.postTimers(good, timer(q, strings.Repeat("k", 411), 0)).obj(http.StatusRequestEntityTooLarge).is("code", "name_too_long")
	for _, body := range []string{"", "{}", `{"operations":{}}`, "[] x"} {
		e.post(timersPath, body).obj(http.StatusBadRequest).is("reason", "timers_bad_body")
	}
	e.peek(q, "good").onlyKeys("found queue timerKey").is("found", false)
}

// compressed returns a zstd frame that does not state its size, as a streaming encoder writes it.
func compressed(t *testing.T, text string) string {
	var out strings.Builder
	w, err := zstd.NewWriter(&out, zstd.WithEncoderConcurrency(1))
	if err == nil {
		_, err = w.Write([]byte(text))
	}
	if err != nil || w.Flush() != nil || w.Close() != nil {
		t.Fatal("compressing failed:", err)
	}
	return out.String()
}

func TestT5_OnlyFiringCreatesTheQueue(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.timers(timer(q, "k", anHourMS))
	e.notThere(q)
	e.timers(timer(q, "k", 0))
	e.fired(q, "k")
	begun := time.Now()
	e.leaseLasts(e.pop(q).want("k"), begun, 60)
}

func TestT6_ExactlyOneMessageAcrossRestarts(t *testing.T) {
	b, e := own(t)
	covers(t, "T19")
	e.configure("q", `{"dedupWindowSeconds":0}`)
	var ops []string
	for i, id := range series(1, 50) {
		ops = append(ops, timer("q", id, 5*i))
	}
	e.timers(ops...)
	b.Kill()
	e = b.Restart(t)
	e.fired("q", "m50")
	e.pop("q", "batch=100").want(series(1, 50)...)
}

func TestT7_TheMessageIsThePromisedOne(t *testing.T) {
	_, e := own(t, "JWT_ENABLED=true", "JWT_SECRET="+jwtSecret)
	ann, reader := e.as(`{"sub":"ann","role":"write-only","queues":["q"]}`), e.as(`{"sub":"bob","role":"admin"}`)
	res := ann.timers(timerWith("q", "k", "x", 0, compressed(t, `{"a": 1}`), `"payloadZstd":true`, `"headers":{"h":"v"}`))[0]
	m := reader.popSoon("q").want("x").msgs[0].is("id", res.str("messageId"), "producerSub", "ann", "traceId", nil, "partition", "Default")
	if m.at("data").text() != `{"a": 1}` || m.str("headers", "h") != "v" {
		t.Error(m.text())
	}
	ann.postTimers(timer("q", "k", anHourMS), cancelOp("other", "k")).obj(http.StatusForbidden).is("code", "forbidden_queue")
	reader.timers(timer("q", "mine", anHourMS), timer("other", "k", anHourMS))
	scoped := e.as(`{"sub":"cy","role":"read-write","queues":["q"]}`)
	scoped.get(timerPath("other", "k")).want(http.StatusForbidden)
	scoped.del(timerPath("other", "k")).want(http.StatusForbidden)
	scoped.transactWith(`"timers":[` + cancelOp("other", "k") + `]`).want(http.StatusForbidden)
	if queues := scoped.get("/api/v1/resources/timers").obj(http.StatusOK).list("queues"); len(queues) != 1 {
		t.Errorf("%d queues", len(queues))
	} else {
		queues[0].onlyKeys("queue timers nextDeliverAt").is("queue", "q", "timers", 1)
	}
}

func TestT8_FiringDeduplicates(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "", "pushed")
	e.timers(timer(q, "pushed", 0), timerWith(q, "x", "twice", 0, "1"), timerWith(q, "y", "twice", 0, "2"))
	e.fired(q, "y")
	e.pop(q, "batch=10").want("pushed", "twice")
}

func TestT9_OrderIsByTimeAndThenKey(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.timers(timer(q, "a", 20), timer(q, "c", 10), timer(q, "b", 10), timer(q, "d", -5))
	e.fired(q, "a")
	e.pop(q, "batch=10").want("d", "b", "c", "a")
}

func TestT10_CancelReturnsTheStoredTxn(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.timers(timer(q, "a", anHourMS), timer(q, "b", anHourMS))
	e.del(timerPath(q, "a")+"?txn=other").obj(http.StatusOK).onlyKeys("ok status queue timerKey txn").is("ok", true, "status", "cancelled", "txn", "a")
	e.timers(cancelOp(q, "b"))[0].is("status", "cancelled", "txn", "b")
	e.peek(q, "b").is("found", false)
}

func TestT11_CancelOfNothingIsAbsent(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.del(timerPath(q, "a")+"?txn=x").obj(http.StatusOK).is("ok", false, "status", "absent", "txn", "x")
	e.del(timerPath(q, "a")).obj(http.StatusOK).is("txn", nil)
	e.timers(cancelOp(q, "a"))[0].is("ok", false, "status", "absent", "txn", nil)
}

func TestT12_CancelComesWhollyBeforeOrAfterTheFiring(t *testing.T) {
	e := shared(t)
	q := e.queue()
	var delivered []string
	for i, id := range series(1, 20) {
		e.timers(timer(q, id, i%4))
		if e.timers(cancelOp(q, id))[0].str("status") == "absent" {
			delivered = append(delivered, id)
		}
	}
	e.timers(timerWith(q, "m1", "last", 0, "1"))[0].is("status", "scheduled")
	e.fired(q, "m1")
	e.pop(q, "batch=100").want(append(delivered, "last")...)
}

func TestT13_SwitchesLeaveCancelsAndReads(t *testing.T) {
	_, e := own(t)
	const switches = "/api/v1/system/kv-timers"
	e.post(switches, `{"timersFire":false}`).want(http.StatusOK)
	e.timers(timer("q", "a", 0), timer("q", "b", 0))
	e.post(switches, `{"timersSchedule":false}`).want(http.StatusOK)
	e.postTimers(cancelOp("q", "a"), timer("q", "c", 0)).obj(http.StatusServiceUnavailable).is("error", "timers_disabled")
	e.post("/api/v1/push", `{"items":[{"queue":"q","payload":1,"delayMs":1}]}`).obj(http.StatusServiceUnavailable).is("code", "timers_disabled")
	e.peek("q", "a").is("found", true)
	e.del(timerPath("q", "b")).obj(http.StatusOK).is("status", "cancelled")
	e.post(switches, `{"timersFire":true}`).want(http.StatusOK)
	e.popSoon("q", "batch=10").want("a")
}

func TestT14_ListAndCount(t *testing.T) {
	e := shared(t)
	q := e.queue()
	list := timersPath + "/" + q
	e.get(list).obj(http.StatusOK).onlyKeys("rows truncated nextAfter").is("truncated", false, "nextAfter", nil)
	e.timers(timer(q, "b2", anHourMS), timer(q, "a", anHourMS), timer(q, "b1", anHourMS), timer(q+"x", "b3", anHourMS))
	e.get(list+"?limit=0").obj(http.StatusOK).is("truncated", true, "nextAfter", "a").at("rows", 0).lacks("found", "payload").is("txn", "a")
	e.get(list+"?limit=2&after=a").obj(http.StatusOK).is("truncated", false, "nextAfter", nil).at("rows", 1).is("timerKey", "b2")
	e.get(list+"?limit=x").obj(http.StatusOK).at("rows", 2).is("timerKey", "b2")
	e.get(list+"?mode=count&prefix=b").obj(http.StatusOK).onlyKeys("count").is("count", 2)
	for params, reason := range map[string]string{
		"mode=sum":                    "timers_read_mode_unknown",
		"mode=count":                  "timers_count_prefix_required",
		"mode=count&prefix=%00":       "timers_count_prefix_invalid",
		"mode=count&prefix=b&limit=1": "timers_count_page_parameters",
		"mode=count&prefix=" + strings.Repeat("p", 129): "timers_count_prefix_too_long",
	} {
		e.get(list+"?"+params).obj(http.StatusBadRequest).is("error", "timers_bad_request", "reason", reason)
	}
}

func TestT15_ARefusedFiringStaysPending(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.configure(q, `{"maxBytes":100}`)
	e.timers(timerWith(q, "k", "x", 0, strings.Repeat("1", 200)))
	e.eventually("an attempt fails", func() bool { return e.peek(q, "k").num("attempts") > 0 })
	if text := e.peek(q, "k").str("lastError"); !strings.Contains(text, "maxBytes") {
		t.Error(text)
	}
	e.timers(timer(q, "k", anHourMS))[0].is("status", "rescheduled")
	e.peek(q, "k").is("attempts", 0, "lastError", nil)
}

func TestT16_TheLastAttemptFilesADeadLetter(t *testing.T) {
	_, e := own(t, "QUEEN_SWEEPER_MAX_ATTEMPTS=1")
	e.configure("q", `{"maxBytes":100}`)
	payload := strings.Repeat("1", 200)
	e.timers(timerWith("q", "k", "x", 0, payload, `"partition":"p"`))
	e.fired("q", "k")
	letter := e.dlq("q")[0].is("consumerGroup", "__timer__", "partition", "p", "offset", -1, "retryCount", 1, "transactionId", "x")
	e.configure("q", `{}`)
	e.post("/api/v1/dlq/"+letter.str("id")+"/replay", "{}").want(http.StatusOK)
	if got := e.pop("q").msgs[0].at("data").text(); got != payload {
		t.Error(got)
	}
}

func TestT17_OtherBytesThanJSONAreWrapped(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.timers(timerWith(q, "a", "a", 0, "\"\xff\""), timerWith(q, "b", "b", 0, ""))
	e.fired(q, "b")
	msgs := e.pop(q, "batch=2").want("a", "b").msgs
	msgs[0].at("data").is("_raw_b64", base64Of("\"\xff\""))
	msgs[1].is("data", nil)
}

func TestT18_PayloadsAreEncryptedWhenScheduled(t *testing.T) {
	_, e := own(t, "QUEEN_ENCRYPTION_KEY="+testKey)
	e.configure("q", `{"encryptionEnabled":true}`)
	e.timers(timer("q", "later", anHourMS), timer("q", "now", 0))
	stored, err := base64.StdEncoding.DecodeString(e.peek("q", "later").is("encrypted", true).str("payload"))
	if err != nil || strings.Contains(string(stored), "later") {
		t.Errorf("%s, %v", stored, err)
	}
	e.popSoon("q").want("now").msgs[0].at("data").is("v", "now")
	e.postTimers(timer("q", "k", 0, `"encrypted":true`)).obj(http.StatusBadRequest).is("reason", "timers_encrypted_conflict")
	e.timers(timer("plain", "k", anHourMS, `"encrypted":true`))
	e.peek("plain", "k").is("encrypted", true, "payload", base64Of(payloadOf("k")))
}

func TestT19_TimersOutliveTheirQueue(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "", "a")
	e.timers(timer(q, "k", anHourMS))
	e.del("/api/v1/resources/queues/" + q).want(http.StatusOK)
	e.peek(q, "k").is("found", true)
}
