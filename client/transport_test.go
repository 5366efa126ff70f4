package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

// moved is a server that redirects every request below /old to the same path below /new.
type moved struct {
	url      string
	requests atomic.Int64
	arrived  chan string // the method, path and body of each request below /new
}

func newMoved(t *testing.T, status int) *moved {
	m := &moved{arrived: make(chan string, 100)}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.requests.Add(1)
		if rest, old := strings.CutPrefix(r.RequestURI, "/old"); old {
			w.Header().Set("Location", "/new"+rest)
			w.WriteHeader(status)
			return
		}
		body, err := io.ReadAll(r.Body)
		assert.Check(t, err)
		m.arrived <- strings.TrimSpace(fmt.Sprintf("%s %s %s", r.Method, r.URL.Path, body))
		fmt.Fprint(w, `{"status":"healthy","messages":[]}`)
	}))
	t.Cleanup(s.Close)
	m.url = s.URL
	return m
}

func (m *moved) open(t *testing.T, config Config) *Client {
	config.URLs = []string{m.url + "/old"}
	c, err := Open(config)
	assert.NilError(t, err)
	return c
}

func TestARedirectThatChangesTheMethodIsAnError(t *testing.T) {
	own := &http.Client{}
	lenient := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return nil }}
	for _, status := range []int{301, 302, 303} {
		for _, config := range []Config{{}, {Verbatim: true}, {HTTPClient: own}, {HTTPClient: lenient}} {
			m := newMoved(t, status)
			c := m.open(t, config)
			failures := []error{c.Stream(t.Context(), "/x", 1, func(io.Reader) error { return nil })}
			for _, method := range []string{"POST", "PUT", "DELETE"} {
				_, err := c.Call(t.Context(), method, "/x", nil, nil)
				failures = append(failures, err)
			}
			for _, err := range failures {
				assert.ErrorContains(t, err, m.url+"/new/x")
				refusal, ok := errors.AsType[*Error](err)
				assert.Assert(t, ok && refusal.Status == status && !errors.Is(err, ErrOutcomeUnknown), err)
			}
			assert.Equal(t, m.requests.Load(), int64(len(failures))) // neither followed nor retried
		}
	}
	assert.Assert(t, own.CheckRedirect == nil && own.Transport == nil)
}

func TestARedirectThatKeepsTheMethodIsFollowed(t *testing.T) {
	for _, status := range []int{301, 302, 303, 307, 308} {
		m := newMoved(t, status)
		c := m.open(t, Config{})
		_, err := c.Health(t.Context())
		assert.NilError(t, err)
		assert.Equal(t, <-m.arrived, "GET /new/health")
		_, err = c.Pop(t.Context(), Pop{Queue: "..", Partition: "."})
		assert.NilError(t, err)
		assert.Equal(t, <-m.arrived, "GET /new/api/v1/pop/queue/../partition/.")
		if status >= 307 {
			assert.NilError(t, c.Post(t.Context(), "/x", 1, new(any)))
			assert.Equal(t, <-m.arrived, "POST /new/x 1")
		}
	}
}

func TestTheRedirectPolicyOfTheApplicationApplies(t *testing.T) {
	m, refused := newMoved(t, 301), errors.New("no redirects")
	refuse := func(*http.Request, []*http.Request) error { return refused }
	_, err := m.open(t, Config{HTTPClient: &http.Client{CheckRedirect: refuse}}).Health(t.Context())
	assert.ErrorIs(t, err, refused)

	keepMethod := func(next *http.Request, via []*http.Request) error {
		next.Method = via[0].Method
		return nil
	}
	_, err = m.open(t, Config{HTTPClient: &http.Client{CheckRedirect: keepMethod}}).Call(t.Context(), "DELETE", "/x", nil, nil)
	assert.NilError(t, err)
	assert.Equal(t, <-m.arrived, "DELETE /new/x")
}

func TestALoopOfRedirectsEnds(t *testing.T) {
	c := answering(t, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/again", http.StatusFound) })
	_, err := c.Queues(t.Context())
	assert.ErrorContains(t, err, "/again")
}

// counting returns a client for a server that runs handler, and the number of its connections.
func counting(t *testing.T, caller *http.Client, handler http.HandlerFunc) (*Client, *atomic.Int64) {
	s, opened := httptest.NewUnstartedServer(handler), new(atomic.Int64)
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			opened.Add(1)
		}
	}
	s.Start()
	t.Cleanup(s.Close)
	c, err := Open(Config{URLs: []string{s.URL}, HTTPClient: caller})
	assert.NilError(t, err)
	return c, opened
}

func TestConcurrentCallsKeepTheirConnections(t *testing.T) {
	const goroutines = 200
	for _, caller := range []*http.Client{nil, {}} {
		var arrivals sync.WaitGroup // holds the responses back, so that each round needs all connections
		c, opened := counting(t, caller, func(w http.ResponseWriter, req *http.Request) {
			if req.Header.Get("Upgrade") != "" {
				w.Header().Set("Connection", "close")
				w.WriteHeader(http.StatusBadRequest)
				return
			}
			arrivals.Done()
			arrivals.Wait()
			fmt.Fprint(w, `[{"status":"queued"}]`)
		})
		for range 3 {
			var calls sync.WaitGroup
			arrivals.Add(goroutines)
			for range goroutines {
				calls.Go(func() {
					_, err := c.Push(t.Context(), []Item{item("a1")})
					assert.Check(t, err)
				})
			}
			calls.Wait()
		}
		assert.Equal(t, opened.Load(), int64(goroutines+1)) // the refused upgrade has one of its own
	}
}

