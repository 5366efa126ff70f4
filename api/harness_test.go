package api

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"queend/internal/broker"
	"queend/internal/engine"
	"queend/log"
	"queend/test/harness"
)

// served starts the whole API on a real socket, with a broker on a directory
// of its own.
func served(t *testing.T, change ...func(*Config)) *testServer {
	t.Helper()
	return servedOver(t, nil, change...)
}

// servedOver is served with TLS, unless secure is nil.
func servedOver(t *testing.T, secure *tls.Config, change ...func(*Config)) *testServer {
	t.Helper()
	return listenOver(t, secure, change...).withBroker(func() int64 { return time.Now().UnixMicro() })
}

// servedAt is served with the clock of the broker.
func servedAt(t *testing.T, now func() int64, change ...func(*Config)) *testServer {
	t.Helper()
	return serveWithout(t, change...).withBroker(now)
}

func (h *testServer) withBroker(now func() int64) *testServer {
	h.t.Helper()
	return h.withEngine(engine.Config{Dir: h.t.TempDir(), Now: now, Sync: log.SyncNever})
}

func (h *testServer) withEngine(c engine.Config) *testServer {
	t := h.t
	t.Helper()
	c.DiskHighPct, c.OnFail = 100, func(err error) { t.Errorf("the broker failed: %v", err) }
	b, err := broker.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	h.server.Attach(b)
	t.Cleanup(func() {
		h.shutdown()
		if err := b.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return h
}

// serveWithout starts the API without a broker.
func serveWithout(t *testing.T, change ...func(*Config)) *testServer {
	t.Helper()
	return listenOver(t, nil, change...)
}

func listenOver(t *testing.T, secure *tls.Config, change ...func(*Config)) *testServer {
	t.Helper()
	h := &testServer{t: t, tls: secure, served: make(chan error, 1), log: &lockedBuffer{}}
	c := Config{Log: slog.New(slog.NewTextHandler(h.log, nil)), Version: "1.2.3", Fsync: "always"}
	for _, f := range change {
		f(&c)
	}
	var err error
	if h.server, err = New(c); err != nil {
		t.Fatal(err)
	}
	ln := listen(t)
	h.addr = ln.Addr().String()
	go func() { h.served <- h.server.ServeTLS(ln, secure) }()
	t.Cleanup(func() { h.shutdown() })
	return h
}

// do sends a request and returns the response; headers are name, value pairs.
func (h *testServer) do(method, path, body string, headers ...string) response {
	h.t.Helper()
	scheme, client := "http://", http.DefaultClient
	if h.tls != nil {
		scheme, client = "https://", &http.Client{Transport: &http.Transport{TLSClientConfig: h.tls}}
		defer client.CloseIdleConnections()
	}
	url := scheme + h.addr + path
	resp, err := harness.Send(context.Background(), client, method, url, strings.NewReader(body), headers...)
	if err != nil {
		h.t.Fatal(err)
	}
	return response{resp.Status, resp.Header, string(resp.Body), resp.Close}
}

// ask is like do, but requires the status and decodes the JSON body.
func (h *testServer) ask(status int, method, path, body string) any {
	h.t.Helper()
	got := h.do(method, path, body)
	if got.status != status || got.header.Get("Content-Type") != "application/json" {
		h.t.Fatalf("%s %s: %d %v %s, want %d", method, path, got.status, got.header, got.body, status)
	}
	var value any
	if err := json.Unmarshal([]byte(got.body), &value); err != nil {
		h.t.Fatalf("%s %s: %q: %v", method, path, got.body, err)
	}
	return value
}

// at walks down a JSON value by keys and indexes.
func at(t *testing.T, value any, path ...any) any {
	t.Helper()
	for _, step := range path {
		switch key := step.(type) {
		case string:
			object, _ := value.(map[string]any)
			member, ok := object[key]
			if !ok {
				t.Fatalf("%v has no %q", value, key)
			}
			value = member
		case int:
			list, ok := value.([]any)
			if !ok || key >= len(list) {
				t.Fatalf("%v has no element %d", value, key)
			}
			value = list[key]
		}
	}
	return value
}

// keys checks that an object has these keys and no other.
func keys(t *testing.T, value any, want string) {
	t.Helper()
	object, ok := value.(map[string]any)
	if !ok {
		t.Fatalf("%v is no object", value)
	}
	names := []string{}
	for name := range object {
		names = append(names, name)
	}
	slices.Sort(names)
	expected := strings.Fields(want)
	slices.Sort(expected)
	if !slices.Equal(names, expected) {
		t.Errorf("keys %v, want %v", names, expected)
	}
}

// is checks members of an object, given as key, value pairs.
func is(t *testing.T, value any, pairs ...any) {
	t.Helper()
	for i := 0; i+1 < len(pairs); i += 2 {
		got := at(t, value, pairs[i])
		if fmt.Sprint(got) != fmt.Sprint(pairs[i+1]) {
			t.Errorf("%v is %v, want %v", pairs[i], got, pairs[i+1])
		}
	}
}

// push stores messages in partition p of a queue; the payload of each is its
// transaction id.
func (h *testServer) push(queue string, ids ...string) {
	h.t.Helper()
	items := make([]string, len(ids))
	for i, id := range ids {
		items[i] = fmt.Sprintf(`{"queue":%q,"partition":"p","transactionId":%q,"payload":{"v":%q}}`, queue, id, id)
	}
	h.ask(201, "POST", "/api/v1/push", `{"items":[`+strings.Join(items, ",")+`]}`)
}

// pop pops from a queue and returns the decoded response.
func (h *testServer) pop(queue, params string) any {
	h.t.Helper()
	return h.ask(200, "GET", "/api/v1/pop/queue/"+queue+"?"+params, "")
}

// fail sends message i of a pop response to the dead-letter queue.
func (h *testServer) fail(popped any, i int, group, reason string) {
	h.t.Helper()
	m := at(h.t, popped, "messages", i)
	h.ask(200, "POST", "/api/v1/ack", fmt.Sprintf(`{"transactionId":%q,"partitionId":%q,"leaseId":%q,"consumerGroup":%q,"status":"dlq","error":%q}`,
		at(h.t, m, "transactionId"), at(h.t, m, "partitionId"), at(h.t, m, "leaseId"), group, reason))
}
