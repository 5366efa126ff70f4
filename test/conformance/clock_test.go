package conformance

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

// ownWithClock is own for a program whose system clock the test can set, as an offset from the true time.
func ownWithClock(t *testing.T) (b *broker, e *env, set func(time.Duration)) {
	b, _ = own(t)
	program, err := harness.BuildEdited(t.TempDir(), append(harness.SettableClock(), programEdits()...))
	assert.NilError(t, err)
	b.Stop()
	for _, m := range b.members() {
		m.Program = program
	}
	return b, b.Restart(t), func(offset time.Duration) {
		for _, m := range b.members() {
			file := filepath.Join(m.Dir, harness.ClockFile)
			assert.NilError(t, os.WriteFile(file+".new", []byte(offset.String()), 0o600))
			assert.NilError(t, os.Rename(file+".new", file))
		}
	}
}

// awaitClock waits until the broker's time is ahead of the true time by an offset.
func (e *env) awaitClock(offset time.Duration) {
	e.Helper()
	e.eventually("the broker follows the clock", func() bool {
		return (time.Until(e.timers(timer("clock", "k", 0))[0].when("deliverAt")) - offset).Abs() < time.Second
	})
}

func TestA18_InstantsFollowTheClockAndSpansDoNot(t *testing.T) {
	b, e, setClock := ownWithClock(t)
	inAnHour := quote(time.Now().Add(time.Hour).UTC().Format(time.RFC3339))
	items := delayedItem("q", "span", `"delayMs":3600000`) + "," + delayedItem("q", "instant", `"deliverAt":`+inAnHour)
	e.post("/api/v1/push", `{"items":[`+items+`]}`).want(http.StatusCreated)
	acquires := func(owner string, want bool) {
		t.Helper()
		body := `{"operations":[{"op":"acquire","name":"l","ttlSeconds":600,"owner":"` + owner + `"}]}`
		e.post("/api/v1/locks", body).obj(http.StatusOK).list("results")[0].is("acquired", want)
	}
	acquires("first", true)

	setClock(2 * time.Hour)
	ahead := e.popSoon("q", "batch=9", "autoAck=true").want("instant").msgs[0].when("createdAt")
	assert.Assert(t, time.Until(ahead) > time.Hour, "createdAt is %v", ahead)
	acquires("second", false)
	if b.Kill(); !clustered { // a whole cluster cannot tell a step from downtime
		setClock(4 * time.Hour)
	}
	e = b.Restart(t)
	acquires("second", false)
	e.popNone("q")

	setClock(0)
	e.awaitClock(0)
	e.post("/api/v1/push", `{"items":[`+delayedItem("q", "later", `"delayMs":1`)+`]}`).want(http.StatusCreated)
	assert.Equal(t, e.popSoon("q").want("later").msgs[0].when("createdAt"), ahead)
}

func TestT25_ARecurringTimerGoesOnAfterACorrection(t *testing.T) {
	_, e, setClock := ownWithClock(t)
	e.post("/api/v1/configure", `{"queue":"q","options":{"dedupWindowSeconds":0}}`).want(http.StatusOK)
	e.timers(timer("q", "k", 0, `"cron":"* * * * * *"`))
	fired := map[time.Time]bool{}
	for _, offset := range []time.Duration{0, time.Hour, 0, -3 * time.Second} {
		setClock(offset)
		e.awaitClock(offset)
		from := time.Now().Add(offset)
		for reached := false; !reached; {
			for _, m := range e.popSoon("q", "batch=99", "autoAck=true").msgs {
				slot := slotOf(m)
				assert.Assert(t, !fired[slot], "%v has fired twice", slot)
				fired[slot], reached = true, reached || slot.After(from) && slot.Sub(from) < time.Minute
			}
		}
	}
}
