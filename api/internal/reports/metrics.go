package reports

import (
	"context"
	"runtime"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/internal/metrics"
	"queend/internal/base/platform"
)

// metered is a count with its mean rate per second since the start.
type metered struct {
	Total uint64        `json:"total"`
	Rate  httpx.Rounded `json:"rate"`
}

// metricsPage is the response to GET /metrics (docs/rules/rules.md, S9).
type metricsPage struct {
	Uptime   httpx.Rounded `json:"uptime"` // seconds
	Requests metered       `json:"requests"`
	Messages metered       `json:"messages"`
	Binary   metered       `json:"binaryRequests"`
	Memory   struct {
		RSS       int64  `json:"rss"`
		HeapUsed  uint64 `json:"heapUsed"`
		HeapTotal uint64 `json:"heapTotal"`
	} `json:"memory"`
	CPU struct {
		User   int64 `json:"user"` // microseconds
		System int64 `json:"system"`
		Cores  int   `json:"cores"`
	} `json:"cpu"`
}

var _ = Routes.Add("GET /metrics", httpx.Public, httpx.NoQueues, httpx.Answer("metrics", metricsJSON))

func metricsJSON(_ context.Context, r *httpx.Request) (*metricsPage, error) {
	seconds := r.Server.Metrics.Uptime().Seconds()
	page := metricsPage{Uptime: httpx.Rounded(seconds), Binary: meteredOf(r.Server.Metrics.BinaryRequests(), seconds)}
	if r.Broker != nil {
		c := r.Broker.Stats().Counters
		page.Requests = meteredOf(c.PushRequests+c.PopRequests+c.AckRequests, seconds)
		page.Messages = meteredOf(c.PushMessages, seconds)
	}
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	page.Memory.RSS, page.Memory.HeapUsed, page.Memory.HeapTotal = platform.ResidentMemory(), memory.HeapAlloc, memory.HeapSys
	page.CPU.User, page.CPU.System = metrics.CPUTime()
	page.CPU.Cores = runtime.NumCPU()
	return &page, nil
}

func meteredOf(total uint64, seconds float64) metered {
	return metered{total, httpx.Rounded(float64(total) / max(seconds, 1))}
}

var _ = Routes.Add("GET /metrics/prometheus", httpx.Public, httpx.BrokerWide, httpx.Plain(metricsText))

func metricsText(r *httpx.Request) {
	page, err := r.Server.Metrics.Scrape(r.NamedTenant())
	if err != nil {
		r.Refuse(err, "metrics")
		return
	}
	r.Ctx.SetStatusCode(fasthttp.StatusOK)
	r.Ctx.SetContentType("text/plain; version=0.0.4; charset=utf-8")
	r.SetHeader("Cache-Control", "no-cache")
	r.Ctx.Response.SetBodyRaw(page)
}
