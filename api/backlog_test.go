package api

import (
	"fmt"
	"sync/atomic"
	"testing"

	"queend/internal/state"
)

func TestTheBacklogHistoryHasEveryBucketAndCarriesTheBacklog(t *testing.T) {
	var clock atomic.Int64
	clock.Store(1_800_000_000 * state.Second) // a whole minute
	h := servedAt(t, clock.Load, func(c *Config) { c.Now = clock.Load })
	h.push("quiet", "a", "b", "c")
	if err := h.server.core.Broker.Load().Maintain(); err != nil {
		t.Fatal(err)
	}
	clock.Add(5 * state.Minute)
	h.push("busy", "a", "b", "c", "d", "e")
	clock.Add(10 * state.Second)
	h.ask(200, "GET", "/api/v1/backlog", "")

	f := func(query, want string) {
		t.Helper()
		page, got := h.ask(200, "GET", "/api/v1/backlog/history?"+query, ""), ""
		for _, p := range at(t, page, "points").([]any) {
			got += fmt.Sprintf("%v/%v ", at(t, p, "pushPerSecond"), at(t, p, "backlog"))
		}
		if is(t, page, "bucketSeconds", 60); got != want {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
	}
	f("from=2027-01-15T07:59:00Z", "0/0 0.05/3 0/3 0/3 0/3 0/3 0.5/8 ")
	f("from=2027-01-15T08:04:00Z&queue=quiet&to=2027-01-15T09:00:00Z", "0/3 0/3 ")
	f("from=2027-01-15T08:30:00Z&to=2027-01-15T09:00:00Z", "")
}
