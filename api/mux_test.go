package api

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"gotest.tools/v3/assert"

	"queend/api/internal/httpx"
	"queend/api/internal/mux"
	"queend/internal/auth"
	"queend/test/harness"
)

// muxConn is a multiplexed connection that ends its test on any error.
type muxConn struct {
	*harness.Mux
	t *testing.T
}

func upgradeRequest(headers ...string) string {
	return request11("GET", "/api/v1/mux", "", append(headers, harness.MuxUpgrade)...)
}

// mux opens a multiplexed connection. Each header is a line.
func (h *testServer) mux(headers ...string) muxConn {
	h.t.Helper()
	m, err := harness.OpenMux(h.dial(), upgradeRequest(headers...))
	assert.NilError(h.t, err)
	return muxConn{m, h.t}
}

func getCall(id int, target string) string { return harness.CallFrame(id, "GET", target, "") }

func cancelCall(id int) string { return fmt.Sprintln(id) }

func pushCall(id int, txn string) string {
	body := fmt.Sprintf(`{"items":[{"queue":"q","transactionId":%q,"payload":1}]}`, txn)
	return harness.CallFrame(id, "POST", "/api/v1/push", body)
}

func (c muxConn) send(frames ...string) {
	c.t.Helper()
	assert.NilError(c.t, c.Send(frames...))
}

func (c muxConn) await(id int) response {
	c.t.Helper()
	got, err := c.Await(id)
	assert.NilError(c.t, err, "call %d", id)
	return response{status: got.Status, header: got.Header, body: string(got.Body)}
}

// expect awaits a response with the status that has all of these texts.
func (c muxConn) expect(id, status int, texts ...string) response {
	c.t.Helper()
	got := c.await(id)
	assert.Equal(c.t, got.status, status, "call %d: %.300s", id, got.body)
	for _, text := range texts {
		assert.Assert(c.t, strings.Contains(got.body, text), "call %d: %.300s has no %.100s", id, got.body, text)
	}
	return got
}

// soleCall is the id of the calls that a test awaits at once.
const soleCall = 1_000_000

func (c muxConn) do(method, target, body string) response {
	c.t.Helper()
	c.send(harness.CallFrame(soleCall, method, target, body))
	return c.await(soleCall)
}

func (c muxConn) ask(status int, method, target, body string, texts ...string) response {
	c.t.Helper()
	c.send(harness.CallFrame(soleCall, method, target, body))
	return c.expect(soleCall, status, texts...)
}

// expectEnd checks that the broker closes the connection without another response.
func (c muxConn) expectEnd() {
	c.t.Helper()
	id, got, err := c.Next()
	assert.Equal(c.t, err, io.EOF, "call %d: %d %.300s", id, got.Status, got.Body)
}

func (c muxConn) hangUp() { assert.NilError(c.t, c.Conn.Close()) }

// onEveryWay runs a test in parallel on a single node with and without TLS, and on a leader and its follower. The test
// connects to front, and back has the state.
func onEveryWay(t *testing.T, test func(t *testing.T, front, back *testServer)) {
	t.Parallel()
	for name, secure := range map[string]*tls.Config{"plain": nil, "TLS": mutualTLS()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := servedOver(t, secure)
			test(t, h, h)
		})
	}
	t.Run("leader", func(t *testing.T) {
		t.Parallel()
		m := newMember(t)
		m.lead()
		test(t, m.testServer, m.testServer)
	})
	t.Run("follower", func(t *testing.T) {
		t.Parallel()
		leader, follower := leaderAndFollower(t)
		test(t, follower.testServer, leader.testServer)
	})
}

func (h *testServer) awaitParkedPops(n int) {
	h.t.Helper()
	h.until(fmt.Sprint(n, " pops are parked"), func() bool {
		return h.server.core.Serving().Telemetry.Stats().Parked == n
	})
}

func TestCallsAreAnsweredOutOfOrder(t *testing.T) {
	onEveryWay(t, func(t *testing.T, front, _ *testServer) {
		c := front.mux()
		c.send(getCall(1, longPoll), getCall(2, "/api/v1/whoami"))
		first, _, err := c.Next()
		assert.NilError(t, err)
		assert.Equal(t, first, 2)
		c.send(pushCall(2, "a"))
		c.expect(1, 200, `"transactionId":"a"`)
		c.expect(2, 201, "queued")
	})
}

