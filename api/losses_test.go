package api

import (
	"strings"
	"testing"

	"queend/internal/state"
)

func TestRemovedMessagesAreCountedForTheirTenantOnly(t *testing.T) {
	h, _ := newTenants(t)
	as := []string{"Authorization", h.bearer(), "X-Queen-Tenant", otherTenant}
	h.do("POST", "/api/v1/configure", `{"queue":"lossy","options":{"maxMessages":1,"overflow":"dropOldest"}}`, as...)
	h.do("POST", "/api/v1/push", `{"items":[{"queue":"lossy","payload":1},{"queue":"lossy","payload":2}]}`, as...)

	const series = `queend_removed_unconsumed_messages_total{group="",queue="lossy",reason="dropOldest"} 1` + "\n"
	for tenant, want := range map[string]bool{"": true, otherTenant: true, state.DefaultTenant.String(): false} {
		page := h.do("GET", "/metrics/prometheus", "", "Authorization", h.bearer(), "X-Queen-Tenant", tenant).body
		if strings.Contains(page, series) != want {
			t.Errorf("for the tenant %q:\n%s", tenant, page)
		}
	}
	const entry = `"removedUnconsumed":[{"consumerGroup":null,"reason":"dropOldest","messages":1,"lastAt":"`
	if page := h.do("GET", "/api/v1/backlog?queue=lossy", "", as...).body; !strings.Contains(page, entry) {
		t.Error(page)
	}
}
