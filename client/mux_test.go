package client

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

// multiplex makes calls until c has a multiplexed connection, which it returns.
func (r *rig) multiplex(c *Client) (conn *muxConn) {
	r.mu.Lock()
	r.upgrades = true
	r.mu.Unlock()
	harness.Await(r.T, time.Minute, time.Millisecond, "a multiplexed connection", func() bool {
		_, err := c.Call(r.Context(), http.MethodGet, api("whoami"), nil, nil)
		r.ok(err)
		m := &c.muxes[0]
		m.mu.Lock()
		defer m.mu.Unlock()
		conn = m.conn
		return conn != nil && !conn.retired.Load()
	})
	return conn
}

// plainPaths returns the paths of the requests that the proxy has seen since the last call.
func (r *rig) plainPaths() (paths []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	paths, r.paths = r.paths, nil
	return paths
}

func TestConcurrentCallsShareAConnectionAndGetTheirOwnResponses(t *testing.T) {
	r := newRig(t)
	r.multiplex(r.proxied)
	r.plainPaths()
	var calls sync.WaitGroup
	for i := range 200 {
		calls.Go(func() {
			queue, payload := fmt.Sprint("é/", i), fmt.Append(nil, i)
			_, err := r.proxied.Push(t.Context(), []Item{{Queue: queue, Payload: payload}})
			assert.Check(t, err)
			messages, err := r.proxied.Pop(t.Context(), Pop{Queue: queue})
			assert.Check(t, err == nil && len(messages) == 1 && slices.Equal(messages[0].Data, payload), err)
		})
	}
	calls.Wait()
	_, err := r.proxied.Job(t.Context(), JobRef{Queue: "é/0", ID: "none"})
	assert.ErrorIs(t, err, ErrNotFound)
	assert.Equal(t, len(r.plainPaths()), 0)
}

func TestWhatAMultiplexedConnectionDoesNotTakeIsAPlainRequest(t *testing.T) {
	r := newRig(t)
	r.multiplex(r.proxied)
	r.plainPaths()
	large := json.RawMessage(`"` + strings.Repeat("x", 1<<20) + `"`)
	_, err := r.proxied.Push(t.Context(), []Item{{Queue: "q", Payload: large}})
	r.ok(err)
	messages, err := r.proxied.Pop(t.Context(), Pop{Queue: "q"})
	r.ok(err)
	assert.Assert(t, slices.Equal(messages[0].Data, large))
	_, err = r.proxied.Call(t.Context(), http.MethodGet, api("system", "settings"), nil, nil)
	r.ok(err)
	assert.DeepEqual(t, r.plainPaths(), []string{"/api/v1/push", "/api/v1/system/settings"})
}

func TestATenantHasAMultiplexedConnectionOfItsOwn(t *testing.T) {
	r := newRig(t, "QUEEN_TENANCY_HEADER=true", "QUEEN_KV_TRUSTED_PROXY=true")
	r.multiplex(r.proxied)
	tenant := r.proxied.WithTenant("aaaaaaaa-0000-4000-8000-000000000001")
	r.multiplex(tenant)
	_, err := tenant.Push(t.Context(), []Item{{Queue: "q", TransactionID: "a", Payload: []byte("1")}})
	r.ok(err)
	_, err = r.proxied.Job(t.Context(), JobRef{Queue: "q", ID: "a"})
	assert.ErrorIs(t, err, ErrNotFound)
	_, err = tenant.Job(t.Context(), JobRef{Queue: "q", ID: "a"})
	r.ok(err)
}

func TestACancelledLongPollTakesNoMessageAndOnlyATimeoutRetiresItsConnection(t *testing.T) {
	r := newRig(t)
	conn := r.multiplex(r.proxied)
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(100*time.Millisecond, cancel)
	_, err := r.proxied.Pop(ctx, Pop{Queue: "q", Wait: time.Minute})
	assert.ErrorIs(t, err, context.Canceled)
	_, err = r.proxied.Push(t.Context(), []Item{{Queue: "q", Payload: []byte("1")}})
	r.ok(err)
	messages, err := r.direct.Pop(t.Context(), Pop{Queue: "q", Wait: 10 * time.Second})
	r.ok(err)
	assert.Equal(t, len(messages), 1)
	assert.Assert(t, !conn.retired.Load())

	ctx, cancel = context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err = r.proxied.Pop(ctx, Pop{Queue: "q", Wait: time.Minute})
	assert.ErrorIs(t, err, context.DeadlineExceeded)
	<-conn.ended
}

func TestACancelledPopReturnsTheMessagesOfALateResponse(t *testing.T) {
	own, broker := net.Pipe()
	conn := newMuxConn(own)
	t.Cleanup(conn.close)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		frames := bufio.NewScanner(broker)
		frames.Scan()
		cancel()
		frames.Scan()
		fmt.Fprintf(broker, "%s 2 200\n{}", frames.Text())
	}()
	resp, err := conn.call(ctx, http.MethodGet, api("pop"), nil)
	assert.NilError(t, err)
	assert.Equal(t, string(resp.body), "{}")
}

func TestTheTimeoutOfAnHTTPClientEndsAMultiplexedCall(t *testing.T) {
	r := newRig(t)
	c, err := Open(Config{URLs: r.proxied.urls.all, HTTPClient: &http.Client{Timeout: time.Second}})
	r.ok(err)
	r.multiplex(c)
	r.plainPaths()
	_, err = c.Pop(t.Context(), Pop{Queue: "q", Wait: time.Minute})
	assert.ErrorIs(t, err, context.DeadlineExceeded)
	assert.ErrorIs(t, err, ErrOutcomeUnknown)
	assert.Equal(t, len(r.plainPaths()), 0)
}

func TestAClientMultiplexesThroughAProxyThatPrefersHTTP2(t *testing.T) {
	r := newRig(t)
	target, err := url.Parse(r.broker.URL)
	r.ok(err)
	proxy := httptest.NewUnstartedServer(httputil.NewSingleHostReverseProxy(target))
	proxy.EnableHTTP2, proxy.TLS = true, &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	proxy.StartTLS()
	t.Cleanup(proxy.Close)
	c, err := Open(Config{URLs: []string{proxy.URL}, HTTPClient: proxy.Client()})
	r.ok(err)
	r.multiplex(c)
	_, err = c.Job(t.Context(), JobRef{Queue: "q", ID: "none"})
	assert.ErrorIs(t, err, ErrNotFound)
}

func TestATransportWithATimeoutForResponsesGetsEveryCall(t *testing.T) {
	r := newRig(t)
	transport := &http.Transport{ResponseHeaderTimeout: time.Minute}
	c, err := Open(Config{URLs: r.proxied.urls.all, HTTPClient: &http.Client{Transport: transport}})
	r.ok(err)
	r.multiplex(r.proxied)
	r.plainPaths()
	for range 4 * plainCalls {
		_, err := c.WhoAmI(t.Context())
		r.ok(err)
	}
	assert.DeepEqual(t, r.plainPaths(), slices.Repeat([]string{api("whoami")}, 4*plainCalls))
}

func FuzzParseFrameHead(f *testing.F) {
	for _, line := range []string{"1 2 200", "7 262144 +", `0 9 503 [["retry-after","1"]]`, "1 -1 200", "<html>"} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		head, err := parseFrameHead(line)
		if err != nil {
			return
		}
		assert.Assert(t, head.id >= 0 && head.length >= 0 && head.length <= maxFrameBody)
		assert.Equal(t, head.status == 0, strings.Split(line, " ")[2] == "+")
	})
}
