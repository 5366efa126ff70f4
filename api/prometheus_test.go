package api

import (
	"slices"
	"strings"
	"testing"

	"queend/api/internal/metrics"
)

// scraped returns the lines of the page.
func (h *testServer) scraped() []string {
	h.t.Helper()
	got := h.do("GET", "/metrics/prometheus", "")
	if got.status != 200 || got.header.Get("Content-Type") != "text/plain; version=0.0.4; charset=utf-8" || got.header.Get("Cache-Control") != "no-cache" {
		h.t.Fatalf("%d %v %s", got.status, got.header, got.body)
	}
	return strings.Split(got.body, "\n")
}

func hasLine(t *testing.T, lines []string, want string) {
	t.Helper()
	if slices.Contains(lines, want) {
		return
	}
	t.Errorf("no line %s", want)
}

func TestEveryFamilyHasHelpAndType(t *testing.T) {
	for name, h := range map[string]*testServer{"booting": serveWithout(t), "idle": served(t)} {
		lines := h.scraped()
		for _, f := range metrics.Families {
			hasLine(t, lines, "# HELP "+f.Name+" "+f.Help)
			hasLine(t, lines, "# TYPE "+f.Name+" "+f.TypeWord())
		}
		page := strings.Join(lines, "\n")
		for _, family := range []string{"go_goroutines", "process_open_fds", "queen_uptime_seconds"} {
			if strings.Count(page, "\n"+family+" ") != 1 {
				t.Errorf("%s: no sample of %s", name, family)
			}
		}
	}
}

func TestTheBrokersMetricsAreShown(t *testing.T) {
	h := served(t)
	odd := `q"\` + "é"
	h.ask(201, "POST", "/api/v1/push", `{"items":[{"queue":"q\"\\é","payload":1},{"queue":"q\"\\é","payload":2}]}`)
	h.fail(h.ask(200, "GET", "/api/v1/pop/queue/q%22%5C%C3%A9?batch=1", ""), 0, "", "x")
	lines := h.scraped()
	label := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(odd)
	for _, want := range []string{
		"queen_process_push_requests_total 1", "queen_process_push_messages_total 2", "queen_process_pop_messages_total 1",
		"queen_process_ack_messages_total 1", `queen_cluster_push_messages_total{scope="cluster"} 2`, `queen_cluster_dlq_total{scope="cluster"} 1`,
		`queen_cluster_ack_total{result="failed",scope="cluster"} 1`, `queen_dlq_depth{scope="cluster"} 1`,
		`queen_dlq_depth_by_queue{queue="` + label + `"} 1`, `queen_queue_push_messages_per_minute{queue="` + label + `"} 2`,
		`queen_group_lag_messages{group="__QUEUE_MODE__",queue="` + label + `"} 1`,
		`queen_group_dead_letters{group="__QUEUE_MODE__",queue="` + label + `"} 1`,
		`queen_group_paused{group="__QUEUE_MODE__",queue="` + label + `"} 0`,
		`queen_group_blocked_partitions{group="__QUEUE_MODE__",queue="` + label + `"} 0`,
		"queend_commit_group_records_sum 4", "queen_raft_log_fsync_seconds_count 0",
		"queend_ready_partitions 1", `queend_waiting_requests{kind="pop"} 0`, "queend_damage_found 0", "queend_consumer_groups 1", "queend_checkpoints_total 0",
		"queend_id_cache_hits_total 0", "queend_id_cache_misses_total 0",
		"queen_maintenance_mode_enabled 0", "queen_file_buffer_db_healthy 1", "queen_pop_wildcard_total 1", "queen_raft_storage_full 0",
	} {
		hasLine(t, lines, want)
	}
}

func TestAFullQueueNeedsAttentionInTheMetrics(t *testing.T) {
	h := served(t)
	h.ask(200, "POST", "/api/v1/configure", `{"queue":"q","options":{"maxMessages":2}}`)
	h.push("q", "a", "b")
	hasLine(t, h.scraped(), `queen_group_needs_attention{group="",queue="q",status="full"} 1`)
}

func TestMetricsCountKeysLocksTimersAndCycles(t *testing.T) {
	h := served(t)
	for range 2 {
		h.ask(200, "POST", "/api/v1/kv", `[{"op":"putIfAbsent","ns":"n","key":"k","value":1,"forever":true},{"op":"get","ns":"n","key":"k"}]`)
		h.ask(200, "POST", "/api/v1/timers", `[{"op":"schedule","queue":"q","timerKey":"k","txn":"t","delayMs":1e6,"payload":""}]`)
	}
	hasLine(t, h.scraped(), "queend_kv_bytes 79")
	for range 3 {
		h.ask(200, "POST", "/api/v1/locks", `[{"op":"acquire","name":"l","ttlSeconds":600}]`)
	}
	h.ask(200, "POST", "/streams/v1/cycle", `{"query_id":"none","partition_id":"none"}`)
	lines := h.scraped()
	for _, want := range []string{
		"queend_kv_rows 2", `queend_kv_operations_total{result="read"} 2`, `queend_kv_operations_total{result="written"} 1`,
		`queend_kv_operations_total{result="not_applied"} 1`, `queend_lock_operations_total{result="acquired"} 1`,
		`queend_lock_operations_total{result="held"} 2`, "queend_timers_pending 1", "queend_timers_late_seconds 0",
		`queend_timer_events_total{event="scheduled"} 2`, `queend_stream_cycles_total{result="refused"} 1`,
	} {
		hasLine(t, lines, want)
	}
}

func TestMetricsInJSON(t *testing.T) {
	h := served(t)
	h.push("q", "a", "b")
	page := h.ask(200, "GET", "/metrics", "")
	keys(t, page, "uptime requests messages binaryRequests memory cpu")
	is(t, at(t, page, "requests"), "total", 1)
	is(t, at(t, page, "messages"), "total", 2)
	if rss := at(t, page, "memory", "rss").(float64); rss < 1<<20 {
		t.Errorf("rss %v", rss)
	}
	is(t, at(t, serveWithout(t).ask(200, "GET", "/metrics", ""), "requests"), "total", 0)
}
