package api

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/log"
)

// servedAfterStep returns a server whose machine has booted in 2001, and has then corrected its clock.
func servedAfterStep(t *testing.T) *testServer {
	const bootedAt = 1_000_000_000 * state.Second
	start, corrected := time.Now(), new(atomic.Bool)
	now := func() int64 { return bootedAt + time.Since(start).Microseconds() }
	h := serveWithout(t, func(c *Config) { c.Now = now })
	b, err := broker.Open(engine.Config{
		Dir: t.TempDir(), Now: now, Sync: log.SyncNever, DiskHighPct: 100, HistoryDays: 1,
		Wall: func() int64 {
			if corrected.Load() {
				return time.Now().UnixMicro()
			}
			return now()
		},
	})
	assert.NilError(t, err)
	corrected.Store(true)
	assert.NilError(t, b.Timers.Fire())
	h.server.Attach(b)
	t.Cleanup(func() {
		assert.Check(t, h.shutdown())
		assert.Check(t, b.Close(context.Background()))
	})
	return h
}

func TestA18_NoRouteShowsTheSteadyTime(t *testing.T) {
	h := servedAfterStep(t)
	since := time.Now().Add(-time.Millisecond).UTC().Format(time.RFC3339Nano)
	steady, wall := regexp.MustCompile(`.{0,30}2001-\d\d-\d\dT`), regexp.MustCompile(`20[2-9]\d-\d\d-\d\dT`)
	dated := 0
	send := func(method, path, body string) string {
		t.Helper()
		got := h.do(method, path, body, "X-Queen-Audit", "true")
		assert.Check(t, method == "GET" || got.status < 300, "%s %s: %d %s", method, path, got.status, got.body)
		assert.Check(t, !steady.MatchString(string(got.body)), "%s %s: %s", method, path, steady.FindString(string(got.body)))
		if wall.MatchString(string(got.body)) {
			dated++
		}
		return string(got.body)
	}

	h.push("q", "dead", "t", "waiting")
	first := at(t, h.pop("q", "consumerGroup=g&subscriptionFrom="+since), "messages", 0)
	partition := fmt.Sprint(at(t, first, "partitionId"))
	send("POST", "/api/v1/ack", `{"transactionId":"dead","partitionId":"`+partition+`","consumerGroup":"g","status":"dlq","error":"e"}`)
	lease := fmt.Sprint(at(t, h.pop("q", "consumerGroup=g"), "leaseId"))
	query := at(t, h.ask(200, "POST", "/streams/v1/queries", `{"name":"s","source_queue":"q","config_hash":"h"}`), "query_id")
	address := fmt.Sprintf(`{"query_id":%q,"partition_id":%q`, query, partition)
	for _, request := range []string{
		`/api/v1/lease/` + lease + `/extend {"seconds":60}`,
		`/api/v1/push {"items":[{"queue":"q","payload":1,"delayMs":60000}]}`,
		`/api/v1/timers [{"op":"schedule","queue":"q","timerKey":"k","txn":"x","payload":"MQ==","delayMs":60000}]`,
		`/api/v1/kv [{"op":"put","ns":"n","key":"k","value":1,"ttlSeconds":60}]`,
		`/api/v1/kv [{"op":"get","ns":"n","key":"k"},{"op":"getPrefix","ns":"n","prefix":"k"}]`,
		`/api/v1/transaction {"kv":[{"op":"get","ns":"n","key":"k"}]}`,
		`/api/v1/resources/kv/list {"namespace":"n"}`,
		`/api/v1/locks [{"op":"acquire","name":"l","owner":"o","ttlSeconds":60}]`,
		`/api/v1/locks [{"op":"renew","name":"l","owner":"o","token":1,"ttlSeconds":60}]`,
		`/api/v1/locks [{"op":"get","name":"l"}]`,
		`/api/v1/traces {"transactionId":"t","partitionId":"` + partition + `","traceNames":["n"],"data":{}}`,
		`/api/v1/fetch {"entries":[{"queue":"q","partition":"p","offset":0}]}`,
		`/api/v1/fetch/offsets {"entries":[{"queue":"q","partition":"p","timestamp":"` + since + `"}]}`,
		`/api/v1/partitions/changed {"entries":[{"queue":"q","since":"` + since + `"}]}`,
		`/api/v1/resources/queues/q/purge {"dryRun":true}`,
		`/api/v1/consumer-groups/g/queues/q/pause {"seconds":60}`,
		`/api/v1/stats/refresh {}`,
		`/streams/v1/cycle ` + address + `,"state_ops":[{"type":"upsert","key":"k","value":1}]}`,
		`/streams/v1/state/get ` + address + `}`,
	} {
		path, body, _ := strings.Cut(request, " ")
		send("POST", path, body)
	}

	names := strings.NewReplacer(":queue", "q", ":group", "g", ":pid", partition, ":partition", "p", ":txn", "t",
		":name", "n", ":ns", "n", "*key", "k", "*timerKey", "k")
	for _, r := range routes() {
		if path := names.Replace(r.Pattern); r.Method == "GET" && !strings.HasSuffix(path, "/backup") && !strings.HasSuffix(path, ".json") {
			send("GET", path, "")
			send("GET", path+"?queue=q", "")
		}
	}
	assert.Assert(t, dated > 70, "only %d responses have a time", dated)

	for _, path := range []string{"messages?queue=q", "dlq?queue=q", "audit?limit=1"} {
		assert.Check(t, wall.MatchString(send("GET", "/api/v1/"+path+"&from="+since, "")), "%s finds nothing from a time", path)
	}
}

func TestA18_HealthAndMetricsShowAStep(t *testing.T) {
	assert.Assert(t, !strings.Contains(string(served(t).do("GET", "/health", "").body), "clock"))
	h := servedAfterStep(t)
	health := h.ask(200, "GET", "/health", "")
	offset, _ := at(t, health, "clock", "offsetSeconds").(float64)
	assert.Assert(t, time.Since(time.Unix(1_000_000_000+int64(offset), 0)).Abs() < time.Minute, "%v", health)
	is(t, at(t, health, "clock"), "lastStepSeconds", offset)
	assert.Assert(t, cmp.Regexp(`\nqueend_clock_offset_seconds [1-9]\.\d+e\+0[89]\n`, string(h.do("GET", "/metrics/prometheus", "").body)))
}