func TestConcurrentCallsEachGetTheirOwnResponse(t *testing.T) {
	onEveryWay(t, func(t *testing.T, front, _ *testServer) {
		const rounds, calls = 4, 50
		c := front.mux()
		txn := func(round, id int) string { return fmt.Sprint(strings.Repeat("t", id), round) }
		for round := range rounds {
			for id := 1; id <= calls; id++ {
				c.send(pushCall(id, txn(round, id)), cancelCall(id)) // a cancel undoes nothing
			}
			for id := 1; id <= calls; id++ {
				c.expect(id, 201, `"`+txn(round, id)+`"`, "queued")
			}
		}
		popped := c.ask(200, "GET", "/api/v1/pop/queue/q?batch=1000&autoAck=true", "")
		assert.Equal(t, strings.Count(popped.body, `"transactionId"`), rounds*calls)
	})
}

func TestFramesMayArriveWithTheUpgradeAndInPieces(t *testing.T) {
	t.Parallel()
	onBothPaths(t, asItIs, func(t *testing.T, _ *testServer, plain *rawConn) {
		second := pushCall(2, "b")
		m, err := harness.OpenMux(plain.conn, upgradeRequest()+pushCall(1, "a")+second[:3])
		assert.NilError(t, err)
		c := muxConn{m, t}
		c.expect(1, 201, `"a"`)
		for piece := range strings.SplitSeq(second[3:], "") {
			c.send(piece)
		}
		c.expect(2, 201, `"b"`)
	})
}

func TestAnUpgradeNeedsItsHeadersAndHTTP11(t *testing.T) {
	t.Parallel()
	h := served(t)
	for _, request := range []string{
		request11("GET", "/api/v1/mux", ""),
		request11("GET", "/api/v1/mux", "", "Upgrade: queend-mux"),
		request11("GET", "/api/v1/mux", "", "Connection: Upgrade", "Upgrade: websocket"),
		strings.Replace(upgradeRequest(), "HTTP/1.1", "HTTP/1.0", 1),
	} {
		expectError(t, h.exchange(request), 400, "bad_request")
	}
	lenient := request11("GET", "/api/v1/mux", "", "connection: keep-alive, upgrade", "upgrade: Queend-Mux")
	_, err := harness.OpenMux(h.dial(), lenient)
	assert.NilError(t, err)
}

// needsPlainRequest lists the routes that no call may reach, apart from those that are public or for administrators.
// It repeats on purpose what the broker derives from their declarations.
var needsPlainRequest = regexp.MustCompile(
	`^/api/v1/(mux|raft/.*|status/buffers|analytics/system-metrics)$|^/(status|metrics/prometheus|internal/.*)$`)

// generated matches the ids, tags and microseconds that differ between two brokers with the same history.
var generated = regexp.MustCompile(
	`\w{8}(-\w{4}){3}-\w{12}|"(requestId|txnHash)":"[^"]*"|"e:\w+:|\.\d{6}Z|Etag:\["\w{24}"\]`)

// resultOf returns the parts of a response that a call shares with a plain request.
func resultOf(r response) string {
	header := r.header.Clone()
	for _, name := range []string{"Date", "Content-Type", "Content-Length", "Cache-Control", "X-Request-Id"} {
		header.Del(name)
	}
	text := fmt.Sprint(r.status, header, ofTheProcess.ReplaceAllString(r.body, ""))
	return generated.ReplaceAllString(text, "ID")
}

// twins are two brokers with the same state, of which one gets calls and the other plain requests.
type twins struct {
	plain, muxed         *teams
	plainTeam, muxedTeam *strings.Replacer
}

// compare sends the case of every route to both.
func (w twins) compare(t *testing.T, claims jwt.MapClaims, audit string) {
	token := "Bearer " + signedToken(t, claims)
	c := w.muxed.mux("Authorization: "+token, "X-Queen-Audit: "+audit)
	defer c.hangUp()
	table := routes() // deletions come last, so that the other routes still find something
	slices.SortStableFunc(table, func(x, y httpx.Route) int { return strings.Compare(y.Method, x.Method) })
	for _, r := range table {
		rc := routeCases[r.Name()]
		target := r.Pattern + "?" + rc.query
		got := c.do(r.Method, w.muxedTeam.Replace(target), w.muxedTeam.Replace(rc.body))
		assert.Check(t, (got.header.Get("X-Request-Id") != "") == (got.status >= 400), "%s: %v", r.Name(), got.header)
		allowed := slices.Contains(strings.Fields(mayReach[claims["role"].(string)]), rc.level)
		refused := rc.level == "PUB" || rc.level == "ADM" || needsPlainRequest.MatchString(r.Pattern)
		if allowed && refused {
			assert.Check(t, isNotMultiplexed(got), "%s with %v: %d %.60q", r.Name(), claims, got.status, got.body)
			continue
		}
		want := w.plain.do(r.Method, w.plainTeam.Replace(target), w.plainTeam.Replace(rc.body),
			"Authorization", token, "X-Queen-Audit", audit)
		if resultOf(got) != resultOf(want) {
			t.Errorf("%s with %v:\n%.2000s\nwant\n%.2000s", r.Name(), claims, resultOf(got), resultOf(want))
		}
	}
}

