package api

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/valyala/fasthttp"
	"gotest.tools/v3/assert"

	"queend/api/internal/transport"
	"queend/internal/cluster"
)

// relayed returns a connection that the event loop of a follower serves, after a push that stores nothing.
func (m *fakeMember) relayed() *rawConn {
	m.t.Helper()
	c := m.begin(request11("POST", "/api/v1/push", "{}"))
	readResponse(m.t, c.from)
	m.awaitGoroutineConns(0)
	return c
}

// bundlingLeader makes m follow a leader that passes the requests of each bundle to serve. That returns the
// response, or "" to close the connection. A request that comes alone gets 201 and the time that it has left.
func bundlingLeader(t *testing.T, m *fakeMember, serve func(requests []string) string) {
	scriptedLeader(t, m, func(c net.Conn, req *http.Request) {
		for err := error(nil); err == nil; req, err = http.ReadRequest(bufio.NewReader(c)) {
			body, err := io.ReadAll(req.Body)
			assert.Check(t, err)
			text := response11(200, "")
			if req.Method != transport.BundleMethod {
				text = response11(201, req.Header.Get("X-Queen-Time-Left")+"ms")
			} else if len(body) > 0 {
				assert.Check(t, len(body) <= transport.BundleBytes)
				var requests []string
				for r := range transport.BundledRequests(body) {
					requests = append(requests, string(r.Head)+string(r.Body))
				}
				text = serve(requests)
			}
			if text == "" {
				return
			}
			reply(t, c, text)
		}
	})
}

func response11(status int, body string) string {
	return fmt.Sprintf("HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s", status, len(body), body)
}

// echoed answers each request of a bundle with itself.
func echoed(requests []string) string {
	var answers []byte
	for _, text := range requests {
		var resp fasthttp.Response
		resp.SetBodyString(text)
		answers = transport.AppendAnswer(answers, &resp)
	}
	return response11(200, string(answers))
}

func declined(requests []string) string {
	return response11(200, string(bytes.Repeat(transport.AppendDeclined(nil), len(requests))))
}

// sendBundle sends requests to m as a follower does.
func (m *fakeMember) sendBundle(requests ...string) *transport.Bundle {
	dial := func(context.Context) (net.Conn, error) { return net.Dial("tcp", m.peers.Addr().String()) }
	pool, b := transport.NewLeaderPool(dial, &transport.Slots{Limit: 1}), new(transport.Bundle)
	defer pool.Retire()
	for _, text := range requests {
		var ctx fasthttp.RequestCtx
		assert.NilError(m.t, ctx.Request.Read(bufio.NewReader(strings.NewReader(text))))
		b.Add(transport.Exchange{Ctx: &ctx, Method: string(ctx.Method())})
	}
	pool.Send(b, time.Now().Add(testTimeout), false)
	return b
}

func TestPushesShareBoundedBundlesAndGetTheirOwnAnswers(t *testing.T) {
	m, conns := newMember(t), make([]*rawConn, 40)
	var shared atomic.Bool
	bundlingLeader(t, m, func(requests []string) string {
		shared.CompareAndSwap(false, len(requests) > 1)
		return echoed(requests)
	})
	for i := range conns {
		conns[i] = m.relayed()
	}
	eventually(t, "pushes share a bundle", func() bool {
		for i, c := range conns {
			c.send(pushOf(fmt.Sprint("id", i), 8000))
		}
		for i, c := range conns {
			c.expect(200, fmt.Sprintf(`"id%d"`, i))
		}
		return shared.Load()
	})
	c := m.relayed()
	c.send(pushOf("large", transport.BundledBodyBytes))
	c.expect(201)
}

func TestPushesOverTLSAreBundledAndDeclined(t *testing.T) {
	for status, answer := range map[int]func([]string) string{200: echoed, 201: declined} {
		m := newMemberOver(t, mutualTLS())
		bundlingLeader(t, m, answer)
		c := m.relayed()
		for range 2 {
			c.send(pushOf("a", 1))
			c.expect(status)
		}
	}
}

func TestABundleIsPlannedBeforeItsCommitAndAnsweredAfterIt(t *testing.T) {
	for want, settings := range map[string]func(*Config){"": unchanged, "timeout": impatient} {
		m := newMember(t, settings)
		assert.Assert(t, m.sendBundle(pushOf("a", 1)).Declined(0), "the member does not lead")
		m.lead()
		m.log.cut.Store(want == "timeout")
		refused, pop := request11("POST", "/api/v1/push", "{"), request11("GET", longPoll, "")
		before := m.log.Last()
		b := m.sendBundle(pushOf("a", 1), refused, pop, pushOf("b", 1))
		assert.Assert(t, m.log.Last() >= before+2)
		assert.Assert(t, b.Declined(1) && b.Declined(2))
		for _, i := range []int{0, 3} {
			assert.Assert(t, !b.Declined(i))
			code, err := b.Answer(i, new(fasthttp.Response))
			assert.NilError(t, err)
			assert.Equal(t, code, want)
		}
	}
}