func TestAResponseThatIsNotNeededWholeKeepsItsConnection(t *testing.T) {
	c, opened := counting(t, nil, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(http.StatusMovedPermanently)
		}
		fmt.Fprint(w, `{"status":"healthy"}`, strings.Repeat(" ", 10_000))
	})
	for range 3 {
		_, err := c.Health(t.Context())
		assert.NilError(t, cmp.Or(err, c.Stream(t.Context(), "/x", 1, func(io.Reader) error { return nil })))
		assert.ErrorContains(t, c.DeleteDeadLetter(t.Context(), "x"), "/elsewhere")
	}
	assert.Equal(t, opened.Load(), int64(1))
}

func TestStreamDoesNotWaitForTheEndOfAResponse(t *testing.T) {
	c := answering(t, func(w http.ResponseWriter, r *http.Request) {
		discard(r.Body)
		assert.Check(t, http.NewResponseController(w).Flush())
		<-r.Context().Done()
	})
	assert.NilError(t, c.Stream(t.Context(), "/x", 1, func(io.Reader) error { return nil }))
}

type refusingTransport struct{ err error }

func (t refusingTransport) RoundTrip(*http.Request) (*http.Response, error) { return nil, t.err }

func TestAReplacedDefaultTransportIsUsed(t *testing.T) {
	c, mocked := answering(t, func(http.ResponseWriter, *http.Request) {}), errors.New("mocked")
	http.DefaultTransport = refusingTransport{mocked}
	defer func() { http.DefaultTransport = stockTransport }()
	_, err := c.Queues(t.Context())
	assert.ErrorIs(t, err, mocked)
}

func TestWarningsReachTheApplication(t *testing.T) {
	sent := []string{`unknown member "a", or "b"`, "second"}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header()["X-Queen-Warning"] = sent
		if r.Method == http.MethodDelete {
			refuse(w, http.StatusBadRequest, "bad_request", `{"error":"bad"}`)
		}
	}))
	defer s.Close()
	var got []string
	c, err := Open(Config{URLs: []string{s.URL}, OnWarning: func(warning string) { got = append(got, warning) }})
	assert.NilError(t, err)
	assert.NilError(t, c.WithTenant("t").Post(t.Context(), "/x", 1, nil))
	assert.ErrorIs(t, c.DeleteDeadLetter(t.Context(), "x"), ErrBadRequest)
	assert.DeepEqual(t, got, slices.Concat(sent, sent))
}

const gatewayError = `{"error":"No Route","code":"route_not_found"}`

func TestAForeignErrorKeepsItsText(t *testing.T) {
	c := answering(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, gatewayError, http.StatusNotFound) })
	_, err := c.Queues(t.Context())
	assert.DeepEqual(t, err, &Error{Status: 404, Code: "route_not_found", Text: "No Route", Foreign: true})
}

func TestTheEmptySuccessOfAProxyIsNoSuccessAndCausesNoHotLoop(t *testing.T) {
	for status, body := range map[int]string{http.StatusNoContent: "", http.StatusOK: `{"status":"maintenance"}`} {
		var requests atomic.Int64
		c := answering(t, func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			http.Error(w, body, status)
		})
		c.verbatim = false
		f := func(_ any, err error) {
			t.Helper()
			assert.ErrorContains(t, err, errNotTheBroker.Error())
		}
		f(c.Job(t.Context(), jobRef("a")))
		f(c.CancelJob(t.Context(), jobRef("a")))
		f(c.RetryJob(t.Context(), jobRef("a")))
		f(c.SetJobProgress(t.Context(), jobRef("a"), "lease", 1))
		f(c.Extend(t.Context(), "lease", time.Minute))

		for _, o := range []ConsumeOptions{{Queue: "q"}, {Queue: "q", Concurrency: 2}, {Queues: []string{"q", "r"}}} {
			requests.Store(0)
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			assert.NilError(t, c.Consume(ctx, o, failUnknown))
			cancel()
			assert.Assert(t, requests.Load() < 20, "%d pops", requests.Load())
		}
		requests.Store(0)
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		assert.NilError(t, c.Respond(ctx, "q", nil))
		cancel()
		assert.Assert(t, requests.Load() < 20, "%d pops", requests.Load())
	}
}

func TestTheResponseOfAProxyIsNeitherARefusalNorASuccess(t *testing.T) {
	for _, status := range []int{200, 400, 401, 403, 404} {
		for _, body := range []string{"", "<html>", `{"message":"no route"}`, `{"success":tr`, gatewayError} {
			c := answering(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, status) })
			c.verbatim, c.attempts = false, 1
			_, err := c.Commit(t.Context(), output())
			assert.ErrorIs(t, err, ErrOutcomeUnknown, "%d %s", status, body)
			assert.Assert(t, !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrBadRequest), err)
			_, err = c.Push(t.Context(), output().Items)
			assert.Assert(t, err != nil && transient(err), "%d %s: %v", status, body, err)
		}
	}
}
