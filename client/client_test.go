package client

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

// answering returns a client for a test server that runs handler.
func answering(t *testing.T, handler http.HandlerFunc) *Client {
	t.Helper()
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	c, err := New(s.URL+"/", "sesame")
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// refuse responds with an error of the broker.
func refuse(w http.ResponseWriter, status int, code, body string) {
	w.Header().Set("X-Queen-Code", code)
	http.Error(w, body, status)
}

func TestNamesAreEscapedSegmentBySegment(t *testing.T) {
	for want, segments := range map[string][]string{
		"/a%2Fb/c%3Fd":   {"a/b", "c?d"},
		"//x":            {"", "x"},
		"/100%25/%20%23": {"100%", " #"},
	} {
		if got := Path(segments...); got != want {
			t.Errorf("%q: %s, want %s", segments, got, want)
		}
	}
}

func TestTheTokenIsSentAndNeverSaid(t *testing.T) {
	c := answering(t, func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "Bearer sesame" {
			t.Errorf("sent %q", got)
		}
		w.WriteHeader(401)
		w.Write([]byte(`{"error":"Token has expired"}`))
	})
	_, err := c.Queues(t.Context())
	var refusal *Error
	if !errors.As(err, &refusal) || refusal.Status != 401 || refusal.Text != "Token has expired" || strings.Contains(err.Error(), "sesame") {
		t.Fatal(err)
	}
	if _, err := New("http://user:sesame@", ""); err == nil || strings.Contains(err.Error(), "sesame") {
		t.Fatal(err)
	}
}

func TestWhatTheBrokerAsksToRepeatIsRepeated(t *testing.T) {
	calls := 0
	var waited []time.Duration
	c := answering(t, func(w http.ResponseWriter, r *http.Request) {
		if calls++; calls < 3 {
			w.Header().Set("Retry-After", "2")
			w.WriteHeader(429)
			return
		}
		w.Write([]byte(`{"queues":[{"name":"q"}]}`))
	})
	c.after = func(d time.Duration) <-chan time.Time {
		waited = append(waited, d)
		now := make(chan time.Time, 1)
		now <- time.Time{}
		return now
	}
	queues, err := c.Queues(t.Context())
	if err != nil || len(queues) != 1 || queues[0].Name != "q" || len(waited) != 2 || waited[0] != 2*time.Second {
		t.Fatalf("%v, %v, waited %v", queues, err, waited)
	}
	calls = -10
	if _, err := c.Queues(t.Context()); err == nil || calls != -10+maxTries {
		t.Fatalf("%v after %d tries", err, calls+10)
	}
}

func TestAWriteWhoseFateIsUnknownIsNotRepeated(t *testing.T) {
	calls := 0
	c := answering(t, func(w http.ResponseWriter, r *http.Request) {
		calls++
		w.WriteHeader(503)
		w.Write([]byte(`{"error":"deadline passed; the write may have happened","code":"timeout"}`))
	})
	if _, err := c.Push(t.Context(), []Item{{Queue: "q", Payload: []byte("1")}}); err == nil || calls != 1 {
		t.Fatalf("%v after %d calls", err, calls)
	}
}

func TestARefusalNamesTheCallAndTheRolesThatWouldDo(t *testing.T) {
	c := answering(t, func(w http.ResponseWriter, _ *http.Request) {
		refuse(w, http.StatusForbidden, "forbidden", `{"error":"No","requiredRoles":["read-write","admin"]}`)
	})
	c.verbatim = false
	_, err := c.Queues(t.Context())
	assert.Error(t, err, "GET /api/v1/resources/queues: No: the token needs the role read-write or admin (403)")
}

// JSON encoding replaces invalid bytes, so two different ids would reach the broker as one,
// and the second message would be dropped as a duplicate.
func TestItemsThatAreNotUTF8AreRefusedBeforeTheyAreSent(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a request was sent") }))
	defer server.Close()
	c, err := Open(Config{URLs: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	for _, item := range []Item{{Queue: "q", TransactionID: "\xff"}, {Queue: "\xff"}, {Queue: "q", Partition: "\xff"}} {
		_, pushErr := c.Push(t.Context(), []Item{{Queue: "q"}, item})
		_, transactErr := c.Transact(t.Context(), nil, []Item{{Queue: "q"}, item})
		for _, err := range []error{pushErr, transactErr} {
			if err == nil || !strings.Contains(err.Error(), "item 1") || !strings.Contains(err.Error(), "UTF-8") {
				t.Errorf("%+v: %v", item, err)
			}
		}
	}
}

func TestCL17_OnlyACodeThatSaysNothingWasDoneMakesAnyRequestSafeToRepeat(t *testing.T) {
	for code, wantCalls := range map[string]int{"no_leader": 2, "storage_unavailable": 2, "outcome_unknown": 1} {
		for _, verbatim := range []bool{true, false} {
			calls := 0
			c := answering(t, func(w http.ResponseWriter, _ *http.Request) {
				if calls++; calls == 1 {
					w.Header().Set("Retry-After", "1")
					refuse(w, http.StatusServiceUnavailable, code, `{"error":"e","code":"`+code+`"}`)
				} else {
					http.Error(w, `{"transactionId":"t"}`, http.StatusOK)
				}
			})
			c.verbatim, c.after = verbatim, func(time.Duration) <-chan time.Time { return time.After(0) }
			err := c.Post(t.Context(), "/api/v1/transaction", struct{}{}, new(any))
			if calls != wantCalls || (err == nil) != (calls == 2) || !verbatim && err != nil && !errors.Is(err, ErrOutcomeUnknown) {
				t.Errorf("%s, verbatim %v: %v after %d calls", code, verbatim, err, calls)
			}
		}
	}
}

func TestATimeoutDuringARetryNamesTheRefusalBeforeIt(t *testing.T) {
	for _, verbatim := range []bool{true, false} {
		var calls atomic.Int32
		ctx, expire := context.WithCancelCause(t.Context())
		c := answering(t, func(w http.ResponseWriter, r *http.Request) {
			if calls.Add(1) > 1 {
				expire(context.DeadlineExceeded)
				<-r.Context().Done()
			}
			refuse(w, http.StatusServiceUnavailable, "no_leader", `{"error":"e","code":"no_leader"}`)
		})
		c.verbatim, c.after = verbatim, func(time.Duration) <-chan time.Time { return time.After(0) }
		_, err := c.Call(ctx, http.MethodGet, "/api/v1/status", nil, nil)
		_, refused := errors.AsType[*Error](err)
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "no_leader") || refused {
			t.Errorf("verbatim %v: %v", verbatim, err)
		}
	}
}

func TestAnAckThatNeedsAFailingBucketIsNotRejected(t *testing.T) {
	c := answering(t, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `[{"success":true},{"error":"invalid or expired lease"},{"error":"storage_unavailable: later"}]`, http.StatusOK)
	})
	results, err := c.AckBatch(t.Context(), make([]Ack, 3))
	if len(results) != 3 || !errors.Is(err, ErrUnavailable) || !transient(err) {
		t.Errorf("%+v, %v", results, err)
	}
}
