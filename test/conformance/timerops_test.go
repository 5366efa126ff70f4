package conformance

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func timerResource(q string) string { return "/api/v1/resources/timers/" + seg(q) }

func (e *env) fireNow(q, key string) reply {
	return e.post(timerResource(q)+"/fire", `{"timerKey":"`+key+`"}`)
}

func TestT30_ManyTimersAreCancelledAtOnce(t *testing.T) {
	e := shared(t)
	q, other := e.queue(), e.queue()
	cancel := func(body string) reply { return e.post(timerResource(q)+"/cancel", body) }
	e.timers(timer(q, "a1", anHourMS), timer(q, "a2", anHourMS), timer(q, "b", anHourMS), timer(other, "a1", anHourMS))
	e.pushItems(delayedItem(q, "d", `"delayMs":3600000`))
	for _, bad := range []string{`{"prefix":""}`, `{"prefix":null}`, `{"prefx":"a"}`, `{"before":"soon"}`, `{"dryRun":null}`} {
		cancel(bad).obj(http.StatusBadRequest)
	}
	e.post(timerResource(q)+"/cancel?dryRun=true", "").obj(http.StatusBadRequest)
	planned := cancel(`{"prefix":"a","dryRun":true}`).obj(http.StatusOK)
	planned.is("cancelled", 2, "remaining", 2)
	e.timers(timer(q, "a3", anHourMS))
	cancel(`{"prefix":"a","before":"`+planned.str("before")+`"}`).obj(http.StatusOK).is("cancelled", 2, "remaining", 3)
	e.peek(q, "a3").is("found", true)
	cancel("").obj(http.StatusOK).is("cancelled", 3, "remaining", 0)
	e.peek(other, "a1").is("found", true)
	e.notThere(q)
}

func TestT31_ATimerFiresNow(t *testing.T) {
	e := shared(t)
	q := e.queue()
	id := e.timers(timer(q, "k", anHourMS))[0].str("messageId")
	e.fireNow(q, "k").obj(http.StatusOK).is("status", "fired", "messageId", id).lacks("deliverAt")
	e.pop(q, "batch=10").want("k").msgs[0].is("id", id)
	e.fireNow(q, "k").obj(http.StatusNotFound).is("code", "not_found")
	e.timers(timer(q, "k", anHourMS))
	e.fireNow(q, "k").obj(http.StatusOK).is("status", "duplicate").lacks("messageId")
	e.peek(q, "k").is("found", false)
}

func TestT31_ARecurringTimerKeepsItsSlot(t *testing.T) {
	e := shared(t)
	q := e.queue()
	first := e.timers(timer(q, "k", anHourMS, `"cron":"@daily"`))[0]
	e.fireNow(q, "k").obj(http.StatusOK).is("txn", "k@now-"+first.str("messageId"), "deliverAt", first.str("deliverAt"))
	e.fireNow(q, "k").obj(http.StatusOK).is("status", "fired")
	e.peek(q, "k").is("deliverAt", first.str("deliverAt"))
}

func TestT31_ARefusedFiringLeavesTheTimer(t *testing.T) {
	_, e := own(t)
	q := e.queue()
	e.post("/api/v1/configure", `{"queue":"`+q+`","options":{"maxMessages":1}}`).obj(http.StatusOK)
	e.pushItems(item(q, "", "a", "1"))
	e.timers(timer(q, "k", anHourMS))
	e.fireNow(q, "k").obj(http.StatusTooManyRequests).is("code", "queue_full")
	e.post("/api/v1/system/maintenance", `{"enabled":true}`).obj(http.StatusOK)
	e.fireNow(q, "k").obj(http.StatusServiceUnavailable).is("code", "maintenance")
	e.post("/api/v1/system/kv-timers", `{"timersFire":false}`).obj(http.StatusOK)
	e.fireNow(q, "k").obj(http.StatusServiceUnavailable).is("error", "timers_disabled")
	e.peek(q, "k").is("found", true, "attempts", 0)
}

func TestT32_TimersAreSearchedAndSortedByDueTime(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.timers(timer(q, "a-x", 3*anHourMS), timer(q, "b-x", anHourMS), timer(q, "a-y", 2*anHourMS), timer(q, "a:z", 2*anHourMS))
	f := func(query, want string) {
		t.Helper()
		var keys []string
		for after, more := "", true; more; {
			page := e.get(timerResource(q) + "?limit=1&" + query + "&after=" + url.QueryEscape(after)).obj(http.StatusOK)
			keys = append(keys, page.str("rows", 0, "timerKey"))
			if more = strings.Contains(page.text(), `"truncated":true`); more {
				after = page.str("nextAfter")
			}
		}
		if got := strings.Join(keys, " "); got != want {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
	}
	f("sort=due", "b-x a-y a:z a-x")
	f("sort=due&prefix=a-", "a-y a-x")
	f("prefix=a", "a-x a-y a:z")
	f("contains=-x", "a-x b-x")
	e.get(timerResource(q) + "?sort=soonest").obj(http.StatusBadRequest)
	e.get(timerResource(q) + "?sort=due&after=a-x").obj(http.StatusBadRequest)
}

func TestT33_APurgeOrDeletionCancelsTimersOnRequest(t *testing.T) {
	e := shared(t)
	q := e.queue()
	path := "/api/v1/resources/queues/" + seg(q)
	e.timers(timer(q, "k", anHourMS))
	e.post(path+"/purge", "").obj(http.StatusNotFound)
	e.post(path+"/purge", `{"timers":true,"partition":"p"}`).obj(http.StatusBadRequest)
	e.post(path+"/purge", `{"timers":true,"dryRun":true}`).obj(http.StatusOK).is("timersCancelled", 1)
	e.post(path+"/purge", `{"timers":true}`).obj(http.StatusOK).is("timersCancelled", 1, "messages", 0).lacks("warning")

	e.timers(timer(q, "k", anHourMS))
	e.pushItems(item(q, "", "a", "1"))
	e.post(path+"/purge", `{"timers":true,"before":"2001-01-01T00:00:00Z"}`).obj(http.StatusOK).is("timersRemaining", 1)
	e.post(path+"/purge", "").obj(http.StatusOK).is("messages", 1, "timersRemaining", 1)
	e.del(path).obj(http.StatusOK).is("existed", true, "timersRemaining", 1,
		"warning", "timers or delayed messages remain, and create the queue again when they are due")
	e.del(path+"?timers=true").obj(http.StatusOK).is("existed", false, "timersCancelled", 1).lacks("timersRemaining")
	e.peek(q, "k").is("found", false)
}
