package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/backup"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/log"
	"queend/test/faultystore"
)

// offloadingServer has a queue q whose partition p has the offloaded messages "before a b" and the local one "x". The
// group g starts at a, and has not popped there.
type offloadingServer struct {
	*testServer
	broker  *broker.Broker
	bucket  *faultystore.Store
	reads   atomic.Int64      // of objects, since failReads
	replace *strings.Replacer // fills in a route, with :time as the start of g
}

func newOffloadingServer(t *testing.T) *offloadingServer {
	t.Parallel()
	h := &offloadingServer{testServer: serveWithout(t, withSQS), bucket: faultystore.New()}
	var now atomic.Int64
	now.Store(time.Now().Add(-48 * time.Hour).UnixMicro())
	cfg := engine.Config{Dir: t.TempDir(), Now: now.Load, Sync: log.SyncNever, DiskHighPct: 100, Manual: true}
	cfg.Objects.Store, cfg.Objects.URL = h.bucket, "test://"
	b, err := broker.Open(cfg)
	assert.NilError(t, err)
	h.broker = b
	h.server.Attach(b)
	t.Cleanup(func() {
		assert.Check(t, h.shutdown())
		if err := b.Close(context.Background()); !errors.Is(err, backup.ErrNotBackedUp) { // tests lose objects
			assert.Check(t, err)
		}
	})

	configured := h.do("POST", "/api/v1/configure", `{"queue":"q","options":{"offloadAfterSeconds":60}}`)
	assert.Assert(t, configured.status == 200 && !strings.Contains(configured.body, "no effect"), configured.body)
	h.push("q", "before")
	start := time.UnixMicro(now.Add(state.Second)).UTC().Format(time.RFC3339Nano)
	h.push("q", "a", "b")
	for range 2 { // the second round drops the ids
		now.Add(24*60*state.Minute - state.Second)
		b.Tick()
		assert.NilError(t, b.Maintain())
	}
	now.Add(10 * state.Minute)
	b.Tick()
	assert.NilError(t, b.Maintain())
	assert.Equal(t, b.Offloader.Status().Runs, 1)
	h.push("q", "x")
	h.do("GET", "/api/v1/pop/queue/q/partition/none?consumerGroup=g&subscriptionFrom="+start, "")
	pid := at(t, h.ask(200, "GET", "/api/v1/resources/queues/q", ""), "partitions", 0, "id").(string)
	h.replace = strings.NewReplacer(":queue", "q", ":partition", "p", ":group", "g", ":pid", pid, ":txn", "a", ":time", start,
		":ns", "n", ":name", "n", "*key", "k", "*timerKey", "k")
	return h
}

func (h *offloadingServer) failReads() {
	h.bucket.SetHook(func(_ context.Context, c faultystore.Call) faultystore.Fault {
		if strings.Contains(c.Key, "/cold/") {
			h.reads.Add(1)
			return faultystore.FailBefore
		}
		return faultystore.None
	})
}

// send makes a request that is written as "METHOD path body".
func (h *offloadingServer) send(request string) response {
	words := append(strings.SplitN(h.replace.Replace(request), " ", 3), "")
	return h.do(words[0], words[1], words[2])
}

// coldRequests need the offloaded messages of an offloadingServer.
var coldRequests = []string{
	"GET /api/v1/pop/queue/:queue?consumerGroup=new&subscriptionMode=all",
	"GET /api/v1/pop/queue/:queue/partition/:partition?consumerGroup=:group",
	"GET /api/v1/messages?from=2000-01-01T00:00:00Z",
	"GET /api/v1/messages?queue=:queue&transactionId=a",
	"GET /api/v1/messages?queue=:queue&contains=a",
	"GET /api/v1/messages/:pid/:txn",
	`POST /api/v1/fetch {"entries":[{"queue":"q","partition":"p","offset":0}]}`,
	`POST /api/v1/fetch/offsets {"entries":[{"queue":"q","partition":"p","timestamp":":time"}]}`,
	`POST /api/v1/consumer-groups/:group/queues/:queue/seek {"timestamp":":time"}`,
	`POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/skip`,
	`POST /api/v1/resources/queues/:queue/purge {"before":":time"}`,
	`POST /api/v1/ack {"consumerGroup":"g","partitionId":":pid","transactionId":"a"}`,
	`POST /api/v1/transaction {"operations":[{"type":"ack","consumerGroup":"g","partitionId":":pid","transactionId":"a"}]}`,
}

func TestOS25_RoutesThatNeedAFailingBucketAnswer503(t *testing.T) {
	h := newOffloadingServer(t)
	h.failReads()
	for _, request := range coldRequests {
		got := h.send(request)
		assert.Check(t, got.status == 503 && strings.Contains(got.body, `"code":"storage_unavailable"`) && got.header.Get("Retry-After") == "1",
			"%s: %d %s", request, got.status, got.body)
	}
	for _, request := range protocols {
		h.begin(request("ReceiveMessage", "")).fault(503, "ServiceUnavailable")
	}
	health := h.ask(200, "GET", "/health", "")
	is(t, health, "status", "degraded")
	is(t, at(t, health, "failing", 0), "operation", "object_read")
	assert.Assert(t, strings.Contains(at(t, h.ask(200, "GET", "/api/v1/system/bucket", ""), "offload", "error").(string), "injected"))

	public := guarded(t, "/health")
	public.server.Attach(h.broker)
	is(t, at(t, public.ask(200, "GET", "/health", ""), "failing", 0),
		"error", "the details are in the log, and are shown here with a token for all queues")
}

