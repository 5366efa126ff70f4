package adminapi

import (
	"context"
	"runtime"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/internal/metrics"
	"queend/api/wire"
	"queend/internal/inspect"
	"queend/internal/platform"
)

// metered is a count with its mean rate per second since the start.
type metered struct {
	Total uint64       `json:"total"`
	Rate  wire.Rounded `json:"rate"`
}

// metricsPage is the response to GET /metrics (docs/rules/rules.md, S9). The route is public for the sake of liveness
// probes, which get only the uptime.
type metricsPage struct {
	Uptime   wire.Rounded   `json:"uptime"` // seconds
	Requests *metered       `json:"requests,omitempty"`
	Messages *metered       `json:"messages,omitempty"`
	Binary   *metered       `json:"binaryRequests,omitempty"`
	Memory   *processMemory `json:"memory,omitempty"`
	CPU      *processCPU    `json:"cpu,omitempty"`
}

type processMemory struct {
	RSS       int64  `json:"rss"`
	HeapUsed  uint64 `json:"heapUsed"`
	HeapTotal uint64 `json:"heapTotal"`
}

type processCPU struct {
	User   int64 `json:"user"` // microseconds
	System int64 `json:"system"`
	Cores  int   `json:"cores"`
}

var _ = Routes.Add("GET /metrics", httpx.Public, httpx.NoQueues, httpx.Answer("metrics", metricsJSON))

func metricsJSON(_ context.Context, r *httpx.Request) (*metricsPage, error) {
	seconds := r.Server.Metrics.Uptime().Seconds()
	page := metricsPage{Uptime: wire.Rounded(seconds)}
	var stats inspect.Stats
	if r.Broker != nil {
		stats = r.Broker.Telemetry.Stats() // also for a probe, which must notice a stuck state lock
	}
	if !r.MaySeeAll() {
		return &page, nil
	}
	c := &stats.Counters
	page.Requests = meteredOf(c.PushRequests+c.PopRequests+c.AckRequests, seconds)
	page.Messages = meteredOf(c.PushMessages, seconds)
	page.Binary = meteredOf(r.Server.Metrics.BinaryRequests(), seconds)
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	page.Memory = &processMemory{platform.ResidentMemory(), memory.HeapAlloc, memory.HeapSys}
	page.CPU = &processCPU{Cores: runtime.NumCPU()}
	page.CPU.User, page.CPU.System = metrics.CPUTime()
	return &page, nil
}

func meteredOf(total uint64, seconds float64) *metered {
	return &metered{total, wire.Rounded(float64(total) / max(seconds, 1))}
}

var _ = Routes.Add("GET /metrics/prometheus", httpx.ReadOnly, httpx.Filtered, httpx.Plain(metricsText),
	httpx.DuringBoot)

func metricsText(r *httpx.Request) {
	page, err := r.Server.Metrics.Scrape(metrics.Viewer{Tenant: r.NamedTenant(), Queues: r.Scope()})
	if err != nil {
		r.Refuse(err, "metrics")
		return
	}
	r.Ctx.SetStatusCode(fasthttp.StatusOK)
	r.Ctx.SetContentType("text/plain; version=0.0.4; charset=utf-8")
	r.SetHeader("Cache-Control", "no-cache")
	r.Ctx.Response.SetBodyRaw(page)
}
