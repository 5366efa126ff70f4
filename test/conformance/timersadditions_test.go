package conformance

import (
	"net/http"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

// delayedItem builds a push item with a further member.
func delayedItem(q, id, member string) string {
	return strings.TrimSuffix(item(q, "", id, payloadOf(id)), "}") + "," + member + "}"
}

func TestT20_ADelayedItemBecomesATimer(t *testing.T) {
	e := shared(t)
	q := e.queue()
	at := time.Now().Add(time.Hour).Truncate(time.Second)
	res := e.pushItems(delayedItem(q, "b", `"delayMs":50`), delayedItem(q, "a", `"delayMs":50`), delayedItem(q, "now", `"delayMs":0`),
		delayedItem(q, "far", `"deliverAt":"`+at.Format(time.RFC3339)+`"`))
	res[0].is("status", "scheduled", "timerKey", res[0].str("message_id")).lacks("offset")
	res[2].is("status", "queued").lacks("timerKey")
	if !res[3].when("deliverAt").Equal(at) {
		t.Error(res[3].text())
	}
	e.fired(q, res[1].str("timerKey"))
	e.pop(q, "batch=10").want("now", "b", "a").msgs[1].is("id", res[0].str("message_id"))
	e.pushItems(delayedItem(q, "a", `"delayMs":50`))[0].is("status", "duplicate")
	e.del(timerPath(q, res[3].str("timerKey"))).obj(http.StatusOK).is("status", "cancelled", "txn", "far")
}

func TestT20_AnInvalidDelayRefusesThePush(t *testing.T) {
	e := shared(t)
	q := e.queue()
	f := func(bad string, status int, code string) {
		t.Helper()
		e.post("/api/v1/push", `{"items":[`+item(q, "", "a", "1")+","+bad+`]}`).obj(status).is("code", code)
	}
	f(delayedItem(q, "b", `"delayMs":"5"`), http.StatusBadRequest, "bad_body")
	f(delayedItem(q, "b", `"deliverAt":"soon"`), http.StatusBadRequest, "bad_body")
	f(delayedItem(q, "b", `"delayMs":0,"deliverAt":"2001-01-01T00:00:00Z"`), http.StatusBadRequest, "bad_body")
	f(delayedItem("", "b", `"delayMs":5`), http.StatusBadRequest, "bad_request")
	f(delayedItem(q, "b", `"deliverAt":"9999-01-01T00:00:00Z"`), http.StatusForbidden, "timer_horizon_exceeded")
	e.notThere(q)
}

func TestT20_ATransactionCanPushWithADelay(t *testing.T) {
	e := shared(t)
	q := e.queue()
	res := e.transactWith(`"timers":[`+timer(q, "k", anHourMS)+`]`, txPush(delayedItem(q, "a", `"delayMs":3600000`))).obj(http.StatusOK)
	e.peek(q, res.str("results", 0, "messageId")).is("txn", "a")
	e.peek(q, "k").is("txn", "k")
	e.notThere(q)
}

// slotOf returns the slot in the transaction id of a message of a recurring timer.
func slotOf(m node) time.Time {
	m.t.Helper()
	_, text, _ := strings.Cut(m.str("transactionId"), "@")
	slot, err := time.Parse(time.RFC3339, text)
	if err != nil {
		m.t.Fatal(err)
	}
	return slot
}

func TestT21_ARecurringTimerFiresForEachSlot(t *testing.T) {
	e := shared(t)
	q := e.queue()
	res := e.timers(strings.Replace(timer(q, "k", 0, `"cron":"* * * * * *"`), `"delayMs":0,`, "", 1))[0]
	first := e.popSoon(q, "batch=1", "autoAck=true").msgs[0].is("id", res.str("messageId"))
	second := e.popSoon(q, "batch=1", "autoAck=true").msgs[0]
	if slotOf(first).Before(res.when("deliverAt")) || !slotOf(second).After(slotOf(first)) || second.str("id") == first.str("id") {
		t.Errorf("%s, then %s", first.text(), second.text())
	}
	e.peek(q, "k").is("txn", "k", "cron", "* * * * * *", "timeZone", "UTC")
	e.timers(cancelOp(q, "k"))[0].is("status", "cancelled")
}

func TestT22_OnlyTheLatestMissedSlotFires(t *testing.T) {
	_, e := own(t)
	e.post("/api/v1/system/kv-timers", `{"timersFire":false}`).want(http.StatusOK)
	first := e.timers(timer("q", "k", 0, `"cron":"* * * * * *"`))[0].when("deliverAt")
	e.eventually("a second slot passes", func() bool {
		return e.timers(timer("clock", "k", 0))[0].when("deliverAt").After(first.Add(time.Second))
	})
	e.post("/api/v1/system/kv-timers", `{"timersFire":true}`).want(http.StatusOK)
	if m := e.popSoon("q", "batch=1").msgs[0]; !slotOf(m).After(first) {
		t.Errorf("%s is for the first slot", m.text())
	}
}

func TestT23_SlotsAreInTheTimeZone(t *testing.T) {
	e := shared(t)
	zone, err := time.LoadLocation("Asia/Kathmandu")
	if err != nil {
		t.Fatal(err)
	}
	at := e.timers(timer(e.queue(), "k", 48*anHourMS, `"cron":"0 9 * * *"`, `"timeZone":"Asia/Kathmandu"`))[0].when("deliverAt")
	if at.In(zone).Format(time.TimeOnly) != "09:00:00" || time.Until(at) < 47*time.Hour {
		t.Error(at)
	}
}

func TestT24_AnAmbiguousExpressionIsOnlyForATimerThatRunsByIt(t *testing.T) {
	e := shared(t)
	q := e.queue()
	ambiguous := timer(q, "k", 0, `"cron":"0 9, 17 * * *"`)
	refusal := e.post("/api/v1/timers", "["+ambiguous+"]").obj(http.StatusBadRequest).str("detail")
	if !strings.Contains(refusal, `"0 9,17 * * *"`) || !strings.Contains(refusal, `"0 9 17 * * *"`) {
		t.Error(refusal)
	}
	e.timers(timer(q, "k", 0, `"cron":"0 9 17 * * *"`))
	if at := e.timers(ambiguous)[0].when("deliverAt"); at.UTC().Format(time.TimeOnly) != "17:09:00" {
		t.Error(at)
	}
}

func TestX3_TimersCommitAndRollBackWithTheTransaction(t *testing.T) {
	e := shared(t, "X4", "X5")
	q := e.queue()
	e.timers(timer(q, "old", anHourMS))
	riders := `"timers":[` + timer(q, "new", anHourMS) + "," + cancelOp(q, "old") + "," + cancelOp(q, "none") + `]`
	e.push(q, "", "taken")
	rolledBack(e.transactWith(riders, txPush(item(q, "", "taken", "1"))).obj(http.StatusOK), "duplicate")
	e.peek(q, "new").is("found", false)
	res := e.transactWith(riders, txPush(item(q, "", "a", "1"))).obj(http.StatusOK).is("success", true).list("results")
	res[1].is("index", 1, "type", "timer", "opIndex", 0, "ok", true, "status", "scheduled")
	res[2].is("index", 2, "opIndex", 1, "status", "cancelled", "txn", "old")
	res[3].is("index", 3, "ok", false, "status", "absent", "txn", nil)
	e.peek(q, "new").is("messageId", res[1].str("messageId"))
}

func TestX9_InvalidTimersHaveTheBodyOfATransaction(t *testing.T) {
	e := shared(t)
	q := e.queue()
	f := func(op string, status int, reason string) {
		t.Helper()
		rolledBack(e.transactWith(`"timers":[`+op+`]`, txPush(item(q, "", "a", "1"))).obj(status), reason)
	}
	f(timer("", "k", 0), http.StatusBadRequest, "bad_request")
	f(timer(q, "", 0), http.StatusBadRequest, "bad_request")
	f(timer(q, "k", 0, `"messageId":"x"`), http.StatusBadRequest, "timers_server_owned_field")
	f(strings.Repeat(cancelOp(q, "k")+",", 256)+"{}", http.StatusBadRequest, "timers_too_many_ops")
	f(timer(q, "k", 91*24*anHourMS), http.StatusBadRequest, "timer_horizon_exceeded")
	f(timerWith(q, "k", "x", 0, strings.Repeat("1", 1<<20+1)), http.StatusBadRequest, "timers_payload_too_large")
	f(timer(q, "k", 0, `"encrypted":true`), http.StatusOK, "bad_request")
	f(timer(q, strings.Repeat("k", 411), 0), http.StatusOK, "name_too_long")
	e.notThere(q)
}
