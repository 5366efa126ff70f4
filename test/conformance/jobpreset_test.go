package conformance

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

func TestS5_ConfigureTakesOnlyThePresetJobs(t *testing.T) {
	e := shared(t)
	q := e.queue()
	body := func(members string) string { return `{"queue":` + quote(q) + "," + members + "}" }
	for _, bad := range []string{`"preset":"job"`, `"preset":""`, `"preset":true`, `"options":{"preset":"jobs"}`} {
		e.post("/api/v1/configure", body(bad)).obj(http.StatusBadRequest)
	}
	e.get("/api/v1/resources/queues/" + q).obj(http.StatusNotFound)
	options := e.post("/api/v1/configure", body(`"retryLimit":4,"preset":"jobs"`)).obj(http.StatusOK).at("options")
	options.is("delivery", "parallel", "retryLimit", 4, "maxDeliveries", 5)
}

// presetRequests has every request that can ask for a job queue.
var presetRequests = map[string]func(e *env, q, preset string) reply{
	"push": func(e *env, q, preset string) reply {
		return e.post("/api/v1/push", `{"items":[`+presetItem(q, preset, "")+`]}`)
	},
	"large push": func(e *env, q, preset string) reply {
		one := presetItem(q, preset, "")
		return e.post("/api/v1/push", `{"items":[`+strings.Repeat(one+",", 4100)+one+`]}`)
	},
	"delayed push": func(e *env, q, preset string) reply {
		return e.post("/api/v1/push", `{"items":[`+presetItem(q, preset, `,"delayMs":600000`)+`]}`)
	},
	"transaction": func(e *env, q, preset string) reply {
		return e.post("/api/v1/transaction",
			`{"operations":[`+txPush(presetItem(q, preset, ""))+`],"timers":[`+presetTimer(q, preset)+`]}`)
	},
	"timer": func(e *env, q, preset string) reply {
		return e.post("/api/v1/timers", `{"operations":[`+presetTimer(q, preset)+`]}`)
	},
	"pop": func(e *env, q, preset string) reply { return e.get(popPath(q, "preset="+preset)) },
	"pop from a partition": func(e *env, q, preset string) reply {
		return e.get("/api/v1/pop/queue/" + q + "/partition/p?preset=" + preset)
	},
}

func presetItem(q, preset, more string) string {
	return `{"queue":` + quote(q) + `,"payload":1,"preset":` + quote(preset) + more + `}`
}

func presetTimer(q, preset string) string {
	return `{"op":"schedule","queue":` + quote(q) + `,"timerKey":"k","txn":"t","delayMs":600000,"payload":"MQ==",` +
		`"preset":` + quote(preset) + `}`
}

func TestS4_ARequestWithThePresetCreatesAJobQueueAndChangesNoOther(t *testing.T) {
	e := shared(t)
	for name, send := range presetRequests {
		fresh, ordered := e.queue(), e.queue()
		assert.Equal(t, send(e, fresh, "job").status, http.StatusBadRequest, name)
		e.get("/api/v1/resources/queues/" + fresh).obj(http.StatusNotFound)
		assert.Assert(t, send(e, fresh, "jobs").status < 300, name)
		e.detail(fresh).at("options").is("delivery", "parallel", "retryLimit", 10)

		e.configure(ordered, `{"delivery":"ordered"}`)
		assert.Assert(t, send(e, ordered, "jobs").status < 300, name)
		e.detail(ordered).at("options").is("retryLimit", 3)
	}
}

func TestJ1_ATestOfAnApplicationSkipsADelay(t *testing.T) {
	record(t)
	b := newBroker(t)
	b.Data, b.Defaults, b.Launcher = "", nil, []string{"/bin/sh", "-c", `exec "$0" serve -temporary`}
	assert.NilError(t, b.Start())
	e := newEnv(t, b.URL)
	const drain = `{"queues":[{"queue":"q"}],"timeoutMs":1}`
	e.post("/api/v1/push", `{"items":[`+presetItem("q", "jobs", `,"delayMs":600000`)+`]}`)
	e.popNone("q")
	e.post("/api/v1/test/drain", drain).obj(http.StatusOK).is("empty", true)
	e.post("/api/v1/test/clock", `{"advanceMs":600000}`).obj(http.StatusOK)
	e.post("/api/v1/test/drain", drain).obj(http.StatusOK).is("empty", false)
}

func TestS4_AWorkerIsToldIfItsConcurrencyHasNoEffect(t *testing.T) {
	e := shared(t)
	warning := func(options, partition, concurrency string, ids ...string) string {
		q := e.queue()
		e.configure(q, options)
		e.push(q, partition, ids...)
		return e.get(popPath(q, "batch=1", "concurrency="+concurrency)).header.Get("X-Queen-Warning")
	}
	assert.Assert(t, strings.Contains(warning(`{}`, "Default", "10", "a", "b"), "one at a time"))
	assert.Equal(t, warning(`{}`, "Default", "1", "a", "b"), "")
	assert.Equal(t, warning(`{}`, "Default", "10", "a"), "")
	assert.Equal(t, warning(`{}`, "ann", "10", "a", "b"), "")
	assert.Equal(t, warning(`{"delivery":"parallel"}`, "Default", "10", "a", "b"), "")
}

func TestR26_TheRetryLimitOfAnAckReplacesThatOfTheQueue(t *testing.T) {
	e := shared(t)
	for _, delivery := range []string{"ordered", "parallel"} {
		for _, limit := range []int{0, 2} {
			q := e.queue()
			e.configure(q, `{"retryLimit":1,"retryDelay":0,"delivery":`+quote(delivery)+`}`)
			e.push(q, "Default", "a")
			for failures := range limit + 1 {
				b := e.pop(q).want("a")
				fail := func(limit string) node {
					return e.ackItems("", ackItem("a", b.pid(), b.lease, "failed", `"retryLimit":`+limit))[0]
				}
				fail("-1").is("success", false)
				fail(strconv.Itoa(limit)).is("success", true, "dlq", failures == limit)
			}
		}
	}
}

func TestR111_ATransactionCanDropItsDuplicates(t *testing.T) {
	e := shared(t)
	q, b := taken(e, "a")
	out := e.queue()
	e.push(out, "p", "old")
	transact := func(onDuplicate string) reply {
		return e.post("/api/v1/transaction", `{"onDuplicate":`+quote(onDuplicate)+`,"operations":[`+
			txAck("", "a", b.pid(), b.lease, "completed")+","+txPush(item(out, "p", "old", "1"),
			item(out, "p", "new", "2"))+`]}`)
	}
	transact("skip").obj(http.StatusBadRequest)
	transact("rollback").obj(http.StatusOK).is("success", false, "reason", "duplicate")
	done := transact("drop").obj(http.StatusOK)
	done.is("success", true)
	done.at("results").list()[1].is("duplicate", true)
	e.pop(out).want("old", "new")
	assert.Equal(t, e.pending(q, ""), int64(0))
}
