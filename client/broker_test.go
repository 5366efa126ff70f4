package client

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"queend/api/wire"
	"queend/test/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(8, m.Run)) }

// rig is a real broker behind a proxy that can lose responses.
type rig struct {
	*testing.T
	broker  *harness.Broker
	direct  *Client
	proxied *Client

	mu       sync.Mutex
	lose     string // the next response for a path with this text is lost
	stall    string // requests for a path with this text get no response, and do not reach the broker
	upgrades bool   // the proxy allows them, and then misses the calls that are multiplexed
	full     bool   // an ack with the text "large" gets 507
	moves    int    // so many requests for a later page of a journal get 409
	paths    []string
}

// newRig starts a broker with some settings, each as NAME=value.
func newRig(t *testing.T, env ...string) *rig {
	t.Parallel()
	r := &rig{T: t, broker: harness.ForTest(t, env...)}
	r.broker.KeepPort = true
	r.ok(r.broker.Start())
	target, err := url.Parse(r.broker.URL)
	r.ok(err)
	forward := httputil.NewSingleHostReverseProxy(target)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.mu.Lock()
		if req.Header.Get("Upgrade") != "" && !r.upgrades {
			r.mu.Unlock()
			http.NotFound(w, req)
			return
		}
		r.paths = append(r.paths, req.URL.Path)
		lose := r.lose != "" && strings.Contains(req.URL.Path, r.lose)
		if lose {
			r.lose = ""
		}
		full, stall := r.full, r.stall != "" && strings.Contains(req.URL.Path, r.stall)
		moved := r.moves > 0 && req.URL.Query().Has("earlier")
		if moved {
			r.moves--
		}
		r.mu.Unlock()
		if moved {
			refuse(w, http.StatusConflict, "conflict", `{"error":"the journal has been moved"}`)
			return
		}
		if stall {
			<-t.Context().Done()
			panic(http.ErrAbortHandler)
		}
		if full && strings.Contains(peekBody(t, req), "large") {
			refuse(w, http.StatusInsufficientStorage, "storage_full", `{"error":"the disk is full"}`)
			return
		}
		if lose {
			forward.ServeHTTP(httptest.NewRecorder(), req)
			panic(http.ErrAbortHandler)
		}
		forward.ServeHTTP(w, req)
	}))
	t.Cleanup(proxy.Close)
	r.direct, r.proxied = r.open(r.broker.URL), r.open(proxy.URL)
	return r
}

func peekBody(t *testing.T, req *http.Request) string {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		t.Log(err)
	}
	req.Body = io.NopCloser(bytes.NewReader(body))
	return string(body)
}

func (r *rig) setDiskFull(full bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.full = full
}

// moveJournals sets how many later pages of journals are refused, and returns the previous number.
func (r *rig) moveJournals(times int) (left int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	left, r.moves = r.moves, times
	return left
}

// open returns a client with its own connections, which no other test can close.
func (r *rig) open(urls ...string) *Client {
	warned := func(warning string) { r.Errorf("a request of the client caused a warning: %s", warning) }
	c, err := Open(Config{URLs: urls, HTTPClient: &http.Client{Transport: &http.Transport{}}, OnWarning: warned})
	r.ok(err)
	return c
}

func (r *rig) loseNext(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lose = path
}

func (r *rig) stallAll(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stall = path
}

// requests counts the proxied requests whose path contains text.
func (r *rig) requests(text string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Count(strings.Join(r.paths, " "), text)
}

func (r *rig) ok(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) is(err, target error) {
	r.Helper()
	if !errors.Is(err, target) {
		r.Fatalf("got the error %v, want %v", err, target)
	}
}

func (r *rig) equal(got, want any) {
	r.Helper()
	if !reflect.DeepEqual(got, want) {
		r.Fatalf("got %v, want %v", got, want)
	}
}

// item returns a message for the queue q. Its partition is the first letter of its id.
func item(id string) Item {
	return Item{Queue: "q", Partition: id[:1], TransactionID: id, Payload: json.RawMessage(strconv.Quote(id))}
}

func (r *rig) push(ids string) {
	r.Helper()
	for id := range strings.FieldsSeq(ids) {
		_, err := r.direct.Push(r.Context(), []Item{item(id)})
		r.ok(err)
	}
}

