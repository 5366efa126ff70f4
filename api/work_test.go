package api

import (
	"fmt"
	"sync/atomic"
	"testing"

	"queend/internal/state"
)

func TestTheMetricsOfAQueueShowOutcomesWaitsAndRunTimes(t *testing.T) {
	for _, delivery := range []string{"ordered", "parallel"} {
		var now atomic.Int64
		now.Store(1_700_000_000 * state.Second)
		h := servedAt(t, now.Load)
		h.ask(200, "POST", "/api/v1/configure", `{"queue":"q","options":{"retryLimit":1,"delivery":"`+delivery+`"}}`)
		h.ask(201, "POST", "/api/v1/push", `{"items":[{"queue":"q","payload":0,"ttlSeconds":1},
			{"queue":"q","payload":1},{"queue":"q","payload":2},{"queue":"q","payload":3,"transactionId":"last"}]}`)
		h.ask(200, "POST", "/api/v1/jobs/q/last/cancel", `{}`)
		now.Add(20 * state.Second)
		for _, status := range []string{"completed", "retry", "failed", "failed"} {
			m := at(t, h.pop("q", "batch=1"), "messages", 0)
			now.Add(2 * state.Second)
			ack := fmt.Sprintf(`{"transactionId":%q,"partitionId":%q,"leaseId":%q,"status":%q}`,
				at(t, m, "transactionId"), at(t, m, "partitionId"), at(t, m, "leaseId"), status)
			h.ask(200, "POST", "/api/v1/ack", ack)
			h.ask(200, "POST", "/api/v1/ack", ack) // a repetition counts for nothing
		}
		lines := h.scraped()
		for _, outcome := range []string{"completed", "retried", "postponed", "failed", "expired", "cancelled"} {
			hasLine(t, lines, `queend_queue_jobs_total{outcome="`+outcome+`",queue="q"} 1`)
		}
		hasLine(t, lines, `queend_queue_wait_seconds_bucket{queue="q",le="10"} 0`)
		hasLine(t, lines, `queend_queue_wait_seconds_bucket{queue="q",le="30"} 2`)
		hasLine(t, lines, `queend_queue_wait_seconds_count{queue="q"} 2`)
		hasLine(t, lines, `queend_queue_run_seconds_bucket{queue="q",le="1"} 0`)
		hasLine(t, lines, `queend_queue_run_seconds_bucket{queue="q",le="2.5"} 4`)
	}
}

func TestAJobThatIsCancelledWhileItRunsCountsOnce(t *testing.T) {
	for _, delivery := range []string{"ordered", "parallel"} {
		h := served(t)
		h.ask(200, "POST", "/api/v1/configure", `{"queue":"q","options":{"delivery":"`+delivery+`"}}`)
		for _, status := range []string{"completed", "retry"} {
			h.push("q", status)
			m := at(t, h.pop("q", "batch=1"), "messages", 0)
			h.ask(200, "POST", "/api/v1/jobs/q/"+status+"/cancel?partition=p", `{}`)
			h.ask(200, "POST", "/api/v1/ack", fmt.Sprintf(
				`{"transactionId":%[1]q,"status":%[1]q,"partitionId":%q,"leaseId":%q}`,
				status, at(t, m, "partitionId"), at(t, m, "leaseId")))
		}
		lines := h.scraped()
		hasLine(t, lines, `queend_queue_jobs_total{outcome="completed",queue="q"} 1`)
		hasLine(t, lines, `queend_queue_jobs_total{outcome="cancelled",queue="q"} 1`)
		hasLine(t, lines, `queend_queue_jobs_total{outcome="postponed",queue="q"} 0`)
	}
}

func TestTheMetricsCountEveryMessageThatOneAckCompletes(t *testing.T) {
	h := served(t)
	h.push("q", "a", "b", "c", "d")
	m := at(t, h.pop("q", "batch=3"), "messages", 2)
	h.ask(200, "POST", "/api/v1/ack", fmt.Sprintf(`{"transactionId":"c","partitionId":%q,"leaseId":%q}`,
		at(t, m, "partitionId"), at(t, m, "leaseId")))
	h.pop("q", "autoAck=true")
	lines := h.scraped()
	hasLine(t, lines, `queend_queue_jobs_total{outcome="completed",queue="q"} 4`)
	hasLine(t, lines, `queend_queue_run_seconds_count{queue="q"} 3`)
}
