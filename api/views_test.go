package api

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"queend/internal/state"
)

// servedWithClock is served with a clock that moves only when later is called.
func servedWithClock(t *testing.T) (h *testServer, later func(micros int64)) {
	var now atomic.Int64
	now.Store(time.Date(2026, 1, 31, 9, 30, 10, 0, time.UTC).UnixMicro())
	return servedAt(t, now.Load, func(c *Config) { c.Now = now.Load }), func(micros int64) { now.Add(micros) }
}

func TestMessagesThatAPopWouldNotGetAreNotReady(t *testing.T) {
	h, later := servedWithClock(t)
	depth := func(queue, params string) any {
		return h.ask(200, "GET", "/api/v1/resources/queues/"+queue+"/depth?"+params, "")
	}
	h.push("retried", "a", "b", "c")
	popped := at(t, h.ask(200, "GET", "/api/v1/pop/queue/retried/partition/p?consumerGroup=g&subscriptionMode=all", ""), "messages", 0)
	h.ask(200, "POST", "/api/v1/ack", fmt.Sprintf(`{"transactionId":"a","partitionId":%q,"consumerGroup":"g","status":"failed","delayMs":5000}`, at(t, popped, "partitionId")))
	for _, params := range []string{"group=g", ""} {
		is(t, depth("retried", params), "pending", 3, "ready", 0, "delayed", 3, "partitionsReady", 0, "effectiveReady", 0)
	}
	is(t, at(t, h.ask(200, "GET", "/api/v1/analytics/partition-liveness", ""), "queues", 0), "readyCount", 0)

	h.ask(200, "POST", "/api/v1/configure", `{"queue":"delayed","options":{"delayedProcessing":5}}`)
	h.ask(200, "POST", "/api/v1/configure", `{"queue":"window","options":{"windowBuffer":5}}`)
	for _, queue := range []string{"delayed", "window"} {
		h.push(queue, "a", "b")
		is(t, depth(queue, ""), "pending", 2, "ready", 0, "delayed", 2)
	}

	later(6 * state.Second)
	h.push("delayed", "c")
	is(t, depth("retried", "group=g"), "ready", 3, "partitionsReady", 1)
	is(t, depth("delayed", ""), "ready", 2, "delayed", 1)
	is(t, depth("window", ""), "ready", 2)
	is(t, at(t, h.ask(200, "GET", "/api/v1/analytics/partition-liveness?queue=retried", ""), "queues", 0), "readyCount", 1)
}

func TestAMessageThatEveryGroupHasPassedIsCompleted(t *testing.T) {
	h := served(t)
	h.push("q", "a", "b", "c")
	statuses := func(params string) (got string) {
		messages, _ := at(t, h.ask(200, "GET", "/api/v1/messages?queue=q&"+params, ""), "messages").([]any)
		for _, m := range messages {
			got += fmt.Sprint(at(t, m, "transactionId"), "=", at(t, m, "status"), " ")
		}
		return got
	}
	h.pop("q", "consumerGroup=fast&subscriptionMode=all&autoAck=true")
	popped := h.pop("q", "consumerGroup=slow&subscriptionMode=all&autoAck=true&batch=2")
	h.do("GET", "/api/v1/pop/queue/q?consumerGroup=late&subscriptionMode=new", "")
	for params, want := range map[string]string{
		"": "c=pending b=completed a=completed ", "status=pending": "c=pending ", "status=completed": "b=completed a=completed ",
	} {
		if got := statuses(params); got != want {
			t.Errorf("%q: %q, want %q", params, got, want)
		}
	}
	is(t, h.ask(200, "GET", fmt.Sprint("/api/v1/messages/", at(t, popped, "partitionId"), "/b"), ""), "status", "completed")

	h.pop("q", "autoAck=true&batch=1") // from now on the cursor of queue mode decides
	if got, want := statuses(""), "c=pending b=pending a=completed "; got != want {
		t.Errorf("with queue mode: %q, want %q", got, want)
	}
}

func TestDashboardsGetTheirMetricsAndTheNewestBucketFirst(t *testing.T) {
	h, later := servedWithClock(t)
	later(state.Second)
	h.push("q", "a")
	h.fail(h.pop("q", ""), 0, "", "no stock")
	h.ask(200, "GET", "/api/v1/analytics/system-metrics", "") // takes a sample in this minute
	later(state.Minute)
	h.push("q", "b", "c")
	h.pop("q", "")
	const older, newer = "2026-01-31T09:30:00Z", "2026-01-31T09:31:00Z"

	status := h.ask(200, "GET", "/api/v1/status", "")
	is(t, at(t, status, "throughput", 0), "timestamp", newer, "dlqCount", 0)
	is(t, at(t, status, "throughput", 1), "timestamp", older, "dlqCount", 1)
	for _, key := range []string{"queenCpuUserPct", "queenCpuSysPct", "queenRssMb"} {
		if _, isNumber := at(t, status, "throughput", 1, key).(float64); !isNumber {
			t.Errorf("%s is no number", key)
		}
	}
	is(t, at(t, status, "messages", "requests"), "pop", 2)
	is(t, at(t, status, "messages", "batchEfficiency"), "pop", 1.5)
	is(t, at(t, status, "leases"), "partitionsWithLeases", 1)
	is(t, at(t, status, "queues", 0), "id", at(t, h.ask(200, "GET", "/api/v1/resources/queues/q", ""), "id"), "partitions", 1, "totalConsumed", 0)

	workers := h.ask(200, "GET", "/api/v1/analytics/worker-metrics", "")
	is(t, at(t, workers, "timeSeries", 0), "timestamp", newer, "pushMessages", 2, "pushPerSecond", 0.03, "pushRequests", 1, "popRequests", 1)
	is(t, at(t, workers, "timeSeries", 1), "ackMessages", 1, "ackPerSecond", 0.02, "ackRequests", 1, "ackSuccess", 0)
	is(t, at(t, workers, "summary"), "totalPushMessages", 3, "totalPopMessages", 3, "totalAckMessages", 1,
		"totalPushRequests", 2, "totalPopRequests", 2, "totalAckRequests", 1, "totalDlq", 1)
	is(t, at(t, workers, "queues", 0), "queueName", "q", "popCount", 3)
	is(t, at(t, workers, "workers", 0), "lastSeen", "2026-01-31T09:31:11.000Z")

	is(t, at(t, h.ask(200, "GET", "/api/v1/analytics/queue-lag", ""), 0), "bucketTime", newer)
	is(t, at(t, h.ask(200, "GET", "/api/v1/analytics/queue-ops", ""), "series", 0), "bucket", older)

	series := at(t, h.ask(200, "GET", "/api/v1/analytics/system-metrics", ""), "replicas", 0, "timeSeries")
	for i, bucket := range []string{older, newer} {
		is(t, at(t, series, i), "timestamp", bucket)
		keys(t, at(t, series, i, "metrics", "cpu", "user_us"), "avg min max last")
		if rss, _ := at(t, series, i, "metrics", "memory", "rss_bytes", "avg").(float64); rss < 1<<20 {
			t.Errorf("%v bytes are resident", rss)
		}
	}

	is(t, at(t, h.ask(200, "GET", "/api/v1/status/queues/q", ""), "partitions", 0), "name", "p")
	is(t, h.ask(200, "GET", "/api/v1/status/queues/q?includePartitions=false", ""), "partitions", "[]")
}
