package api

import (
	"strings"
	"testing"

	"queend/api/internal/transport"
)

const filteredPoll = "/api/v1/pop/queue/q?consumerGroup=g&wait=true&timeout=60000&where=transactionId%3D'yes'"

func TestG3_AnAbandonedPollConfirmsItsFilter(t *testing.T) {
	leader, follower := leaderAndFollower(t)
	single := served(t)
	leader.push("q", "a")
	single.push("q", "a")
	hangUp := func(h *testServer, awaitParked func(pops int)) {
		c := h.connect()
		for range 2 { // after the first response, a single node serves the connection on its event loop
			c.send(request11("GET", strings.Replace(filteredPoll, "wait=true", "wait=false", 1), ""))
			c.expect(200, `"filtered":true`)
		}
		c.send(request11("GET", filteredPoll, ""))
		awaitParked(1)
		transport.HalfClose(c.conn)
		c.expect(200, `"messages":[]`, `"filtered":true`)
		awaitParked(0)
	}
	hangUp(leader.testServer, leader.awaitParked)
	hangUp(follower.testServer, leader.awaitParked)
	hangUp(single, func(pops int) {
		eventually(t, "the pops are parked", func() bool {
			return single.server.core.Serving().Telemetry.Stats().Parked == pops
		})
	})
}

func TestG3_AFollowerRepeatsAFilteredPollThatTheLeaderHasAbandoned(t *testing.T) {
	leader, follower := leaderAndFollower(t)
	leader.ask(200, "POST", "/api/v1/configure", `{"queue":"q","options":{"minPopWaitTime":60000}}`)
	leader.push("q", "yes")
	pop := follower.begin(request11("GET", filteredPoll+"&batch=2&subscriptionMode=all", ""))
	leader.awaitParked(1)
	if err := follower.shutdown(); err != nil {
		t.Fatal(err)
	}
	pop.expect(200, `"transactionId":"yes"`, `"filtered":true`)
}