func TestEveryRouteAnswersACallLikeAPlainRequestOrRefusesIt(t *testing.T) {
	harness.SkipUnderRace(t)
	t.Parallel()
	f := func(name string, test func(*testing.T, twins)) {
		t.Run(name, func(t *testing.T) {
			plain, muxed := newTeams(t), newTeams(t)
			test(t, twins{plain, muxed, plain.addTeam("mine"), muxed.addTeam("mine")})
		})
	}
	admin := jwt.MapClaims{"role": "admin", "sub": "ann"}
	f("roles and scopes", func(t *testing.T, w twins) {
		w.compare(t, jwt.MapClaims{"role": "admin", "queues": []string{"theirs.*"}}, "false")
		for _, role := range []string{"none", "read-only", "write-only"} {
			w.compare(t, jwt.MapClaims{"role": role}, "")
		}
		w.compare(t, admin, "")
	})
	f("audited", func(t *testing.T, w twins) { w.compare(t, admin, "true") })
	f("not audited", func(t *testing.T, w twins) { w.compare(t, admin, "false") })
	f("on disk", func(t *testing.T, w twins) {
		w.plain.flush()
		w.muxed.flush()
		w.compare(t, admin, "false")
	})
}

// A call that meets data on disk is begun again, and must have changed nothing by then.
func TestACallThatNeedsTheDiskIsCarriedOutOnce(t *testing.T) {
	harness.SkipUnderRace(t)
	t.Parallel()
	plain, muxed := newTeams(t), newTeams(t)
	plainTeam, muxedTeam := plain.addTeam("mine"), muxed.addTeam("mine")
	token := plain.bearer()
	c := muxed.mux("Authorization: "+token, "X-Queen-Audit: false")
	f := func(method, target, body string) {
		t.Helper()
		plain.flush()
		muxed.flush()
		got := c.do(method, muxedTeam.Replace("/api/v1"+target), muxedTeam.Replace(body))
		want := plain.do(method, plainTeam.Replace("/api/v1"+target), plainTeam.Replace(body),
			"Authorization", token, "X-Queen-Audit", "false")
		assert.Assert(t, want.status < 300, "%s: %d %s", target, want.status, want.body)
		assert.Equal(t, resultOf(got), resultOf(want))
	}
	const (
		job    = "/jobs/:queue/leased"
		items  = `"items":[{"queue":":queue","partition":"p","transactionId":"%s","payload":1}]`
		counts = `"kv":[{"op":"incr","ns":"n","key":"count","delta":1,"forever":true}]`
	)
	f("POST", "/push", fmt.Sprintf("{"+items+"}", "pending"))
	f("POST", job+"/progress?group=g&partition=p", `{"leaseId":":leaseId","progress":1}`)
	f("POST", job+"/log?group=g", `{"leaseId":":leaseId","lines":["a"]}`)
	f("GET", job+"?group=g&partition=p&payload=true&history=true", "")
	f("POST", "/transaction", fmt.Sprintf(
		`{"operations":[{"type":"ack",`+ackOfTeam+`},{"type":"push",`+items+`}],`+counts+`}`, "next"))
	f("GET", "/kv/n/count", "")
	f("POST", "/jobs/:queue/pending/cancel?group=g&partition=p", "")
	f("POST", "/timers", `[{"op":"schedule","queue":":queue","timerKey":"k","txn":"u","delayMs":1e6,"payload":""}]`)
	f("POST", "/locks", `[{"op":"acquire","name":"a","ttlSeconds":9},{"op":"acquire","name":"b","ttlSeconds":9}]`)
	f("GET", "/pop/queue/:queue?consumerGroup=new&subscriptionMode=all&batch=10", "")
}

