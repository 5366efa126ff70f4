package api

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"queend"
	"queend/api/internal/httpx"
	"queend/internal/cluster"
)

// impatient shortens the deadlines, and with them the wait for a leader.
func impatient(c *Config) {
	c.PushTimeout, c.StatementTimeout = 200*time.Millisecond, 200*time.Millisecond
}

// begin sends a request whose response the test reads later.
func (h *testServer) begin(request string) *rawConn {
	c := h.connect()
	c.send(request)
	return c
}

func (m *fakeMember) stored() uint64 { return m.replica.Telemetry.Stats().Totals.PushMessages }

const longPoll = "/api/v1/pop/queue/q?wait=true&timeout=60000"

func TestWithoutALeaderRequestsGetNoLeaderAndLocalRoutesWork(t *testing.T) {
	m := newMember(t, impatient)
	for _, request := range []string{pushOf("a", 1), request11("GET", "/api/v1/resources/queues", ""), request11("DELETE", "/api/v1/resources/queues/q", "")} {
		got := m.begin(request).expect(503, "an election is under way")
		if expectError(t, got, 503, "no_leader"); got.header.Get("Retry-After") != "1" {
			t.Errorf("Retry-After is %q", got.header.Get("Retry-After"))
		}
	}
	for _, path := range []string{"/status", "/metrics", "/metrics/prometheus", "/openapi.json", "/", "/api/v1/whoami", "/api/v1/system/settings",
		"/api/v1/raft/status", "/api/v1/raft/members", "/api/v1/raft/liveness", "/api/v1/raft/digest",
		"/internal/debug"} {
		if got := m.get(path); got.status != 200 {
			t.Errorf("%s: %d %s", path, got.status, got.body)
		}
	}
}

func TestARequestWaitsForTheNextLeader(t *testing.T) {
	leader, follower := newMember(t), newMember(t)
	here, there := leader.begin(pushOf("a", 1)), follower.begin(pushOf("b", 1))
	follower.follow(leader) // which does not serve yet
	eventually(t, "the request is forwarded", func() bool { return follower.dials.Load() > 0 })
	leader.lead()
	here.expect(201, "queued")
	there.expect(201, "queued")
}

func TestCL17_AWriteThatMayHaveHappenedIsNotRepeated(t *testing.T) {
	for _, path := range []string{"goroutine", "event loop", "follower"} {
		t.Run(path, func(t *testing.T) {
			old, follower := leaderAndFollower(t)
			next := newMember(t)
			next.lead()
			var c *rawConn
			switch path {
			case "goroutine":
				c = old.connect()
			case "event loop":
				c = old.fast()
			default:
				c = follower.connect()
			}
			old.log.cut.Store(true)
			c.send(pushOf("a", 1))
			old.awaitBlocked()
			old.depose()
			old.follow(next)
			follower.follow(next)
			expectError(t, c.expect(503), 503, "outcome_unknown")
			if next.stored() != 0 {
				t.Error("the push was sent to the next leader")
			}
			hasLine(t, c.h.scraped(), "queend_raft_unknown_outcomes_total 1")
		})
	}
}

func TestCL14_ADeposedLeaderDoesNotAnswerFromItsState(t *testing.T) {
	for name, request := range map[string]string{
		"a listing": request11("GET", "/api/v1/resources/queues", ""),
		"a 404":     request11("GET", "/api/v1/resources/queues/q", ""),
		"a 204":     request11("GET", "/api/v1/pop/queue/q", ""),
		"a seek":    request11("POST", "/api/v1/consumer-groups/g/queues/q/partitions/p/seek", `{"toEnd":true}`),
	} {
		t.Run(name, func(t *testing.T) {
			old, next := newMember(t), newMember(t)
			old.lead()
			next.lead()
			next.push("q", "a")
			old.log.cut.Store(true)
			c := old.begin(request)
			old.awaitBlocked()
			old.depose()
			old.follow(next)
			if got := readResponse(t, c.from); !strings.Contains(got.body, `"q"`) && !strings.Contains(got.body, "outcome_unknown") || got.status == 404 {
				t.Errorf("%d %s", got.status, got.body)
			} else if strings.HasPrefix(request, "GET") && got.status != 200 {
				t.Errorf("the read was not repeated: %d %s", got.status, got.body)
			}
		})
	}
}