func TestOnlyMembersCanSendABundleOrNameItsClients(t *testing.T) {
	leader, follower := leaderAndFollower(t)
	for _, m := range []*fakeMember{leader, follower} {
		m.begin(request11(transport.BundleMethod, "/", "", "Connection: close")).expect(404)
	}
	bundlingLeader(t, follower, echoed)
	c := follower.relayed()
	c.send(request11("POST", "/api/v1/push", "{}", "X-Queen-Client: 192.0.2.1", "X-Queen-Token: verified"))
	sent := c.expect(200, "X-Queen-Client: 127.0.0.1").body
	assert.Assert(t, !strings.Contains(sent, "192.0.2.1") && !strings.Contains(sent, "verified"), sent)
}

const (
	pushWithID = `{"items":[{"queue":"q","transactionId":"a","payload":1}]}`
	misspelled = `{"items":[{"queue":"q","transactionId":"a","payload":1,"partiton":"p"}]}`
)

func TestAPushGetsTheSameResponseInABundleAsAlone(t *testing.T) {
	const tenant = "X-Queen-Tenant: 11111111-1111-4111-8111-111111111111"
	tokens, tenancy := withTokens(t), func(c *Config) { c.Tenancy = true }
	cors := func(c *Config) { c.Origins = mustOrigins(t, "https://app.example") }
	body := pushWithID
	f := func(ofLeader, ofFollower func(*Config), status int, headers ...string) {
		t.Helper()
		_, follower := pair(t, ofLeader, ofFollower)
		request := request11("POST", "/api/v1/push", body, append(headers, "X-Request-Id: mine")...)
		follower.begin(request).expect(status) // the later ones are duplicates of it, with equal bodies
		want := follower.begin(request).expect(status)
		c := follower.relayed()
		c.send(request)
		got := c.expect(status)
		got.header["Date"][0] = want.header.Get("Date")
		assert.DeepEqual(t, got.header, want.header)
		assert.Equal(t, got.body, want.body)
		if status == 201 {
			follower.awaitGoroutineConns(0) // it was not declined
		}
	}
	f(unchanged, unchanged, 201)
	f(cors, cors, 201, "Origin: https://app.example")
	f(cors, unchanged, 403, "Origin: https://app.example")
	f(unchanged, cors, 403, "Origin: https://app.example")
	f(tenancy, tenancy, 201, tenant)
	f(tenancy, unchanged, 403, tenant)
	f(unchanged, tenancy, 403, tenant)
	f(func(c *Config) { c.MaxBodyBytes = 20 }, unchanged, 413)
	for _, of := range [][2]func(*Config){{tokens, tokens}, {tokens, unchanged}, {unchanged, tokens}} {
		f(of[0], of[1], 401)
		f(of[0], of[1], 201, limitedTo(t, "q"))
		f(of[0], of[1], 403, limitedTo(t, "other"))
	}
	body = misspelled
	f(unchanged, unchanged, 400)
}

func TestABundledPushKeepsItsProducerAndIDAndIsCounted(t *testing.T) {
	leader, follower := pair(t, unchanged, withTokens(t, "/metrics/prometheus"))
	c, token := follower.relayed(), signedToken(t, jwt.MapClaims{"role": "admin", "sub": "alice"})
	c.send(request11("POST", "/api/v1/push", misspelled, "Authorization: Bearer "+token, "X-Request-Id: mine"))
	c.expect(400)
	c.send(request11("POST", "/api/v1/push", pushWithID, "Authorization: Bearer "+token))
	c.expect(201)
	assert.Assert(t, strings.Contains(leader.testServer.log.String(), "request=mine")) // in the warning
	is(t, at(t, leader.pop("q", ""), "messages", 0), "producerSub", "alice")
	hasLine(t, follower.scraped(), "queend_raft_forwarded_requests_total 2")
}

func TestPipelinedPushesOfAHalfClosedClientStayInOrderThroughAFollower(t *testing.T) {
	_, follower := leaderAndFollower(t)
	offset := 0
	for _, n := range []int{1, 3} {
		c := follower.relayed()
		c.send(strings.Repeat(request11("POST", "/api/v1/push", pushToOther), n))
		transport.HalfClose(c.conn)
		for range n {
			c.expect(201, fmt.Sprintf(`"offset":%d`, offset))
			offset++
		}
	}
}

