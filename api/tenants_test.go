package api

import (
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/consume"
	"queend/internal/state"
)

const otherTenant = "11111111-1111-1111-1111-111111111111"

// newTenants returns a server with tenants, on which the default tenant has the team "theirs".
func newTenants(t *testing.T) (*teams, *strings.Replacer) {
	clock := new(atomic.Int64)
	clock.Store(1_800_000_010 * state.Second)
	server := servedAt(t, clock.Load, withTokens(t), func(c *Config) { c.Now, c.Tenancy = clock.Load, true })
	h := &teams{server, server.server.core.Broker.Load(), clock}
	return h, h.addTeam("theirs")
}

func TestNoRouteShowsATenantTheNamesOfAnother(t *testing.T) {
	h, theirs := newTenants(t)
	h.park(consume.PopRequest{Queue: "theirs.q", Group: "idle"})
	// The request has the ids of the other tenant, but none of its names.
	names := strings.NewReplacer(":queue", "q", ":ns", "q")
	for _, r := range routes() {
		c := routeCases[r.Name()]
		path, body := theirs.Replace(names.Replace(r.Pattern+"?"+c.query)), theirs.Replace(names.Replace(c.body))
		got := h.do(r.Method, path, body, "Authorization", h.bearer(), "X-Queen-Tenant", otherTenant)
		if at := strings.Index(got.body, "theirs"); at >= 0 {
			t.Errorf("%s shows %.80q", r.Name(), got.body[max(at-40, 0):])
		}
	}
}

func TestListingsDoNotDependOnOtherTenants(t *testing.T) {
	h, _ := newTenants(t)
	names := strings.NewReplacer(":queue", "q")
	view := func() map[string]string {
		seen := map[string]string{}
		for _, r := range routes() {
			if c := routeCases[r.Name()]; c.scope == hidesOther {
				got := h.do(r.Method, names.Replace(r.Pattern+"?"+c.query), "", "Authorization", h.bearer(), "X-Queen-Tenant", otherTenant)
				seen[r.Name()] = ofTheProcess.ReplaceAllString(got.body, "")
			}
		}
		return seen
	}
	before := view()
	h.addTeam("more")
	h.park(consume.PopRequest{Queue: "more.q", Group: "idle"})
	for name, after := range view() {
		if after != before[name] {
			t.Errorf("%s has changed from\n%s\nto\n%s", name, before[name], after)
		}
	}
}

func TestTheMetricsOfATenantNameOnlyItsQueues(t *testing.T) {
	h, _ := newTenants(t)
	h.do("POST", "/api/v1/push", `{"items":[{"queue":"mine.q","payload":1}]}`, "Authorization", h.bearer(), "X-Queen-Tenant", otherTenant)
	f := func(tenant string, mine, theirs bool) {
		t.Helper()
		page := h.do("GET", "/metrics/prometheus", "", "Authorization", h.bearer(), "X-Queen-Tenant", tenant).body
		if strings.Contains(page, `queue="mine.q"`) != mine || strings.Contains(page, `queue="theirs.q"`) != theirs {
			t.Errorf("for the tenant %q:\n%s", tenant, page)
		}
	}
	f("", true, true)
	f(otherTenant, true, false)
	f(state.DefaultTenant.String(), false, true)
}

func TestABackupIsRefusedToARequestForATenant(t *testing.T) {
	h, _ := newTenants(t)
	for _, tenant := range []string{otherTenant, state.DefaultTenant.String()} {
		archive := h.do("GET", "/internal/debug", "", "Authorization", h.bearer(), "X-Queen-Tenant", tenant)
		expectError(t, archive, 403, "forbidden")
		expectError(t, h.do("POST", "/internal/backup", "", "Authorization", h.bearer(), "X-Queen-Tenant", tenant), 403, "forbidden")
	}
	if got := h.do("POST", "/internal/backup", "", "Authorization", h.bearer()); got.status != 200 {
		t.Errorf("without a tenant: %d %s", got.status, got.body)
	}
	if got := served(t).do("POST", "/internal/backup", "", "X-Queen-Tenant", otherTenant); got.status != 200 {
		t.Errorf("on a broker without tenants: %d %s", got.status, got.body)
	}
}

func TestNoRouteOfTheWholeBrokerServesATenant(t *testing.T) {
	h, _ := newTenants(t)
	shared := regexp.MustCompile(`^/api/v1/(system/|raft/|status/buffers|analytics/system-metrics|stats/refresh)`)
	for _, r := range routes() {
		if shared.MatchString(r.Pattern) {
			got := h.do(r.Method, r.Pattern, "", "Authorization", h.bearer(), "X-Queen-Tenant", otherTenant)
			expectError(t, got, 403, "forbidden")
		}
	}
}

func TestTheTotalsOfTheProcessNeedATokenForAllQueuesAndNoTenant(t *testing.T) {
	h, _ := newTenants(t)
	f := func(want bool, headers ...string) {
		t.Helper()
		summary := h.do("GET", "/metrics", "", headers...)
		assert.Equal(t, summary.status, 200)
		assert.Equal(t, strings.Contains(summary.body, "messages"), want)
		page := h.do("GET", "/metrics/prometheus", "", headers...).body
		assert.Equal(t, strings.Contains(page, "\ngo_goroutines "), want)
	}
	f(true, "Authorization", h.bearer())
	f(false)
	f(false, "Authorization", h.bearer("theirs.*"))
	f(false, "Authorization", h.bearer(), "X-Queen-Tenant", otherTenant)
}

func TestASecondTenantHeaderIsRefusedOnEveryPath(t *testing.T) {
	onBothPaths(t, func(c *Config) { c.Tenancy = true }, func(t *testing.T, _ *testServer, c *rawConn) {
		for _, first := range []string{"", state.DefaultTenant.String()} {
			c.send(request11("POST", "/api/v1/push", `{"items":[]}`, "X-Queen-Tenant: "+first,
				"x-queen-tenant: "+otherTenant))
			c.expect(400, "more than once")
		}
	})
}