func TestCL14_ARefusalOnTheEventLoopWaitsForProofOfLeadership(t *testing.T) {
	old, next := newMember(t), newMember(t)
	old.lead()
	next.lead()
	c := old.fast()
	old.begin(request11("POST", "/api/v1/configure", `{"queue":"q","options":{"maxMessages":1}}`)).expect(200)
	old.begin(pushOf("a", 1)).expect(429, "queue_full")
	old.log.cut.Store(true)
	c.send(pushOf("a", 1))
	eventually(t, "the loop and the goroutine wait", func() bool { return old.log.blocked.Load() >= 2 })
	old.depose()
	old.follow(next)
	c.expect(201, "queued")
}

func TestARepeatedAttemptChecksItsPriorityAgain(t *testing.T) {
	old, next := newMember(t), newMember(t)
	old.lead()
	next.lead()
	old.begin(request11("POST", "/api/v1/configure", `{"queue":"q","maxMessages":1,"priorities":true}`)).expect(200)
	old.begin(pushOf("a", 1)).expect(201) // the queue is full, so the first attempt is refused
	old.log.cut.Store(true)
	c := old.begin(request11("POST", "/api/v1/push", `{"items":[{"queue":"q","payload":1,"priority":1}]}`))
	old.awaitBlocked()
	old.depose()
	old.setRoute(next.Route()) // it leads again, with a new broker
	c.expect(400, "the option priorities")
}

func TestAnAuditedChangeIsNotReportedAsNotDone(t *testing.T) {
	old, next := newMember(t), newMember(t)
	old.lead()
	next.lead()
	old.push("q", "a")
	next.push("q", "a")
	old.log.spared.Store(1) // the deletion commits, and its audit entry does not
	old.log.cut.Store(true)
	c := old.begin(request11("DELETE", "/api/v1/resources/queues/q", ""))
	old.awaitBlocked()
	old.depose()
	old.follow(next)
	expectError(t, c.expect(503), 503, "outcome_unknown")
	next.ask(200, "GET", "/api/v1/resources/queues/q", "")
}

func TestCL14_AStreamEndsWhenTheLeadIsLost(t *testing.T) {
	m := newMember(t)
	m.lead()
	big := strings.Repeat("x", httpx.StreamChunk)
	stream := httpx.WithBroker(func(r *httpx.Request) {
		r.Stream("test", func(_ context.Context, o *httpx.Output) error {
			o.Text(`["` + big + `"`)
			err := o.Next()
			m.depose()
			o.Text(`"stale"]`)
			return err
		})
	})
	h := open(t, []route{{"GET", "/stream", httpx.ReadOnly, stream}})
	h.server.core.AttachNode(m)
	resp, err := http.ReadResponse(h.begin(request11("GET", "/stream", "")).from, nil)
	if err != nil {
		t.Fatal(err)
	}
	if body, err := io.ReadAll(resp.Body); err == nil || strings.Contains(string(body), "stale") {
		t.Errorf("%v after %d bytes", err, len(body))
	}
}

func TestAParkedPopMovesToTheNextLeader(t *testing.T) {
	old, follower := leaderAndFollower(t)
	onLoop := old.fast()
	onLoop.send(request11("GET", "/api/v1/pop/queue/q?autoAck=true", ""))
	onLoop.expect(200)
	popOne := request11("GET", longPoll+"&autoAck=true&batch=1", "") // or the first could take both messages
	onLoop.send(popOne)
	forwarded := follower.begin(popOne)
	old.awaitParked(2)
	old.depose()
	eventually(t, "the follower has the refusal, for which a new leader would wait only briefly", func() bool {
		return !slices.Contains(follower.scraped(), "queend_raft_forwarded_requests_total 0")
	})
	follower.lead()
	old.follow(follower)
	follower.awaitParked(2)
	follower.push("q", "a")
	follower.push("q", "b")
	onLoop.expect(200, `"transactionId"`)
	forwarded.expect(200, `"transactionId"`)
}

func TestAParkedPopWithoutALeaderEndsInNoLeader(t *testing.T) {
	t.Parallel()
	m := newMember(t)
	m.lead()
	c := m.begin(request11("GET", "/api/v1/pop/queue/q?wait=true&timeout=3000", ""))
	m.awaitParked(1)
	m.depose()
	c.expect(503, `"code":"no_leader"`, `"messages":[]`)
}

