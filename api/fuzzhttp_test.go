package api

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"log/slog"
	"math"
	"net"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
	"github.com/valyala/fasthttp"

	"queend/internal/auth"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/log"
)

// fuzzServer is the API with a broker but without a socket. It is rebuilt periodically, or the
// names that the fuzzer invents would pile up.
type fuzzServer struct {
	auth     *Auth
	parent   string
	dir      string
	server   *Server
	broker   *broker.Broker
	log      lockedBuffer
	pid      string // of a partition that has messages
	requests int
}

func newFuzzServer(f *testing.F, a *Auth) *fuzzServer {
	h := &fuzzServer{parent: f.TempDir(), auth: a}
	h.build()
	f.Cleanup(h.tearDown)
	return h
}

// must is for errors that the fuzzer's input cannot cause.
func (h *fuzzServer) must(err error) {
	if err != nil {
		panic(err)
	}
}

func (h *fuzzServer) build() {
	var err error
	h.dir, err = os.MkdirTemp(h.parent, "")
	h.must(err)
	now := func() int64 { return 1_700_000_000_000_000 }
	h.broker, err = broker.Open(engine.Config{
		Dir: h.dir + "/data", Now: now, Manual: true, Sync: log.SyncNever, DiskHighPct: 100, Log: slog.New(slog.DiscardHandler),
		OnFail: func(err error) { panic(err) },
	})
	h.must(err)
	h.server, err = New(Config{Log: slog.New(slog.NewTextHandler(&h.log, &slog.HandlerOptions{Level: slog.LevelError})), Auth: h.auth, Now: now})
	h.must(err)
	h.server.Attach(h.broker)
	h.seed()
	// No request may park, because the clock does not advance.
	h.broker.StopWaiting()
}

// seed stores messages, of which one is leased and one dead, and a trace.
func (h *fuzzServer) seed() {
	ctx := context.Background()
	items := []produce.PushItem{}
	for _, id := range []string{"a", "b", "c"} {
		items = append(items, produce.PushItem{Queue: "q", Partition: "p", TxnID: []byte(id), Payload: []byte(`{"v":1}`)})
	}
	_, err := h.broker.Producer.Push(ctx, nil, state.DefaultTenant, nil, items)
	h.must(err)
	res, err := h.broker.Consumer.Pop(ctx, consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 2, Partitions: 1, Mode: "all", Group: "g"})
	h.must(err)
	h.pid = res.Messages[0].PartitionUUID.String()
	_, err = h.broker.Consumer.Ack(ctx, state.DefaultTenant, "g", []consume.AckItem{{
		TxnID: []byte("a"), Partition: h.pid, Lease: res.LeaseID.String(), Signal: consume.DLQ, Error: "e", DelayMS: -1,
	}})
	h.must(err)
}

func (h *fuzzServer) tearDown() {
	h.must(h.server.Shutdown(context.Background()))
	over, cancel := context.WithCancel(context.Background())
	cancel()
	h.must(h.broker.Close(over))
	if names, err := os.ReadDir(h.dir); err != nil || len(names) != 1 {
		panic(fmt.Sprintf("beside the data directory: %v, %v", names, err))
	}
	h.must(os.RemoveAll(h.dir))
}

// send serves a raw request and returns the response, or nil if the text is not a request. It
// checks that the status is not a server fault and that a JSON body is valid.
func (h *fuzzServer) send(t *testing.T, text string) *fasthttp.Response {
	t.Helper()
	if h.requests++; h.requests%2000 == 0 {
		h.tearDown()
		h.build()
	}
	var req fasthttp.Request
	if err := req.Read(bufio.NewReader(strings.NewReader(text))); err != nil {
		return nil
	}
	var ctx fasthttp.RequestCtx
	ctx.Init(&req, &net.TCPAddr{}, nil)
	h.server.core.Serve(&ctx)
	resp := &ctx.Response
	switch status := resp.StatusCode(); {
	case status == 204 && len(resp.Body()) == 0:
	case status < 200 || status > 499 && status != 503:
		t.Fatalf("%q: %d %s\n%s", text, status, resp.Body(), h.log.String())
	case string(resp.Header.ContentType()) == "application/json" && !json.Valid(resp.Body()):
		t.Fatalf("%q: %d %q is not JSON", text, status, resp.Body())
	}
	return resp
}

