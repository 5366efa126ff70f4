package api

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"queend/api/internal/data"
	"queend/internal/cluster"
)

// scriptedLeader makes m follow a leader that passes each connection to serve and then closes it.
func scriptedLeader(t *testing.T, m *fakeMember, serve func(c net.Conn, req *http.Request)) {
	t.Helper()
	ln := listen(t)
	t.Cleanup(func() { _ = ln.Close() }) //nolint:errcheck // the test is over
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close() //nolint:errcheck // the member sees the outcome
				if req, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
					serve(c, req)
				}
			}()
		}
	}()
	m.setRoute(cluster.Route{Leader: 1 << 40, Term: 1, Address: ln.Addr().String()})
}

func reply(t *testing.T, c net.Conn, text string) {
	if _, err := io.WriteString(c, text); err != nil {
		t.Error(err)
	}
}

func TestAFollowerPassesRequestsOnOverOneConnection(t *testing.T) {
	leader, follower := leaderAndFollower(t, func(c *Config) { c.Origins = mustOrigins(t, "https://app.example") })
	c := follower.connect()
	for i := range 40 {
		c.send(pushOf(fmt.Sprint(i), 1))
		c.expect(201, "queued")
		follower.get("/status")                    // on a connection that stays open
		follower.awaitGoroutineConns(int32(i) + 1) // the one that pushes is on the event loop
	}
	if dials := follower.dials.Load(); dials != 1 || leader.stored() != 40 {
		t.Errorf("%d dials, %d messages", dials, leader.stored())
	}
	hasLine(t, follower.scraped(), "queend_raft_forwarded_requests_total 40")
	got := follower.do("GET", "/api/v1/pop/queue/none", "", "Origin", "https://app.example", "X-Request-Id", "mine")
	for name, want := range map[string]string{"X-Queen-Empty": "empty", "X-Request-Id": "mine", "Vary": "Origin", "Content-Type": "", "X-Queen-Code": ""} {
		if values := strings.Join(got.header.Values(name), ","); got.status != 204 || values != want {
			t.Errorf("%d, %s: %q, want %q", got.status, name, values, want)
		}
	}
	is(t, at(t, follower.ask(200, "GET", "/api/v1/analytics/system-metrics", ""), "replicas", 0), "port", leader.addr[len("127.0.0.1:"):])
	if got := follower.do("HEAD", "/api/v1/resources/queues", ""); got.status != 200 || got.body != "" {
		t.Errorf("HEAD: %d %q", got.status, got.body)
	}
}

func mustOrigins(t *testing.T, list string) Origins {
	t.Helper()
	origins, err := ParseOrigins(list)
	if err != nil {
		t.Fatal(err)
	}
	return origins
}

func TestOnlyMembersCanNameTheClient(t *testing.T) {
	leader, follower := leaderAndFollower(t)
	const claim = "X-Queen-Client: 192.0.2.1"
	peer := &testServer{t: t, addr: leader.peers.Addr().String()}
	for queue, want := range map[*testServer]string{leader.testServer: "127.0.0.1", follower.testServer: "127.0.0.1", peer: "192.0.2.1"} {
		id := rand.Text()
		queue.begin(request11("POST", "/api/v1/configure", `{"queue":"`+id+`"}`, claim, "X-Queen-Time-Left: 9000", "X-Request-Id: "+id)).expect(200)
		is(t, at(t, leader.ask(200, "GET", "/api/v1/audit?queue="+id, ""), "entries", 0), "address", want, "requestId", id)
	}
}

