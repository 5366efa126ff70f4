package conformance

import (
	"slices"
	"testing"
	"time"
)

// The parts share a broker, because each one that starts costs time.
func TestS15_TheDefaultsOfVersion2(t *testing.T) {
	covers(t, "A2", "R34")
	b, e := own(t, "QUEEN_API_DEFAULTS=2")
	configureMerges(e)
	retryDelayActs(e)
	retryDelayEnds(e)
	repeat := nackRepeats(e)
	b.Kill()
	repeat(b.Restart(t))
}

func configureMerges(e *env) {
	q := e.queue()
	e.configure(q, `{"leaseTime":120}`)
	e.configure(q, `{"retryLimit":5}`).at("options").is("leaseTime", 120, "retryLimit", 5)
	replace := `{"queue":` + quote(q) + `,"mode":"replace","options":{"retryLimit":6}}`
	e.post("/api/v1/configure", replace).obj(200).at("options").is("leaseTime", 300, "retryLimit", 6)
}

func retryDelayActs(e *env) {
	q := e.queue()
	if warnings := e.configure(q, `{"retryDelay":200}`).list("warnings"); len(warnings) > 0 {
		e.Errorf("warning %s", warnings[0].text())
	}
	e.push(q, "p", "a")
	b, begun := e.pop(q), time.Now()
	accepted(e.ack("", b, "a=failed")...)
	b = e.popSoon(q).want("a")
	e.atLeast(begun, 200*time.Millisecond, "the retry delay")

	// With a delay of an hour, whatever is delivered has not waited for it.
	e.configure(q, `{"retryDelay":3600000,"retryLimit":9}`)
	accepted(e.ack("", b, "a=retry")...)
	b = e.pop(q).want("a")
	accepted(e.ackItems("", ackItem("a", b.pid(), b.lease, "failed", `"delayMs":0`))...)
	b = e.pop(q).want("a")
	e.configure(q, `{"redeliveryDelayMs":1}`)
	accepted(e.ack("", b, "a=failed")...)
	e.popSoon(q).want("a")
}

func retryDelayEnds(e *env) {
	q := e.queue()
	e.configure(q, `{"retryDelay":3600000}`)
	e.push(q, "p", "a")
	accepted(e.ack("", e.pop(q), "a=failed")...)
	e.popNone(q)
	e.pop(q, all("other")).want("a")
	e.configure(q, `{"retryDelay":0}`)
	e.pop(q).want("a").attempt(2)
}

// nackRepeats returns a function that checks the repetition once more.
func nackRepeats(e *env) (repeat func(*env)) {
	q := e.queue()
	e.configure(q, `{"retryDelay":0,"retryLimit":2}`)
	e.push(q, "p", "z")
	e.finish("", e.pop(q))
	e.push(q, "p", "a", "b", "c", "d")
	b := e.pop(q, "batch=4").want("a", "b", "c", "d")
	items := []string{"z=completed", "z=failed", "ghost=failed", "a=completed", "b=dlq", "c=failed", "d=completed"}
	first := e.ack("", b, items...)
	first[0].is("noop", true)
	refused(committed, first[1])
	refused(unresolvable, first[2])
	first[4].is("success", true, "dlq", true, "leaseReleased", true)
	repeat = func(e *env) {
		e.Helper()
		if again := e.ack("", b, items...); !slices.EqualFunc(first, again, func(x, y node) bool { return x.text() == y.text() }) {
			e.Errorf("the repetition got other results: %s", again[0].text())
		}
		if n := len(e.dlq(q)); n != 1 {
			e.Errorf("%d dead letters", n)
		}
	}
	repeat(e)
	refused(badLease, e.ack("", b, "c=completed")...)
	e.transact(txAck("", "c", b.pid(), b.lease, "failed")).is("success", false, "reason", "rejected_ack")
	next := e.pop(q, "batch=4").want("c", "d").attempt(1)
	repeat(e)
	e.leased(next.lease, true)
	return repeat
}

func TestS15_ByDefaultRetryDelayDoesNothingAndANackCannotBeRepeated(t *testing.T) {
	e := shared(t, "A2", "R34")
	q := e.queue()
	e.configure(q, `{"retryDelay":3600000}`)
	e.push(q, "p", "a")
	b := e.pop(q)
	accepted(e.ack("", b, "a=failed")...)
	refused(badLease, e.ack("", b, "a=failed")...)
	e.pop(q).want("a")
}

func TestS11_MaxBytesLimitsAWholeFetch(t *testing.T) {
	e := shared(t)
	q := e.queue()
	for _, p := range []string{"p1", "p2", "p3"} {
		e.push(q, p, "a", "b") // each payload has 9 bytes
	}
	f := func(members string, want ...int) {
		t.Helper()
		var got []int
		for _, n := range e.fetch(","+members, entry(q, "p1", 0), entry(q, "p2", 0), entry(q, "p3", 0)) {
			got = append(got, len(n.is("highWatermark", 2, "logStartOffset", 0).lacks("error").list("records")))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: records %v, want %v", members, got, want)
		}
	}
	f(`"maxBytes":null`, 2, 2, 2)
	f(`"maxBytes":54`, 2, 2, 2)
	f(`"maxBytes":27`, 2, 1, 0)
	f(`"maxBytes":18`, 2, 0, 0)
	f(`"maxBytes":1`, 1, 0, 0)
	f(`"maxBytes":0`, 1, 0, 0)
	e.post("/api/v1/fetch", `{"maxBytes":"all","entries":[]}`).obj(400)

	// More than maxBytes can never arrive, so the request does not wait for it.
	body := `{"maxBytes":10,"minBytes":1000,"maxWaitMs":30000,"entries":[` + entry(q, "p1", 0) + `]}`
	e.start("POST", "/api/v1/fetch", body).wait(10 * time.Second).obj(200)
}