// FuzzQuery sends arbitrary query strings to every route that reads parameters.
func FuzzQuery(f *testing.F) {
	h := newFuzzServer(f, nil)
	var names []string
	paths := map[string]string{}
	for _, r := range routes() {
		path := r.Pattern
		for name, value := range map[string]string{
			":queue": "q", ":partition": "p", ":pid": h.pid, ":txn": "a", ":group": "g", ":leaseId": "l", ":id": h.pid, ":name": "n",
		} {
			path = strings.ReplaceAll(path, name, value)
		}
		if r.Pattern != "/internal/backup" && r.Pattern != "/internal/debug" {
			names, paths[r.Name()] = append(names, r.Name()), r.Method+" "+path
		}
	}
	for _, name := range names {
		f.Add(name, "")
		f.Add(name, "limit=1&offset=1&from=2023-11-14T22:13:20Z&to=1700000000000&queue=q&group=g&namespace=&interval=minute&groupBy=queue")
	}
	for _, query := range []string{
		"batch=5&partitions=2&wait=true&timeout=60000&autoAck=true&leaseSeconds=9&consumerGroup=x&subscriptionMode=all&conflation=true",
		"subscriptionMode=timestamp&subscriptionFrom=2023-11-14T22:13:20.5%2B02:00&commitOnDelivery=1&autopilot=true", "batch=-9223372036854775808",
		"limit=9223372036854775807&offset=9223372036854775807", "from=%ff&to=%00", "a&&=&%=%zz;;", "minLagSeconds=-1&includePartitions=yes&deleteMetadata=no",
	} {
		for _, name := range names {
			if strings.HasPrefix(name, "GET /api/v1/pop") {
				f.Add(name, query)
			}
		}
	}
	f.Fuzz(func(t *testing.T, route, query string) {
		if paths[route] == "" { // the corpus names its routes; the fuzzer's variations of a name choose any
			route = names[crc32.ChecksumIEEE([]byte(route))%uint32(len(names))]
		}
		if strings.ContainsAny(query, "\r\n #") {
			query = url.QueryEscape(query)
		}
		h.send(t, paths[route]+"?"+query+" HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}")
	})
}

// FuzzPath sends any path by any method, with a body that many routes take.
func FuzzPath(f *testing.F) {
	h := newFuzzServer(f, nil)
	for _, r := range routes() {
		if r.Pattern != "/internal/backup" && r.Pattern != "/internal/debug" {
			f.Add(r.Method, strings.NewReplacer(":queue", "q", ":pid", h.pid, ":txn", "a", ":group", "g", ":partition", "p").Replace(r.Pattern))
		}
	}
	for _, path := range []string{
		"", "/", "//", "/../../etc/passwd", "/api/v1/pop/queue/..%2f..%2fx", "/api/v1/pop/queue/a%00b", "/api/v1/pop/queue/%", "/api/v1/pop/queue//partition/",
		"/assets/../../x", "*", "http://y/status", "/api/v1/resources/queues/%E2%82%AC?x#y", "/./api/./v1/../v1/dlq", strings.Repeat("/x", 40), "/api/v1/pop/queue/\xff",
	} {
		f.Add("GET", path)
	}
	f.Fuzz(func(t *testing.T, method, path string) {
		if strings.Contains(path, "internal") && strings.Contains(path, "backup") {
			return // its response is a stream, which needs a connection
		}
		h.send(t, method+" "+path+` HTTP/1.1`+"\r\nHost: x\r\nContent-Length: 43\r\n\r\n"+`{"toEnd":true,"enabled":false,"seconds":1  }`[:43])
	})
}

// FuzzAuthorization sends arbitrary Authorization headers. Without authentication they have no
// effect; with it, only the issued token is accepted.
func FuzzAuthorization(f *testing.F) {
	claims := jwt.MapClaims{"role": "read-only", "exp": math.MaxInt32}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte("a secret that nobody guesses"))
	if err != nil {
		f.Fatal(err)
	}
	tokens, err := auth.New(auth.Config{Secret: "a secret that nobody guesses", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		f.Fatal(err)
	}
	open, guarded := newFuzzServer(f, nil), newFuzzServer(f, &Auth{Tokens: tokens})
	for _, header := range []string{
		"", "Bearer", "Bearer ", "Bearer " + token, token, "bearer\t" + token, "Basic dTpw", "Bearer a.b.c", "Bearer " + token + " " + token, "Bearer \xff\x00",
	} {
		f.Add(header)
	}
	f.Fuzz(func(t *testing.T, header string) {
		if strings.ContainsAny(header, "\r\n") {
			return // then it is another header
		}
		text := "GET /api/v1/dlq HTTP/1.1\r\nHost: x\r\nAuthorization: " + header + "\r\n\r\n"
		if got := open.send(t, text); got != nil && got.StatusCode() != 200 {
			t.Fatalf("without tokens %q is answered %d %s", header, got.StatusCode(), got.Body())
		}
		// The last character of a signature has two unused bits.
		issued := strings.Contains(header, token[:len(token)-1])
		if got := guarded.send(t, text); got != nil && got.StatusCode() != 401 && !issued {
			t.Fatalf("%q is answered %d %s", header, got.StatusCode(), got.Body())
		}
	})
}
