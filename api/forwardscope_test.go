package api

import (
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
	"gotest.tools/v3/assert"
)

const pushToOther = `{"items":[{"queue":"other.q","payload":1}]}`

func limitedTo(t *testing.T, patterns ...string) string {
	return "Authorization: Bearer " + signedToken(t, jwt.MapClaims{"role": "admin", "queues": append([]string{}, patterns...)})
}

func TestTheQueuesClaimHoldsIfEitherMemberChecksIt(t *testing.T) {
	tokens, none := withTokens(t), unchanged
	for name, settings := range map[string][2]func(*Config){
		"both": {tokens, tokens}, "leader": {tokens, none}, "follower": {none, tokens},
		"the leader skips the path": {withTokens(t, "/api/v1/push"), tokens},
	} {
		t.Run(name, func(t *testing.T) {
			_, follower := pair(t, settings[0], settings[1])
			mine := limitedTo(t, "mine.*", "a, \"b\" \x7f é")
			for range 40 { // enough for a client's connection to move to the fast path
				follower.begin(request11("POST", "/api/v1/push", `{"items":[`+pushOfMine+`]}`, mine)).expect(201)
			}
			follower.begin(request11("POST", "/api/v1/push", pushToOther, mine, "X-Queen-Token: unread")).expect(403)
			follower.begin(request11("GET", "/api/v1/system/maintenance", "", mine)).expect(403)
			follower.begin(request11("POST", "/api/v1/push", pushToOther, limitedTo(t))).expect(403)
			follower.begin(request11("POST", "/api/v1/push", pushToOther, limitedTo(t, "other.q"))).expect(201)
		})
	}
}

// pair starts a leader and a follower with different settings.
func pair(t *testing.T, ofLeader, ofFollower func(*Config)) (leader, follower *fakeMember) {
	leader, follower = newMember(t, ofLeader), newMember(t, ofFollower)
	leader.lead()
	follower.follow(leader)
	return leader, follower
}

func unchanged(*Config) {}

func TestALongClaimHoldsToo(t *testing.T) {
	_, follower := pair(t, unchanged, withTokens(t))
	long := strings.Repeat("x", 9000)
	follower.begin(request11("POST", "/api/v1/push", pushToOther, limitedTo(t, "other.q", long))).expect(201)
	follower.begin(request11("POST", "/api/v1/push", pushToOther, limitedTo(t, long))).expect(403)
}

func TestATokenCountsOnlyIfAMemberMayHaveVerifiedIt(t *testing.T) {
	token := "Authorization: Bearer " + signedToken(t, jwt.MapClaims{"role": "admin", "sub": "alice"})
	for subject, settings := range map[any]func(*Config){"alice": withTokens(t), nil: unchanged} {
		leader, follower := pair(t, unchanged, settings)
		follower.begin(request11("POST", "/api/v1/configure", `{"queue":"q"}`, token, "X-Queen-Token: verified")).expect(200)
		is(t, at(t, leader.ask(200, "GET", "/api/v1/audit", ""), "entries", 0), "subject", subject)
	}
	_, follower := pair(t, unchanged, unchanged)
	follower.begin(request11("POST", "/api/v1/push", pushToOther, limitedTo(t, "mine.*"))).expect(201)
}

func TestARequestWithATenantNeedsMembersThatAgreeOnTenancy(t *testing.T) {
	const tenant = "X-Queen-Tenant: 11111111-1111-4111-8111-111111111111"
	for _, on := range [][2]bool{{true, true}, {true, false}, {false, true}, {false, false}} {
		_, follower := pair(t, func(c *Config) { c.Tenancy = on[0] }, func(c *Config) { c.Tenancy = on[1] })
		want := map[bool]int{true: 201, false: 403}[on[0] == on[1]]
		for range 2 {
			follower.begin(request11("POST", "/api/v1/push", pushToOther, tenant)).expect(want)
			follower.begin(request11("POST", "/api/v1/push", pushToOther)).expect(201)
		}
		assert.Equal(t, follower.dials.Load(), int32(1))
	}
}

func TestTheLowerLimitForBodiesApplies(t *testing.T) {
	low := func(c *Config) { c.MaxBodyBytes = 1000 }
	body := `{"items":[{"queue":"q","payload":"` + strings.Repeat("x", 20<<20) + `"}]}`
	_, follower := pair(t, low, unchanged)
	follower.begin(request11("POST", "/api/v1/push", body)).expect(413)
	_, follower = pair(t, unchanged, low)
	follower.begin(request11("POST", "/api/v1/push", body[:2000])).expect(413)
}
