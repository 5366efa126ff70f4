package api

import (
	"strings"

	"queend/api/internal/admin"
	"queend/api/internal/data"
	"queend/api/internal/httpx"
)

// isLocal reports whether each member of a cluster answers a route for itself. The leader answers
// all others.
func isLocal(r route) bool {
	return r.level == httpx.Public || servedDuringBoot[r.pattern] ||
		r.pattern == "/api/v1/system/settings" || strings.HasPrefix(r.pattern, "/api/v1/raft/")
}

// steers reports whether a route shows or changes the members. A leader answers it even while it
// serves nothing else, or a cluster with too few voters could never get more.
func steers(r route) bool { return strings.HasPrefix(r.pattern, "/api/v1/system/raft/membership") }

func traitsOf(r route) func(*httpx.Request) httpx.Traits {
	if steers(r) {
		return admin.MembershipTraits
	}
	return routeTraits[r.pattern]
}

// awaitingRoutes lists the routes whose every success comes from one call of the broker, which has
// waited for the commit or for proof of its leadership (CL14). Any other response on a member costs
// a round of Broker.Confirm, so that a new route is safe without an entry here.
var awaitingRoutes = map[string]bool{
	"/api/v1/push": true, "/api/v1/ack": true, "/api/v1/ack/batch": true, "/api/v1/transaction": true,
	"/api/v1/pop": true, "/api/v1/pop/queue/:queue": true, "/api/v1/pop/queue/:queue/partition/:partition": true,
	"/api/v1/lease/:leaseId/extend": true, "/api/v1/kv": true, "/api/v1/kv/:ns/*key": true, "/api/v1/locks": true,
	"/streams/v1/queries": true, "/streams/v1/state/get": true, "/streams/v1/cycle": true,
}

// routeTraits has the routes with a timeout of their own, or with long polls.
var routeTraits = map[string]func(*httpx.Request) httpx.Traits{
	"/api/v1/push":             data.PushTraits,
	"/api/v1/pop":              data.PopTraits,
	"/api/v1/pop/queue/:queue": data.PopTraits,
	"/api/v1/pop/queue/:queue/partition/:partition": data.PopTraits,
	"/api/v1/fetch": data.FetchTraits,
}
