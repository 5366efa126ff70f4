package conformance

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
)

func TestT26_RegisteringATimerAgainKeepsItsDueSlot(t *testing.T) {
	_, e := own(t)
	e.post("/api/v1/system/kv-timers", `{"timersFire":false}`).want(http.StatusOK)
	op := timer("q", "k", 0, `"cron":"* * * * * *"`)
	first := e.timers(op)[0]
	e.eventually("the slot is due", func() bool { return time.Since(first.when("deliverAt")) > clockSlack })
	e.timers(op)[0].is("status", "rescheduled", "deliverAt", first.str("deliverAt"))
	e.transactWith(`"timers":[`+op+`]`, txPush(item("other", "", "a", "1"))).want(http.StatusOK)
	e.peek("q", "k").is("deliverAt", first.str("deliverAt"))
}

func TestT27_ATimerCreatesADeletedQueueWithItsEncryption(t *testing.T) {
	_, e := own(t, "QUEEN_ENCRYPTION_KEY="+testKey)
	e.timers(timer("q", "earlier", anHourMS))
	e.configure("q", `{"encryptionEnabled":true}`)
	e.del("/api/v1/resources/queues/q").want(http.StatusOK)
	e.fireNow("q", "earlier").want(http.StatusOK)
	e.fired("q", "earlier")
	e.timers(timer("q", "probe", anHourMS))
	e.peek("q", "probe").is("encrypted", true)
	e.popSoon("q").want("earlier").msgs[0].at("data").is("v", "earlier")
}

func TestT28_ATimerTakesThePayloadsThatAPushTakes(t *testing.T) {
	e := shared(t)
	q := e.queue()
	nested := func(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }
	e.pushItems(item(q, "", "a", nested(509)))
	e.timers(timerWith(q, "k", "k", anHourMS, nested(509)))

	e.post("/api/v1/push", `{"items":[`+item(q, "", "b", nested(510))+`]}`).want(http.StatusBadRequest)
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	compressed := string(encoder.EncodeAll([]byte(nested(510)), nil))
	for _, op := range []string{
		timerWith(q, "deep", "deep", anHourMS, nested(510)),
		timerWith(q, "deep", "deep", anHourMS, compressed, `"payloadZstd":true`),
	} {
		e.postTimers(op).obj(http.StatusBadRequest).is("reason", "timers_bad_op")
		e.transactWith(`"timers":[`+op+`]`, txPush(item(q, "", "c", "1"))).want(http.StatusBadRequest)
	}
	e.peek(q, "deep").is("found", false)
}

func TestT29_AnOperationCanNameAnInstant(t *testing.T) {
	e := shared(t)
	q := e.queue()
	at := time.Now().Add(48 * time.Hour).Truncate(time.Hour)
	instant := `"dueInstant":"` + at.Format(time.RFC3339) + `"`
	f := func(op string, want time.Time) {
		t.Helper()
		if res := e.timers(op)[0]; !res.when("deliverAt").Equal(want) {
			t.Errorf("%s, want %v", res.text(), want)
		}
	}
	f(timer(q, "k", 0, instant), at)
	f(strings.Replace(timer(q, "k", 0, instant), `"delayMs":0,`, "", 1), at)
	f(timer(q, "k", 0, instant, `"cron":"@hourly"`), at.Add(time.Hour))
	e.postTimers(timer(q, "k", 0, `"dueInstant":"soon"`)).obj(http.StatusBadRequest).is("reason", "timers_bad_op")
	e.postTimers(timer(q, "k", 0, `"dueInstant":"9999-01-01T00:00:00Z"`)).want(http.StatusForbidden)
	e.timers(timer(q, "past", anHourMS, `"dueInstant":"2001-01-01T00:00:00Z"`))
	e.popSoon(q).want("past")
}