func TestALongPollIsForwardedWithTheTimeThatItHasLeft(t *testing.T) {
	m, waits := newMember(t), make(chan string, 2)
	scriptedLeader(t, m, func(c net.Conn, req *http.Request) {
		if waits <- req.Header.Get("X-Queen-Wait-Left"); len(waits) == 1 {
			reply(t, c, "HTTP/1.1 503 No\r\nX-Queen-Code: no_leader\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
		} else {
			reply(t, c, "HTTP/1.1 204 No Content\r\n\r\n")
		}
	})
	m.begin(request11("GET", "/api/v1/pop/queue/q?wait=true&timeout=50000", "")).expect(204)
	if first, second := <-waits, <-waits; len(second) != len("50000") || second >= first || first > "50000" {
		t.Errorf("it had %s and then %s ms left", first, second)
	}

	m.lead()
	peer := &testServer{t: t, addr: m.peers.Addr().String()}
	peer.begin(request11("GET", longPoll, "", "X-Queen-Time-Left: 60000", "X-Queen-Wait-Left: 1")).expect(204)
}

func TestTheLeaderChecksTheTokenOfAForwardedRequest(t *testing.T) {
	leader, follower := newMember(t, withTokens(t)), newMember(t)
	leader.lead()
	follower.follow(leader)
	if got := follower.do("GET", "/api/v1/resources/queues", ""); got.status != 401 || got.header.Get("WWW-Authenticate") == "" {
		t.Errorf("%d %v", got.status, got.header)
	}
}

func TestAForwardedRequestIsNotForwardedAgain(t *testing.T) {
	leader, second := leaderAndFollower(t)
	first := newMember(t, impatient)
	first.follow(second)
	expectError(t, first.begin(pushOf("a", 1)).expect(503), 503, "no_leader")
	if second.dials.Load() != 0 || leader.stored() != 0 {
		t.Error("the request made a second hop")
	}
}

func TestCL17_ALostAnswerIsRepeatedOnlyWhereThatIsSafe(t *testing.T) {
	for _, c := range []struct {
		request, code string
		repeated      bool
	}{
		{pushOf("a", 1), "outcome_unknown", false},
		{request11("GET", "/api/v1/pop/queue/q?autoAck=true", ""), "outcome_unknown", false},
		{request11("GET", "/api/v1/pop/queue/q?commitOnDelivery=true", ""), "outcome_unknown", false},
		{request11("GET", "/api/v1/pop/queue/q", ""), "outcome_unknown", true},
		{request11("GET", "/api/v1/resources/queues", ""), "no_leader", true},
	} {
		t.Run(strings.Fields(c.request)[1], func(t *testing.T) {
			t.Parallel()
			m, seen := newMember(t), make(chan struct{}, 1000)
			scriptedLeader(t, m, func(conn net.Conn, _ *http.Request) {
				if seen <- struct{}{}; len(seen) == 2 {
					m.setRoute(cluster.Route{Why: "an election is under way"})
				}
				reply(t, conn, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{")
			})
			expectError(t, m.begin(c.request).expect(503), 503, c.code)
			if repeated := len(seen) > 1; repeated != c.repeated {
				t.Errorf("sent %d times", len(seen))
			}
		})
	}
}

func TestCL17_ARequestDoesNotWaitForALeaderThatWasReplaced(t *testing.T) {
	old, follower := leaderAndFollower(t)
	old.log.cut.Store(true)
	c := follower.begin(pushOf("a", 1))
	old.awaitBlocked()
	follower.lead()
	expectError(t, c.expect(503), 503, "outcome_unknown")
}

func TestTheAnswerOfALeaderThatHasJustHandedOverCounts(t *testing.T) {
	m := newMember(t)
	scriptedLeader(t, m, func(c net.Conn, _ *http.Request) {
		m.lead()
		reply(t, c, "HTTP/1.1 201 Created\r\nContent-Length: 2\r\n\r\n[]")
	})
	m.begin(pushOf("a", 1)).expect(201, "[]")
}

func TestAConnectionThatTheLeaderHasClosedIsNotUsed(t *testing.T) {
	m, closed := newMember(t), make(chan error)
	scriptedLeader(t, m, func(c net.Conn, _ *http.Request) {
		reply(t, c, "HTTP/1.1 201 Created\r\nContent-Length: 2\r\n\r\n[]")
		closed <- c.Close()
	})
	for range 3 {
		m.begin(pushOf("a", 1)).expect(201)
		if err := <-closed; err != nil {
			t.Fatal(err)
		}
	}
}

func TestAClientsHangUpReachesTheLeader(t *testing.T) {
	leader, follower := leaderAndFollower(t)
	c := follower.begin(request11("GET", longPoll, ""))
	leader.awaitParked(1)
	if err := c.conn.Close(); err != nil {
		t.Fatal(err)
	}
	leader.awaitParked(0)
}

func TestAFollowersShutdownEndsItsLongPolls(t *testing.T) {
	leader, follower := leaderAndFollower(t)
	pop := follower.begin(request11("GET", longPoll, ""))
	leader.awaitParked(1)
	if err := follower.shutdown(); err != nil {
		t.Fatal(err)
	}
	if got := pop.expect(204).header.Get(data.EmptyHeader); got != "timeout" || follower.dials.Load() != 1 {
		t.Errorf("the reason is %q, after %d dials", got, follower.dials.Load())
	}
}

// The leader sees the shutdown as a hang-up, and delivers nothing to a client that has hung up.
func TestAFollowersShutdownDoesNotHideMessagesFromALongPoll(t *testing.T) {
	leader, follower := leaderAndFollower(t)
	leader.ask(200, "POST", "/api/v1/configure", `{"queue":"q","options":{"minPopWaitTime":60000}}`)
	leader.push("q", "a")
	pop := follower.begin(request11("GET", longPoll+"&batch=2", ""))
	leader.awaitParked(1)
	if err := follower.shutdown(); err != nil {
		t.Fatal(err)
	}
	pop.expect(200, `"transactionId":"a"`)
}

func TestAStoppingFollowerRepeatsALongPollThatTheLeaderHasAbandoned(t *testing.T) {
	pollWhileStopping(t, "200 OK\r\nContent-Length: 8\r\n\r\nmessages").expect(200, "messages")
	// The first attempt may have left a lease, if the leader was lost before it had undone its claim.
	pollWhileStopping(t, "503 Service Unavailable\r\nX-Queen-Code: no_leader\r\nContent-Length: 0\r\n\r\n").expect(503, "outcome_unknown")
}

// A follower that was frozen reads the response late.
func TestAnAbandonedLongPollIsNotRepeatedAfterItsDeadline(t *testing.T) {
	t.Parallel()
	m := newMember(t, impatient)
	scriptedLeader(t, m, func(c net.Conn, req *http.Request) {
		left, err := time.ParseDuration(req.Header.Get("X-Queen-Time-Left") + "ms")
		if err != nil {
			t.Error(err)
		}
		time.Sleep(left)
		reply(t, c, abandonedPoll)
	})
	m.begin(request11("GET", "/api/v1/pop/queue/q?wait=true&timeout=100", "")).expect(204)
}

const abandonedPoll = "HTTP/1.1 204 No Content\r\nX-Queen-Empty: empty\r\n\r\n"

// pollWhileStopping stops a follower during a long poll. Its leader abandons that, and gives a response to
// every attempt without a wait.
func pollWhileStopping(t *testing.T, response string) *rawConn {
	m, arrived := newMember(t), make(chan struct{})
	scriptedLeader(t, m, func(c net.Conn, req *http.Request) {
		if req.Header.Get("X-Queen-Wait-Left") == "" {
			reply(t, c, "HTTP/1.1 "+response)
			return
		}
		close(arrived)
		if _, err := io.Copy(io.Discard, c); err != nil { // until the hang-up
			t.Error(err)
		}
		reply(t, c, abandonedPoll)
	})
	pop := m.begin(request11("GET", longPoll, ""))
	<-arrived
	if err := m.shutdown(); err != nil {
		t.Fatal(err)
	}
	return pop
}

func TestLongResponsesAreStreamedThroughAFollower(t *testing.T) {
	leader, follower := leaderAndFollower(t)
	follower.begin(pushOf("large", 3<<20)).expect(201)
	follower.begin(request11("GET", "/api/v1/pop/queue/q", "")).expect(200, strings.Repeat("x", 3<<20))
	follower.pushWide("wide", 12_000)
	const listing = "/api/v1/resources/queues/wide"
	if want, got := leader.get(listing), follower.get(listing); len(got.body) < 2<<20 || got.body != want.body {
		t.Errorf("%d bytes, want %d", len(got.body), len(want.body))
	}
	if follower.get(listing); follower.dials.Load() > 2 { // the next request may overtake the return of a connection
		t.Errorf("%d dials", follower.dials.Load())
	}
}

func TestAStreamThatBreaksOffDoesNotLookComplete(t *testing.T) {
	m := newMember(t)
	scriptedLeader(t, m, func(c net.Conn, _ *http.Request) {
		reply(t, c, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n[]\r\n")
	})
	resp, err := http.ReadResponse(m.begin(request11("GET", "/api/v1/resources/queues", "")).from, nil)
	if err == nil {
		_, err = io.ReadAll(resp.Body)
	}
	if err == nil {
		t.Error("the response ended normally")
	}
}
