package api

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"queend/internal/cluster"
)

const membershipPath = "/api/v1/system/raft/membership"

// fakeOperator passes each change of the cluster, as text, to a function of the test.
type fakeOperator struct {
	onChange func(ctx context.Context, change string) error
}

func (o *fakeOperator) AddLearner(ctx context.Context, id uint64, address string) error {
	return o.onChange(ctx, fmt.Sprint("add ", id, " ", address))
}

func (o *fakeOperator) Promote(ctx context.Context, ids []uint64, force bool) error {
	return o.onChange(ctx, fmt.Sprint("promote ", ids, force))
}

func (o *fakeOperator) SetVoters(ctx context.Context, ids []uint64) error {
	return o.onChange(ctx, fmt.Sprint("voters ", ids))
}

func (o *fakeOperator) Remove(ctx context.Context, id uint64) error {
	return o.onChange(ctx, fmt.Sprint("remove ", id))
}

func (o *fakeOperator) Transfer(ctx context.Context, to uint64) error {
	return o.onChange(ctx, fmt.Sprint("transfer ", to))
}

func (o *fakeOperator) Upgrade(ctx context.Context) error { return o.onChange(ctx, "upgrade") }

// steering starts a leader without a broker, and its follower.
func steering(t *testing.T, onChange func(context.Context, string) error, change ...func(*Config)) (leader, follower *fakeMember) {
	t.Helper()
	leader, follower = newMember(t, change...), newMember(t, change...)
	leader.onChange = onChange
	leader.setRoute(cluster.Route{Leads: true, Why: "too few voters"})
	follower.follow(leader)
	return leader, follower
}

func TestALeaderWithoutABrokerChangesTheCluster(t *testing.T) {
	changes := make(chan string, 1)
	leader, follower := steering(t, func(_ context.Context, change string) error { changes <- change; return nil })
	f := func(method, route, body, want string) {
		t.Helper()
		for _, m := range []*fakeMember{leader, follower} {
			is(t, m.ask(200, method, membershipPath+route, body), "ok", true)
			if got := <-changes; got != want {
				t.Errorf("%s %s: %q, want %q", route, body, got, want)
			}
		}
	}
	f("POST", "/learners", `{"id":4,"raft":"d:7400","http":"d:6632"}`, "add 4 d:7400")
	f("POST", "/promote", `{"ids":[4,5],"force":true}`, "promote [4 5] true")
	f("PUT", "/voters?timeoutMs=9000", `{"voters":[1,2,4]}`, "voters [1 2 4]")
	f("DELETE", "/members/4", "", "remove 4")
	f("POST", "/transfer", "", "transfer 0")
	f("POST", "/transfer", `{"id":2}`, "transfer 2")
	f("POST", "/upgrade", "{}", "upgrade")
	view := at(t, follower.ask(200, "GET", membershipPath, ""), "membership")
	is(t, view, "nodeId", leader.id, "term", 7, "committedIndex", 12)
	is(t, at(t, view, "members", 1), "voter", false, "raft", "b:1", "live", false, "lastAckMs", nil)
}

func TestAnInvalidChangeOfTheClusterIsNotMade(t *testing.T) {
	_, m := steering(t, func(_ context.Context, change string) error { t.Error(change); return nil }, func(c *Config) { c.Tenancy = true })
	for _, request := range []string{
		`POST /learners {"id":4}`, `POST /learners {"id":"4","raft":"d:1"}`, `POST /learners {"id":4,"raft":"d:1","voter":true}`,
		`POST /promote {"ids":[]}`, `POST /promote {"ids":4}`, `POST /promote {"ids":[4],"force":1}`, `PUT /voters {}`, `PUT /voters {"voters":[1,-2]}`,
		`DELETE /members/x `, `DELETE /members/4?dryRun=true `, `DELETE /members/4 {"dryRun":true}`, `DELETE /members/4?timeoutMs=0 `,
		`POST /transfer {"id":0}`, `POST /transfer {"to":2}`, `POST /transfer {`, `POST /upgrade {"version":2}`,
	} {
		part := strings.SplitN(request, " ", 3)
		is(t, m.ask(400, part[0], membershipPath+part[1], part[2]), "ok", false, "code", "bad_request")
	}
	for method, route := range map[string]string{"GET": "", "DELETE": "/members/4"} {
		got := m.do(method, membershipPath+route, "", "x-queen-tenant", "11111111-1111-1111-1111-111111111111")
		if got.status != 403 || !strings.Contains(got.body, `"code":"forbidden"`) {
			t.Errorf("%s with a tenant: %d %s", method, got.status, got.body)
		}
	}
}

func TestARefusedChangeOfTheClusterHasItsStatus(t *testing.T) {
	codes := make(chan cluster.ChangeCode, 1)
	leader, m := steering(t, func(ctx context.Context, _ string) error {
		select {
		case code := <-codes:
			return &cluster.ChangeError{Code: code, Text: "why"}
		case <-ctx.Done():
			return &cluster.ChangeError{Code: cluster.CodeTimeout, Text: "late"}
		}
	})
	for code, status := range map[cluster.ChangeCode]int{
		cluster.CodeNotAMember: 400, cluster.CodeNotALearner: 400, cluster.CodeInFlight: 409, cluster.CodeNoQuorum: 409, cluster.CodeLeaderChanged: 409,
	} {
		codes <- code
		is(t, m.ask(status, "DELETE", membershipPath+"/members/4", ""), "ok", false, "code", code, "error", "why")
	}
	is(t, m.ask(504, "DELETE", membershipPath+"/members/4?timeoutMs=300", ""), "ok", false, "code", "timeout")
	leader.depose()
	is(t, leader.ask(503, "DELETE", membershipPath+"/members/4?timeoutMs=50", ""), "ok", false, "code", "leader_unreachable")
}

func TestAChangeFollowsALeaderThatHandsOver(t *testing.T) {
	old, next := steering(t, nil)
	next.onChange = func(context.Context, string) error { return nil }
	old.onChange = func(context.Context, string) error {
		next.lead()
		old.follow(next)
		return &cluster.ChangeError{Code: cluster.CodeNotLeader, Text: "handed over"}
	}
	old.lead()
	is(t, at(t, next.ask(200, "DELETE", membershipPath+"/members/4", ""), "membership"), "nodeId", next.id)
}

func TestASingleNodeHasAMembershipButRefusesChanges(t *testing.T) {
	h := served(t)
	is(t, at(t, h.ask(200, "GET", membershipPath, ""), "membership", "members", 0), "nodeId", 1, "voter", true, "live", true)
	is(t, h.ask(400, "POST", membershipPath+"/transfer", ""), "ok", false, "code", "bad_request")
}