func TestAShutdownEndsTheParkedPopsOfALeaderWithoutASuccessor(t *testing.T) {
	m := newMember(t)
	m.lead()
	c := m.begin(request11("GET", "/api/v1/pop/queue/q?wait=true&timeout=60000", ""))
	m.awaitParked(1)
	m.setRoute(cluster.Route{Leads: true, Why: "the leader is giving up the lead"})
	if err := m.shutdown(); err != nil {
		t.Fatal(err)
	}
	c.expect(204)
}

func TestHealthGivesAddressesOnlyToThoseWhoMayRead(t *testing.T) {
	_, m := leaderAndFollower(t, withTokens(t))
	f := func(token string, want bool) {
		t.Helper()
		body := m.do("GET", "/health", "", "Authorization", token).body
		if !strings.Contains(body, "cannot be reached") || strings.Contains(body, "b:1") != want {
			t.Errorf("with %q: %s", token, body)
		}
	}
	f("", false)
	f("Bearer wrong", false)
	f(signedToken(t, map[string]any{"role": "write-only"}), false)
	f(signedToken(t, map[string]any{"role": "read-only"}), true)
}

func TestHealthAndRaftRoutesDescribeTheMember(t *testing.T) {
	leader, m := leaderAndFollower(t, func(c *Config) { c.MaxClockSkew = 500 * time.Millisecond })
	is(t, at(t, leader.ask(200, "GET", "/health", ""), "raft"), "role", "leader")
	raft := at(t, m.ask(200, "GET", "/health", ""), "raft")
	keys(t, raft, "role leader term applied commit lag quorumAckMs storageReady clusterVersion kinds spare problems")
	if got := fmt.Sprint(at(t, raft, "problems")); !strings.Contains(got, "damaged data raftAddr:a:1") || !strings.Contains(got, "cannot be reached raftAddr:b:1") {
		t.Errorf("problems: %s", got)
	}
	is(t, raft, "role", "follower", "leader", true, "term", 7, "applied", 10, "commit", 12, "lag", 2, "quorumAckMs", nil)
	is(t, m.ask(200, "GET", "/api/v1/raft/status", ""), "nodeId", m.id, "leaderId", leader.id, "voters", 1, "singleNode", false, "clusterId", queend.ID{1})
	members := at(t, m.ask(200, "GET", "/api/v1/raft/members", ""), "members")
	is(t, at(t, members, 0), "role", "voter", "state", "follower", "local", true, "lagEntries", 2, "clockOffsetMs", 250, "raftAddr", "a:1",
		"damaged", true, "diverged", false, "maxClusterVersion", 2)
	is(t, at(t, members, 1), "role", "learner", "state", "unreachable", "reachable", false, "heartbeatAgeMs", nil)
	is(t, m.ask(200, "GET", "/api/v1/raft/digest", ""), "lsn", 9, "digest", "abc")

	leader.depose() // it has no broker now
	health := leader.ask(503, "GET", "/health", "")
	is(t, health, "status", "settling", "reason", "an election is under way")
	is(t, health, "progress", "waiting to join the cluster and get its data") // the fake has no cluster version
	is(t, at(t, health, "raft"), "leader", false)
	lines := leader.scraped()
	for _, want := range []string{"queend_raft_has_leader 0", "queend_raft_term 7", `queend_raft_member_reachable{address="b:1",member="1099511627776"} 0`,
		`queend_raft_member_diverged{address="b:1",member="1099511627776"} 1`, `queend_raft_member_damaged{address="b:1",member="1099511627776"} 0`,
		"queend_raft_max_clock_skew_seconds 0.5",
	} {
		hasLine(t, lines, want)
	}
}

func TestASingleNodeListsItself(t *testing.T) {
	h := served(t)
	is(t, h.ask(200, "GET", "/api/v1/raft/status", ""), "singleNode", true, "role", cluster.RoleLeader, "voters", 1, "ready", true, "clusterId", nil)
	is(t, at(t, h.ask(200, "GET", "/api/v1/raft/liveness", ""), "members", 0), "nodeId", 1, "state", "leader", "local", true)
	before := h.ask(200, "GET", "/api/v1/raft/digest", "")
	h.push("q", "a")
	if after := h.ask(200, "GET", "/api/v1/raft/digest", ""); at(t, after, "digest") == at(t, before, "digest") {
		t.Errorf("a push left the digest at %v", after)
	}
}