func (h *teams) flush() {
	h.t.Helper()
	assert.Equal(h.t, h.do("POST", "/internal/backup", "", "Authorization", h.bearer()).status, 200)
}

func isNotMultiplexed(got response) bool {
	return got.status == 403 && got.header.Get("X-Queen-Code") == "not_multiplexed"
}

func TestTheMistakesOfACallGetTheErrorsOfAPlainRequest(t *testing.T) {
	t.Parallel()
	h := served(t, func(c *Config) { c.MaxBodyBytes = 1000 })
	c := h.mux()
	f := func(status int, method, target, body string) {
		t.Helper()
		want := h.exchange(request11(method, target, body))
		assert.Equal(t, resultOf(c.ask(status, method, target, body)), resultOf(want))
	}
	f(404, "GET", "/api/v1/nowhere", "")
	f(404, "PUT", "/api/v1/push", "")
	f(404, "GET", "/api/v1/dlq/../system/settings", "")
	f(404, "GET", "//api/v1/system/settings", "")
	f(400, "GET", "/api/v1/pop/queue/%zz", "")
	f(400, "GET", "/api/v1/pop/queue/%0d%0a", "")
	f(400, "GET", "/api/v1/pop/queue/q?batch=x", "")
	f(400, "POST", "/api/v1/push", "{")
	f(413, "POST", "/api/v1/push", strings.Repeat(" ", 1001))
	f(400, "GET", "/api/v1/pop/queue/q?bacth=1", "")
	f(204, "GET", "/api/v1/pop/queue/q?colour=1", "") // with a warning
	f(204, "GET", "/api/v1/pop/queue/q", "")          // and without
}

func TestNoSpellingOfAPathCarriesARefusedRoute(t *testing.T) {
	t.Parallel()
	_, follower := leaderAndFollower(t, func(c *Config) { c.SQS.Enabled = true })
	c := follower.mux()
	for _, target := range []string{
		"/", "/favicon.ico", "/?Action=ListQueues", "/api/v1/%73ystem/maintenance", "/api/v1/system/maintenance#x",
		"/api/v1/system/maintenance?x=http://y/api/v1/dlq", "//y/api/v1/system/maintenance?x=://",
	} {
		got := c.do("GET", target, "")
		assert.Check(t, isNotMultiplexed(got) || got.status == 404, "%s: %d %.200s", target, got.status, got.body)
	}
	assert.Assert(t, isNotMultiplexed(c.do("POST", "/", "Action=ListQueues")))
	assert.Equal(t, follower.dials.Load(), int32(0))
}

func TestCallsTakeTheTokenTenantAndAuditOfTheirConnection(t *testing.T) {
	t.Parallel()
	leader, follower := leaderAndFollower(t, withTokens(t), func(c *Config) { c.Tenancy = true })
	for sub, front := range map[string]*fakeMember{"ann": leader, "bob": follower} {
		token := "Bearer " + signedToken(t, jwt.MapClaims{"role": "read-write", "sub": sub})
		asTenant := []string{"Authorization", token, "X-Queen-Tenant", otherTenant}
		ofTenant := front.mux("Authorization: "+token, "X-Queen-Tenant: "+otherTenant, "X-Queen-Audit: true")
		unaudited := front.mux("Authorization: "+token, "X-Queen-Tenant: "+otherTenant)
		ofDefault := front.mux("Authorization: " + token)

		ofTenant.ask(201, "POST", "/api/v1/push", `{"items":[{"queue":"`+sub+`","payload":1}]}`)
		ofDefault.ask(204, "GET", "/api/v1/pop/queue/"+sub, "")
		ofTenant.ask(200, "GET", "/api/v1/pop/queue/"+sub, "", `"producerSub":"`+sub+`"`)

		const value = `{"value":1,"forever":true}`
		unaudited.ask(200, "PUT", "/api/v1/kv/n/k", value)
		assert.Equal(t, len(leader.trail("subject="+sub, asTenant...)), 0)
		ofTenant.ask(200, "PUT", "/api/v1/kv/n/k", value)
		assert.Equal(t, len(leader.trail("subject="+sub, asTenant...)), 1)
		ofTenant.ask(200, "GET", "/api/v1/audit?subject="+sub, "", `"address":"127.0.0.1"`)
		assert.Equal(t, len(leader.trail("subject="+sub, "Authorization", token)), 0)
	}
}

