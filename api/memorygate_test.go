package api

import (
	"context"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/log"
	"queend/test/binaryform"
)

// servedWithFullMemory serves a broker that has the queue q with the partition p, and no memory for more.
func servedWithFullMemory(t *testing.T) *testServer {
	config := engine.Config{
		Dir: t.TempDir(), Now: func() int64 { return time.Now().UnixMicro() }, Sync: log.SyncNever, DiskHighPct: 100,
	}
	b, err := broker.Open(config)
	assert.NilError(t, err)
	items := []produce.PushItem{{Queue: "q", Partition: "p", Payload: []byte("1")}}
	_, err = b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, items)
	assert.NilError(t, err)
	assert.NilError(t, b.Close(t.Context()))

	config.MemoryBytes = 100 << 30
	config.MeasureHeap = func(bool) (int64, uint64) { return 75 << 30, 1 }
	b, err = broker.Open(config)
	assert.NilError(t, err)
	h := serveWithout(t, withSQS)
	h.server.Attach(b)
	t.Cleanup(func() {
		assert.NilError(t, h.shutdown())
		assert.NilError(t, b.Close(context.Background()))
	})
	return h
}

func TestAFullMemoryAsksClientsToRetry(t *testing.T) {
	h := servedWithFullMemory(t)
	const items = `"items":[{"queue":"q","partition":"new","payload":1}]`
	const timer = `{"op":"schedule","queue":"q","timerKey":"k","txn":"t","delayMs":1000,"payload":"MQ=="}`
	for _, request := range []string{
		request11("POST", "/api/v1/push", `{`+items+`}`),
		request11("POST", "/api/v1/transaction", `{"operations":[{"type":"push",`+items+`}]}`),
		request11("POST", "/api/v1/timers", `{"operations":[`+timer+`]}`),
		request11("POST", "/api/v1/configure", `{"queue":"other"}`),
		request11("GET", "/api/v1/pop/queue/other", ""),
	} {
		got := h.begin(request).expect(503, "memory_full", "partitionIdleSeconds")
		assert.Assert(t, got.header.Get("Retry-After") != "", request)
	}
	h.begin(sqsJSON("SendMessage", `,"MessageBody":"a","DelaySeconds":9`)).fault(503, "ServiceUnavailable")
	h.ask(201, "POST", "/api/v1/push", `{"items":[{"queue":"q","partition":"p","payload":1}]}`)
	h.ask(200, "GET", "/api/v1/pop/queue/q", "")
	hasLine(t, h.scraped(), `queend_refused_total{operation="push",reason="memory_full"} 1`)
}

func TestAFullMemoryIsReported(t *testing.T) {
	h := servedWithFullMemory(t)
	h.begin(request11("GET", "/health", "")).expect(200, "degraded", `"memory":{"usedPct":75,"level":"full","warning":`)
	h.begin(request11("GET", "/api/v1/backlog", "")).expect(200, "memoryWarning")
	hasLine(t, h.scraped(), "queend_memory_level 2")
}

func TestAFullMemoryRefusesABinaryPushToANewPartition(t *testing.T) {
	h := servedWithFullMemory(t)
	known := binaryform.Message{Queue: "q", Partition: "p", ID: [16]byte{1}, Payload: "1"}
	added := binaryform.Message{Queue: "q", Partition: "new", ID: [16]byte{1}, Payload: "1"}
	for _, flags := range []byte{0, binaryform.Zstd, binaryform.Framed | binaryform.Counts} {
		got := h.begin(binaryPush(flags, known, added)).expect(503, "memory_full", "partitionIdleSeconds")
		assert.Assert(t, got.header.Get("Retry-After") != "")
	}
	h.begin(binaryPush(0, known)).expect(201, `"offset":1`)
}
