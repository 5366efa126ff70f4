package api

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

const pushToOther = `{"items":[{"queue":"other.q","payload":1}]}`

func limitedTo(t *testing.T, patterns ...string) string {
	return "Authorization: Bearer " + signedToken(t, jwt.MapClaims{"role": "admin", "queues": append([]string{}, patterns...)})
}

func TestTheQueuesClaimHoldsIfEitherMemberChecksIt(t *testing.T) {
	tokens, none := withTokens(t), func(*Config) {}
	for name, settings := range map[string][2]func(*Config){
		"both": {tokens, tokens}, "leader": {tokens, none}, "follower": {none, tokens},
		"the leader skips the path": {withTokens(t, "/api/v1/push"), tokens},
	} {
		t.Run(name, func(t *testing.T) {
			leader, follower := newMember(t, settings[0]), newMember(t, settings[1])
			leader.lead()
			follower.follow(leader)
			mine := limitedTo(t, "mine.*", "a, \"b\" \x7f é")
			for range 40 { // enough for a client's connection to move to the fast path
				follower.begin(request11("POST", "/api/v1/push", `{"items":[`+pushOfMine+`]}`, mine)).expect(201)
			}
			follower.begin(request11("POST", "/api/v1/push", pushToOther, mine, `X-Queen-Queues: ["*"]`)).expect(403)
			follower.begin(request11("GET", "/api/v1/system/maintenance", "", mine)).expect(403)
			follower.begin(request11("POST", "/api/v1/push", pushToOther, limitedTo(t))).expect(403)
			follower.begin(request11("POST", "/api/v1/push", pushToOther, limitedTo(t, "other.q"))).expect(201)
		})
	}
}

func TestAClaimTooLongToPassOnNeedsALeaderThatChecksTokens(t *testing.T) {
	token := limitedTo(t, "other.q", strings.Repeat("x", 9000))
	for want, settings := range map[int]func(*Config){201: withTokens(t), 403: func(*Config) {}} {
		leader, follower := newMember(t, settings), newMember(t, withTokens(t))
		leader.lead()
		follower.follow(leader)
		follower.begin(request11("POST", "/api/v1/push", pushToOther, token)).expect(want)
	}
}

func TestAnOlderLeaderGetsALimitedRequestOnlyIfItKnowsTheLimit(t *testing.T) {
	for queues, want := range map[string]int{`["mine.*"]`: 204, `["*"]`: 403, `null`: 403} {
		m := newMember(t, withTokens(t))
		scriptedLeader(t, m, func(c net.Conn, req *http.Request) {
			if req.URL.Path == "/api/v1/whoami" {
				body := `{"queues":` + queues + `}`
				reply(t, c, fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
				if _, err := http.ReadRequest(bufio.NewReader(c)); err != nil {
					return
				}
			}
			reply(t, c, "HTTP/1.1 204 No Content\r\n\r\n")
		})
		m.begin(request11("GET", "/api/v1/pop/queue/mine.q", "", limitedTo(t, "mine.*"))).expect(want)
	}
}