func TestAnUpgradeIsCheckedLikeAnyRequest(t *testing.T) {
	t.Parallel()
	h, _ := newTenants(t)
	token := "Authorization: " + h.bearer()
	h.begin(upgradeRequest()).expect(401)
	h.begin(upgradeRequest(token, "X-Queen-Tenant: x")).expect(400, "must be a UUID")
	h.begin(upgradeRequest(token, "X-Queen-Tenant: ", "X-Queen-Tenant: "+otherTenant)).expect(400, "more than once")
	served(t).begin(upgradeRequest("Origin: https://other.example")).expect(403, "cross_site")
}

func TestAnUpgradeThatSkipsTheTokenDoesNotExemptItsCalls(t *testing.T) {
	t.Parallel()
	c := served(t, withTokens(t, "/api/v1/mux", "/api/v1/dlq")).mux()
	c.ask(401, "GET", "/api/v1/pop/queue/q", "")
	c.ask(200, "GET", "/api/v1/dlq", "")
}

func TestCallsGet401OnceTheTokenHasExpired(t *testing.T) {
	t.Parallel()
	var later atomic.Int64
	now := func() time.Time { return time.Now().Add(time.Duration(later.Load())) }
	tokens, err := auth.New(auth.Config{Secret: "s3cret", Log: slog.New(slog.DiscardHandler), Now: now})
	assert.NilError(t, err)
	h := served(t, func(c *Config) { c.Auth = &Auth{Tokens: tokens} })
	c := h.mux("Authorization: Bearer " + signedToken(t, jwt.MapClaims{"role": "admin", "exp": now().Unix() + 600}))
	c.ask(204, "GET", "/api/v1/pop/queue/q", "")
	later.Store(int64(time.Hour))
	got := c.ask(401, "GET", "/api/v1/pop/queue/q", "", "Token has expired")
	assert.Equal(t, got.header.Get("WWW-Authenticate"), "Bearer")
}

func TestLongResponsesOfCallsArriveWhole(t *testing.T) {
	onEveryWay(t, func(t *testing.T, front, back *testServer) {
		const listing, payload = "/api/v1/resources/queues/wide", 3 << 20
		back.begin(pushOf("large", payload)).expect(201)
		back.pushWide("wide", 6000)
		want := back.get(listing).body
		assert.Assert(t, len(want) > httpx.StreamChunk, "%d bytes are not streamed", len(want))
		c := front.mux()
		c.send(getCall(1, listing), getCall(2, "/api/v1/pop/queue/q"), getCall(3, listing))
		c.expect(2, 200, `"`+strings.Repeat("x", payload)+`"`)
		assert.Assert(t, c.expect(1, 200).body == want)
		assert.Assert(t, c.expect(3, 200).body == want)
		assert.Assert(t, c.Largest <= 256<<10, "a frame has %d bytes", c.Largest)
		front.awaitNoReads()
	})
}

func TestACallWhoseStreamBreaksOffGetsNoResponse(t *testing.T) {
	t.Parallel()
	m := newMember(t)
	scriptedLeader(t, m, func(c net.Conn, _ *http.Request) {
		reply(t, c, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n[]\r\n")
	})
	c := m.mux()
	c.send(getCall(1, "/api/v1/resources/queues"))
	c.expectEnd()
}

func TestAPanicInACallLeavesTheServerAlive(t *testing.T) {
	t.Parallel()
	table := slices.Clone(mux.Routes)
	table.Add("GET /api/v1/early", httpx.ReadOnly, httpx.NoQueues, httpx.Plain(func(*httpx.Request) { panic("a bug") }))
	table.Add("GET /api/v1/late", httpx.ReadOnly, httpx.NoQueues, httpx.Plain(func(r *httpx.Request) {
		r.Stream("late", func(_ context.Context, o *httpx.Output) error {
			o.Text("[" + strings.Repeat(" ", httpx.StreamChunk))
			if err := o.Next(); err != nil {
				return err
			}
			panic("a bug")
		})
	}))
	h := openTable(t, Config{}, table)
	resp, err := http.ReadResponse(h.begin(request11("GET", "/api/v1/late", "")).from, nil)
	assert.NilError(t, err)
	_, err = io.Copy(io.Discard, resp.Body)
	assert.ErrorIs(t, err, io.ErrUnexpectedEOF)

	c := h.mux()
	c.ask(500, "GET", "/api/v1/early", "", `"internal"`)
	c.send(getCall(1, "/api/v1/late"))
	c.expectEnd()
	h.mux().ask(404, "GET", "/api/v1/nowhere", "")
}