// pop pops from q without waiting, and checks the transaction ids.
func (r *rig) pop(group, want string) []Message {
	r.Helper()
	messages, err := r.direct.Pop(r.Context(), Pop{Queue: "q", Group: group, Mode: "all", Partitions: 8})
	r.ok(err)
	var ids []string
	for _, m := range messages {
		ids = append(ids, m.TransactionID)
	}
	r.equal(strings.Join(ids, " "), want)
	return messages
}

func (r *rig) deadLetters() []DeadLetter {
	r.Helper()
	page, err := r.direct.DeadLetters(r.Context(), Filter{Queue: "q"}, 10, 0)
	r.ok(err)
	return page.Messages
}

func TestAcksAndLeases(t *testing.T) {
	r := newRig(t)
	c, ctx := r.direct, t.Context()
	r.push("a1 a2 a3")
	m := r.pop("g", "a1 a2 a3")
	held, err := c.Extend(ctx, m[0].LeaseID, time.Minute)
	r.ok(err)
	r.equal(held, 1)

	ghost := m[0].Ack("g", AckCompleted)
	ghost.TransactionID = "ghost"
	results, err := c.AckBatch(ctx, []Ack{m[0].Ack("g", AckCompleted), ghost})
	r.is(err, ErrAckRejected)
	r.equal([]bool{results[0].Success, results[1].Success, errors.Is(err, ErrLeaseLost)}, []bool{true, false, false})
	if _, err := c.AckBatch(ctx, []Ack{m[1].Ack("g", AckCompleted), m[2].Ack("h", AckCompleted)}); err == nil {
		t.Fatal("a batch with two groups was accepted")
	}

	r.ok(c.Release(ctx, m[0].LeaseID))
	_, err = c.Extend(ctx, m[0].LeaseID, time.Minute)
	r.is(err, ErrLeaseLost)
	_, err = c.Ack(ctx, m[1].Ack("g", AckCompleted))
	r.is(err, ErrLeaseLost)

	delayed := r.pop("g", "a2 a3")[0].Ack("g", AckRetry)
	delayed.DelayMs = 600_000
	result, err := c.Ack(ctx, delayed)
	r.ok(err)
	r.equal(result.LeaseReleased, true)
	r.pop("g", "")
}

func TestTransactionsCommitOrNameTheReason(t *testing.T) {
	r := newRig(t)
	c, ctx := r.direct, t.Context()
	r.push("a1")
	acks := []Ack{r.pop("g", "a1")[0].Ack("g", AckCompleted)}
	_, err := c.Transact(ctx, acks, []Item{item("a1")})
	r.is(err, ErrDuplicate)
	results, err := c.Transact(ctx, acks, []Item{item("a2")})
	r.ok(err)
	r.equal([]string{results[0].Type, results[1].TransactionID}, []string{"ack", "a2"})
	_, err = c.Transact(ctx, acks, []Item{item("a3")})
	r.is(err, ErrAckRejected)
	r.is(err, ErrLeaseLost)
	r.pop("g", "a2")
}

func TestConfigureAndSeek(t *testing.T) {
	r := newRig(t)
	c, ctx := r.direct, t.Context()
	for _, step := range []struct {
		config  QueueConfig
		changed []string
	}{
		{QueueConfig{Queue: "q", Options: map[string]any{"retryLimit": 1}}, []string{"retryLimit"}},
		{QueueConfig{Queue: "q", Options: map[string]any{"leaseTime": 99}, Merge: true}, []string{"leaseTime"}},
		{QueueConfig{Queue: "q"}, []string{"leaseTime", "retryLimit"}},
	} {
		configured, err := c.Configure(ctx, step.config)
		r.ok(err)
		r.equal(configured.Changed, step.changed)
	}
	_, err := c.Configure(ctx, QueueConfig{Queue: "q", Options: map[string]any{"retryLimit": -1}})
	r.is(err, ErrBadRequest)
	failure, _ := errors.AsType[*Error](err)
	r.equal([]any{failure.Status, failure.Code, errors.Is(err, ErrNotFound)}, []any{400, "bad_request", false})

	r.push("a1 b1")
	_, err = c.Seek(ctx, Seek{Queue: "q", Partition: "a"})
	r.is(err, ErrBadRequest)
	moved, err := c.Seek(ctx, Seek{Queue: "q", Group: "g", ToEnd: true})
	r.ok(err)
	r.equal(moved.PartitionsUpdated, 2)
	r.equal(moved.SeekEffect, wire.SeekEffect{GroupCreated: true})
	r.pop("g", "")
	_, err = c.Seek(ctx, Seek{Queue: "q", Group: "g", Partition: "b", Time: time.Unix(1e9, 0)})
	r.ok(err)
	r.pop("g", "b1")
}

