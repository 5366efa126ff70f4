package api

import (
	"fmt"
	"regexp"
	"strconv"
	"sync/atomic"
	"testing"

	"queend/internal/state"
)

// lagRig has the groups billing and mail on the queue q, of which one partition at a time has a lag.
type lagRig struct {
	*testServer
	clock atomic.Int64
}

func (h *lagRig) popAs(group string, batch int) any {
	h.t.Helper()
	return h.pop("q", fmt.Sprintf("consumerGroup=%s&subscriptionMode=all&batch=%d&leaseSeconds=3600", group, batch))
}

// consume completes the next n messages of a group, which must be consecutive.
func (h *lagRig) consume(group string, n int) {
	h.t.Helper()
	h.pop("q", fmt.Sprintf("consumerGroup=%s&batch=%d&autoAck=true", group, n))
}

func (h *lagRig) replayToBilling() {
	h.t.Helper()
	is(h.t, h.ask(200, "POST", "/api/v1/dlq/replay", `{"queue":"q","onlyGroup":true}`), "replayed", 1)
}

// number requests a path under /api/v1 and returns a number of the response.
func (h *lagRig) number(route string, path ...any) int {
	h.t.Helper()
	return int(at(h.t, h.ask(200, "GET", "/api/v1"+route, ""), path...).(float64))
}

// member returns a number of the row with a name, or 0 if there is no such row.
func member(rows any, key, name, number string) int {
	for _, row := range rows.([]any) {
		if row := row.(map[string]any); row[key] == name {
			return int(row[number].(float64))
		}
	}
	return 0
}

// sum adds up a number of all rows.
func sum(rows any, number string) (total int) {
	for _, row := range rows.([]any) {
		total += int(row.(map[string]any)[number].(float64))
	}
	return total
}

// lagsOf returns the lag of a group according to each source that has it.
func (h *lagRig) lagsOf(group string) map[string]int {
	h.t.Helper()
	get := func(route string) any { return h.ask(200, "GET", "/api/v1"+route, "") }
	onQueue := "/consumer-groups/" + group + "/queues/q"
	series := regexp.MustCompile(`queen_group_lag_messages\{group="` + group + `",queue="q"\} (\d+)`)
	gauge, err := strconv.Atoi(series.FindStringSubmatch(h.do("GET", "/metrics/prometheus", "").body)[1])
	if err != nil {
		h.t.Fatal(err)
	}
	seek := h.ask(200, "POST", "/api/v1"+onQueue+"/seek", `{"toEnd":true,"dryRun":true}`)
	return map[string]int{
		"groups":     member(get("/consumer-groups"), "name", group, "totalLag"),
		"group":      sum(at(h.t, get("/consumer-groups/"+group), "q", "partitions"), "offsetLag"),
		"lagging":    member(get("/consumer-groups/lagging?minLagSeconds=0"), "consumer_group", group, "offset_lag"),
		"depth":      h.number("/resources/queues/q/depth?group="+group, "pending"),
		"partitions": h.number(onQueue+"/partitions", "partitions", 0, "lag"),
		"diagnosis":  h.number(onQueue+"/diagnosis", "lag"),
		"backlog":    member(at(h.t, get("/backlog?queue=q"), "queues", 0, "groups"), "consumerGroup", group, "lag"),
		"seek":       int(at(h.t, seek, "skipped").(float64)),
		"gauge":      gauge,
	}
}

// backlogs returns the backlog of the queue according to each source that has it.
func (h *lagRig) backlogs() map[string]int {
	h.t.Helper()
	if err := h.server.core.Broker.Load().Maintain(); err != nil {
		h.t.Fatal(err)
	}
	points := at(h.t, h.ask(200, "GET", "/api/v1/backlog/history?queue=q", ""), "points").([]any)
	return map[string]int{
		"history":          int(at(h.t, points, len(points)-1, "backlog").(float64)),
		"backlog":          h.number("/backlog", "queues", 0, "backlog"),
		"queue partitions": h.number("/resources/queues/q/partitions", "partitions", 0, "backlog"),
		"depth":            h.number("/resources/queues/q/depth", "pending"),
		"queues":           h.number("/resources/queues", "queues", 0, "messages", "pending"),
		"queue":            h.number("/resources/queues/q", "totals", "pending"),
		"broker status":    h.number("/status", "messages", "pending"),
		"queue statuses":   h.number("/status/queues", "queues", 0, "messages", "pending"),
		"overview":         h.number("/resources/overview", "messages", "pending"),
		"overview lag":     h.number("/resources/overview", "lag", "offset", "max"),
		"busy partitions":  h.number("/resources/partitions", "partitions", 0, "pending"),
		"status":           h.number("/status/queues/q", "totals", "messages", "pending"),
	}
}

func TestEveryRouteShowsTheSameLag(t *testing.T) {
	f := func(name string, billing, mail int, steps func(h *lagRig)) {
		t.Run(name, func(t *testing.T) {
			h := &lagRig{}
			h.clock.Store(1_800_000_000 * state.Second)
			h.testServer = servedAt(t, h.clock.Load, func(c *Config) { c.Now = h.clock.Load })
			h.push("q", "bad")
			h.fail(h.popAs("billing", 1), 0, "billing", "declined")
			h.pop("q", "consumerGroup=mail&subscriptionMode=all&autoAck=true")
			steps(h)
			h.clock.Add(state.Second)
			for what, want := range map[string]int{"billing": billing, "mail": mail, "": max(billing, mail)} {
				shown := h.backlogs()
				if what != "" {
					shown = h.lagsOf(what)
				}
				for source, got := range shown {
					if got != want {
						t.Errorf("%s shows %d for %q, want %d", source, got, what, want)
					}
				}
			}
		})
	}
	f("caught up", 0, 0, func(*lagRig) {})
	f("behind and leased", 3, 2, func(h *lagRig) {
		h.push("q", "a", "b", "c")
		h.popAs("billing", 2)
		h.consume("mail", 1)
	})
	f("a replay that waits", 1, 0, func(h *lagRig) { h.replayToBilling() })
	f("a replay that is done", 0, 0, func(h *lagRig) {
		h.replayToBilling()
		h.consume("billing", 1)
	})
	f("a replay between other messages", 0, 3, func(h *lagRig) {
		h.push("q", "a", "b")
		h.replayToBilling()
		h.push("q", "c")
		h.consume("billing", 4)
	})
	f("a partition for which no group has a cursor", 2, 2, func(h *lagRig) {
		const item = `{"queue":"q","partition":"A","payload":1}`
		h.ask(201, "POST", "/api/v1/push", `{"items":[`+item+`,`+item+`]}`)
	})
	f("a purge", 1, 1, func(h *lagRig) {
		h.push("q", "a", "b")
		h.ask(200, "POST", "/api/v1/resources/queues/q/purge", "{}")
		h.push("q", "c")
	})
}
