package api

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"
)

func TestABrokerThatKeepsItsDataHasNoRoutesForTests(t *testing.T) {
	h := served(t)
	h.ask(409, "POST", "/api/v1/test/clock", `{"advanceMs":1}`)
	h.ask(409, "POST", "/api/v1/test/drain", `{"queues":[{"queue":"q"}]}`)
}

func TestATestCanSkipDelaysAndWaitForEmptyQueues(t *testing.T) {
	const day = 86_400_000
	for _, partition := range []string{"Default", "ann"} {
		var ahead atomic.Int64
		h := servedAt(t, func() int64 { return time.Now().UnixMicro() + ahead.Load() },
			func(c *Config) { c.AdvanceClock = func(micros int64) { ahead.Add(micros) } })
		isEmpty := func(want bool) {
			t.Helper()
			is(t, h.ask(200, "POST", "/api/v1/test/drain", `{"queues":[{"queue":"q"}],"timeoutMs":10}`), "empty", want)
		}
		advance := func(ms int) { h.ask(200, "POST", "/api/v1/test/clock", fmt.Sprintf(`{"advanceMs":%d}`, ms)) }
		run := func(outcome string) {
			t.Helper()
			isEmpty(false)
			m := at(t, h.pop("q", ""), "messages", 0)
			isEmpty(false)
			h.ask(200, "POST", "/api/v1/ack", fmt.Sprintf(`{"transactionId":%q,"partitionId":%q,"leaseId":%q,%s}`,
				at(t, m, "transactionId"), at(t, m, "partitionId"), at(t, m, "leaseId"), outcome))
			isEmpty(true)
		}
		h.ask(201, "POST", "/api/v1/push",
			fmt.Sprintf(`{"items":[{"queue":"q","partition":%q,"payload":1,"preset":"jobs","delayMs":%d}]}`, partition,
				2*day))
		isEmpty(false) // its worker has not popped yet
		h.do("GET", "/api/v1/pop/queue/q", "")
		advance(day)
		isEmpty(true)
		advance(day)
		run(fmt.Sprintf(`"status":"retry","delayMs":%d`, 80*day))
		advance(79 * day)
		isEmpty(true)
		advance(day + 75_000) // with the most jitter
		run(`"status":"completed"`)
		h.ask(400, "POST", "/api/v1/test/clock", `{"advanceMs":-1}`)
		h.ask(400, "POST", "/api/v1/test/drain", `{"queues":[]}`)
	}
}