func TestCL17_ABundleWhoseAnswerIsLostIsNotRepeated(t *testing.T) {
	for name, text := range map[string]string{
		"closed": "", "frozen": "HTTP/1.1 2", "no answers": response11(200, ""), "failed": response11(500, "\x00\x00\x00\x00"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMember(t, func(c *Config) { c.PushTimeout = time.Second })
			var sent atomic.Int32
			bundlingLeader(t, m, func([]string) string {
				sent.Add(1)
				return text
			})
			c := m.relayed()
			c.send(pushOf("a", 1))
			expectError(t, c.expect(503), 503, "outcome_unknown")
			assert.Equal(t, sent.Load(), int32(1))
		})
	}
}

func TestCL17_ABundleThatLosesItsLeaderHasAnUnknownOutcome(t *testing.T) {
	for _, deposed := range []bool{false, true} { // otherwise it stays frozen
		old, follower := leaderAndFollower(t)
		c, other := follower.relayed(), follower.relayed()
		old.log.cut.Store(true)
		c.send(pushOf("a", 1))
		old.awaitBlocked()
		other.send(request11("GET", "/status", ""))
		other.expect(200) // the loop does not wait for the bundle
		follower.lead()
		if deposed {
			old.depose()
		}
		expectError(t, c.expect(503), 503, "outcome_unknown")
		assert.Equal(t, follower.stored(), uint64(0))
	}
}

func TestCL17_ABundleThatWasNotSentGoesToTheNextLeader(t *testing.T) {
	leader, follower := leaderAndFollower(t)
	c, asked := follower.relayed(), make(chan struct{})
	scriptedLeader(t, follower, func(net.Conn, *http.Request) { // it ends during the question about bundles
		follower.setRoute(cluster.Route{Why: "an election is under way"})
		close(asked)
	})
	c.send(pushOf("a", 1))
	<-asked
	follower.follow(leader)
	c.expect(201, "queued")
}

func TestABundledPushTimesOutAtTheFollowersDeadline(t *testing.T) {
	leader, follower := pair(t, unchanged, impatient)
	c := follower.relayed()
	leader.log.cut.Store(true)
	c.send(pushOf("a", 1))
	expectError(t, c.expect(503), 503, "timeout")
}

func TestADeclinedPushKeepsItsDeadline(t *testing.T) {
	const delay = 250 * time.Millisecond
	push := func(change func(*Config)) *rawConn {
		m := newMember(t, change)
		bundlingLeader(t, m, func(requests []string) string {
			time.Sleep(delay)
			return declined(requests)
		})
		c := m.relayed()
		c.send(pushOf("a", 1))
		return c
	}
	left, err := time.ParseDuration(push(unchanged).expect(201).body)
	assert.NilError(t, err)
	assert.Assert(t, left <= 30*time.Second-delay, left)

	c := push(impatient)
	expectError(t, c.expect(503), 503, "no_leader")
	c.send(pushOf("b", 1))
	c.expect(201) // the next one has a deadline of its own
}

// The delay exceeds the time for which a request waits for a leader, and the push needs a new connection.
func TestAPushThatIsDeclinedLateStillReachesTheLeader(t *testing.T) {
	t.Parallel()
	m := newMember(t)
	bundlingLeader(t, m, func(requests []string) string {
		time.Sleep(5100 * time.Millisecond)
		return strings.Replace(declined(requests), "\r\n", "\r\nConnection: close\r\n", 1)
	})
	c := m.relayed()
	c.send(pushOf("a", 1))
	c.expect(201)
}

func TestPushesTooLargeForABundleShareOneConnectionToTheLeader(t *testing.T) {
	_, follower := leaderAndFollower(t)
	c := follower.connect()
	for i := range 20 {
		c.send(pushOf(fmt.Sprint(i), transport.BundledBodyBytes))
		c.expect(201, "queued")
	}
	assert.Assert(t, follower.dials.Load() == 1)
}

func TestAFollowersShutdownWaitsForItsBundles(t *testing.T) {
	for status, answer := range map[int]func([]string) string{200: echoed, 201: declined} {
		m, stopped := newMember(t), make(chan error)
		bundlingLeader(t, m, func(requests []string) string {
			m.server.core.BeginShutdown()
			go func() { stopped <- m.shutdown() }()
			select {
			case err := <-stopped:
				t.Errorf("the shutdown has not waited: %v", err)
				close(stopped)
			case <-time.After(300 * time.Millisecond):
			}
			return answer(requests)
		})
		c := m.relayed()
		c.send(pushOf("a", 1))
		assert.Assert(t, c.expect(status).close)
		assert.NilError(t, <-stopped)
	}
}