func TestOS27_NoOtherReadingRouteReadsAnObject(t *testing.T) {
	h := newOffloadingServer(t)
	h.ask(200, "POST", "/api/v1/configure", `{"queue":"q","mode":"merge","options":{"delayedProcessing":200000}}`) // ages now decide states
	h.ask(201, "POST", "/api/v1/ephemeral/configure", `{"queue":"q"}`)
	h.failReads()
	requests := []string{
		"GET /api/v1/resources/queues/:queue/depth?group=:group", "GET /api/v1/consumer-groups/lagging?minLagSeconds=1",
		"GET /api/v1/consumer-groups/:group/queues/:queue/partitions?sort=age", "GET /api/v1/backlog?queue=:queue",
		`POST /api/v1/fetch {"entries":[{"queue":"q","partition":"p","offset":3}]}`,
		`POST /api/v1/partitions/changed {"entries":[{"queue":"q"}]}`,
	}
	for route := range routeCases {
		if strings.Contains(route, "/erasures/") { // there is none
			continue
		}
		if strings.HasPrefix(route, "GET /api/v1/jobs/:queue/:txn") { // it names an offloaded job
			continue
		}
		if strings.HasPrefix(route, "GET ") && !strings.Contains(route, "/pop") && !strings.HasPrefix(route, "GET /api/v1/messages") {
			requests = append(requests, route)
		}
	}
	for _, request := range requests {
		got := h.send(request)
		aboutQueue := strings.Contains(request, "/queues") && !strings.Contains(request, "/flow") || strings.HasPrefix(request, "POST")
		assert.Check(t, got.status == 200 || got.status < 500 && !aboutQueue, "%s: %d %s", request, got.status, got.body)
		assert.Check(t, h.reads.Swap(0) == 0, "%s has read an object", request)
	}
	h.begin(sqsForm("GetQueueAttributes", "&AttributeName.1=All")).expect(200, "ApproximateNumberOfMessages")
	h.do("GET", "/api/v1/pop/queue/q/partition/none?consumerGroup=new", "")
	h.ask(200, "DELETE", "/api/v1/consumer-groups/g/queues/q?deleteMetadata=true", "")
	h.ask(201, "POST", "/api/v1/push",
		`{"items":[{"queue":"q","partition":"p","transactionId":"later","payload":1,"delayMs":60000}]}`)
	is(t, h.ask(200, "GET", "/api/v1/jobs/q/later?partition=p", ""), "state", "scheduled")
	assert.Equal(t, h.reads.Load(), int64(0))
}

func TestOS34_OffloadedBytesAndLostObjectsAreShown(t *testing.T) {
	h := newOffloadingServer(t)
	offload := at(t, h.ask(200, "GET", "/api/v1/system/bucket", ""), "offload")
	keys(t, offload, "coldBytes objects objectBytes eligibleBytes")
	cold := at(t, offload, "coldBytes")
	assert.Assert(t, cold.(float64) > 0)
	is(t, h.ask(200, "GET", "/api/v1/resources/queues/q", ""), "offloadedBytes", cold)
	is(t, at(t, h.ask(200, "GET", "/api/v1/backlog", ""), "queues", 0), "offloadedBytes", cold)

	var object string
	for _, key := range h.bucket.Keys() {
		if strings.Contains(key, "/cold/") {
			object = key
			h.bucket.Remove(key)
		}
	}
	assert.Equal(t, h.send("GET /api/v1/messages/:pid/:txn").status, 500)
	health := h.ask(200, "GET", "/health", "")
	is(t, health, "status", "degraded")
	assert.Assert(t, strings.Contains(at(t, health, "lost", 0).(string), object))
	is(t, at(t, h.ask(200, "GET", "/api/v1/system/bucket", ""), "offload"), "lostObjects", 1, "lost", at(t, health, "lost"))
	page := h.scraped()
	for _, sample := range []string{
		fmt.Sprint("cold_bytes ", cold), fmt.Sprint("object_bytes ", at(t, offload, "objectBytes")), "objects 1", "runs 1", "lost_objects 1",
		"cache_hits_total 0", "cache_misses_total 1", "eligible_bytes 0", "kept_bytes 0",
	} {
		hasLine(t, page, "queend_offload_"+sample)
	}
}

func TestOffloadingWithoutABucketGetsAWarning(t *testing.T) {
	got := served(t).ask(200, "POST", "/api/v1/configure", `{"queue":"q","options":{"offloadAfterSeconds":60}}`)
	assert.Assert(t, strings.Contains(at(t, got, "warnings", 0).(string), "QUEEN_OBJECT_URL"))
}

func TestAFollowerPassesOnThatTheBucketIsUnavailable(t *testing.T) {
	follower := newMember(t)
	scriptedLeader(t, follower, func(c net.Conn, _ *http.Request) {
		const body = `{"code":"storage_unavailable"}`
		reply(t, c, fmt.Sprintf("HTTP/1.1 503 Service Unavailable\r\nX-Queen-Code: storage_unavailable\r\nRetry-After: 1\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
	})
	got := follower.do("GET", "/api/v1/pop/queue/q", "")
	assert.Assert(t, got.status == 503 && got.header.Get("Retry-After") == "1" && strings.Contains(got.body, "storage_unavailable"), "%+v", got)
}