func TestDeadLettersAreReplayedAndDeletedByID(t *testing.T) {
	r := newRig(t)
	c, ctx := r.direct, t.Context()
	r.push("a1 b1")
	for _, m := range r.pop("", "a1 b1") {
		result, err := c.Ack(ctx, m.Ack("", AckDeadLetter))
		r.ok(err)
		r.equal(result.DeadLetter, true)
	}
	dead := r.deadLetters()
	r.ok(c.DeleteDeadLetter(ctx, dead[0].ID))
	r.is(c.DeleteDeadLetter(ctx, dead[0].ID), ErrNotFound)
	pushed, err := c.ReplayDeadLetter(ctx, dead[1].ID, Destination{Partition: "z"})
	r.ok(err)
	r.equal(r.pop("", pushed.TransactionID)[0].Partition, "z")
	r.equal(len(r.deadLetters()), 0)
}

func TestAPushWhoseResponseIsLostIsStoredOnce(t *testing.T) {
	r := newRig(t)
	r.loseNext("/push")
	items := []Item{{Queue: "q", Payload: []byte("1")}}
	pushed, err := r.proxied.Push(t.Context(), items)
	r.ok(err)
	r.equal([]any{pushed[0].Status, r.requests("/push"), items[0].TransactionID}, []any{"duplicate", 2, ""})
	r.pop("", pushed[0].TransactionID)
}

func TestOnlySafeRequestsAreRepeatedAfterALostResponse(t *testing.T) {
	r := newRig(t)
	c, ctx := r.proxied, t.Context()
	r.push("a1 b1 c1")
	m := r.pop("", "a1 b1 c1")
	unfenced := m[2].Ack("", AckCompleted)
	unfenced.LeaseID = ""
	second := func(_ any, err error) error { return err }
	for _, call := range []struct {
		path     string
		requests int
		want     error
		run      func() error
	}{
		{"/extend", 2, nil, func() error { return second(c.Extend(ctx, m[0].LeaseID, time.Minute)) }},
		{"/ack", 2, nil, func() error { return second(c.Ack(ctx, m[0].Ack("", AckCompleted))) }},
		{"/ack", 1, ErrOutcomeUnknown, func() error { return second(c.Ack(ctx, m[1].Ack("", AckFailed))) }},
		{"/ack", 1, ErrOutcomeUnknown, func() error { return second(c.Ack(ctx, unfenced)) }},
		{"/transaction", 1, ErrOutcomeUnknown, func() error { return second(c.Transact(ctx, nil, []Item{item("d1")})) }},
		{"/pop", 1, ErrOutcomeUnknown, func() error { return second(c.Pop(ctx, Pop{Queue: "q", AutoAck: true})) }},
		{"/seek", 1, ErrOutcomeUnknown, func() error { return second(c.Seek(ctx, Seek{Queue: "q", ToEnd: true})) }},
		{"/replay", 1, ErrOutcomeUnknown, func() error { return second(c.Replay(ctx, Filter{Queue: "q"}, 1, false)) }},
	} {
		// This leaves an idle connection, on which net/http would resend a GET by itself.
		r.ok(second(c.Queues(ctx)))
		before := r.requests(call.path)
		r.loseNext(call.path)
		err := call.run()
		if sent := r.requests(call.path) - before; sent != call.requests || !errors.Is(err, call.want) {
			t.Errorf("%s: %d requests and %v, want %d and %v", call.path, sent, err, call.requests, call.want)
		}
	}
}

func TestARefusedConnectionMovesAnyRequestToTheNextURL(t *testing.T) {
	r := newRig(t)
	closed := "http://127.0.0.1:" + harness.Port(t)
	c := r.open(closed, r.broker.URL)
	_, err := c.Transact(t.Context(), nil, []Item{item("a1")})
	r.ok(err)
	r.equal(c.urls.current(), r.broker.URL)
	r.pop("", "a1")

	c, err = Open(Config{URLs: []string{closed}, Attempts: 2})
	r.ok(err)
	if _, err := c.Transact(t.Context(), nil, []Item{item("a2")}); err == nil || errors.Is(err, ErrOutcomeUnknown) {
		t.Fatalf("a request that was never sent returned %v", err)
	}
}
