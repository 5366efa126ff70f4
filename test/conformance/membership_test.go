package conformance

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"queend/test/harness"
)

// TestTheMembersOfAClusterAreChangedThroughAFollower starts a cluster in every run, because a single
// node refuses these routes.
func TestTheMembersOfAClusterAreChangedThroughAFollower(t *testing.T) {
	const path = "/api/v1/system/raft/membership"
	t.Parallel()
	c := harness.ClusterForTest(t)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	follower, err := c.Follower()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Add(harness.New(t.TempDir())); err != nil { // only to reserve an address
		t.Fatal(err)
	}
	address := c.Peers[3]
	e := newEnv(t, follower.URL)
	view := e.get(path).obj(http.StatusOK)
	self, leader := e.get("/api/v1/raft/status").obj(http.StatusOK).num("nodeId"), view.num("membership", "leader")
	var voters []string
	for _, m := range e.get("/api/v1/raft/members").obj(http.StatusOK).list("members") {
		voters = append(voters, fmt.Sprint(m.num("nodeId")))
	}
	f := func(method, route, body string, status int, code string) {
		t.Helper()
		if got := e.do(method, path+route, body).obj(status); status == http.StatusOK {
			got.is("ok", true)
		} else {
			got.is("ok", false, "code", code)
		}
	}
	learner := fmt.Sprintf(`{"id":7,"raft":%q}`, address)
	f("POST", "/learners", learner, 200, "")
	f("POST", "/learners", learner, 200, "")
	f("POST", "/learners", fmt.Sprintf(`{"id":8,"raft":%q}`, address), 409, "address_mismatch")
	f("POST", "/promote", `{"ids":[7]}`, 409, "learner_behind")
	f("POST", "/promote", `{"ids":[8]}`, 400, "not_a_learner")
	f("PUT", "/voters", `{"voters":[7]}`, 409, "no_quorum")
	f("PUT", "/voters", `{"voters":[]}`, 409, "last_voter")
	f("POST", "/upgrade", "", 200, "")
	f("POST", "/promote", `{"ids":[7],"force":true}`, 200, "")
	f("PUT", "/voters", `{"voters":[`+strings.Join(voters, ",")+`]}`, 200, "")
	f("DELETE", "/members/7", "", 200, "")
	f("DELETE", "/members/8", "", 400, "not_a_member")
	f("POST", "/transfer", fmt.Sprintf(`{"id":%d}`, leader), 200, "")
	f("POST", "/transfer", fmt.Sprintf(`{"id":%d}`, self), 200, "")
	e.eventually("the follower leads", func() bool { return e.get(path).obj(http.StatusOK).num("membership", "leader") == self })

	var actions []string
	for _, entry := range e.get("/api/v1/audit").obj(http.StatusOK).list("entries") {
		actions = append(actions, entry.str("action"))
	}
	if got := strings.Join(actions, " "); got != "cluster.transfer cluster.voters cluster.promote cluster.add" {
		t.Errorf("the audit trail has %s", got)
	}
}
