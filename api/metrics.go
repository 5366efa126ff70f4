package api

import (
	"runtime"

	"github.com/valyala/fasthttp"
)

// metered is a count with its mean rate per second since the start.
type metered struct {
	Total uint64  `json:"total"`
	Rate  rounded `json:"rate"`
}

// metricsPage is the answer of GET /metrics (docs/rules.md, S9).
type metricsPage struct {
	Uptime   rounded `json:"uptime"` // seconds
	Requests metered `json:"requests"`
	Messages metered `json:"messages"`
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

// metricsJSON answers GET /metrics.
func metricsJSON(r *request) {
	seconds := r.server.metrics.uptime().Seconds()
	page := metricsPage{Uptime: rounded(seconds)}
	if r.broker != nil {
		c := r.broker.Stats().Counters
		page.Requests = meteredOf(c.PushRequests+c.PopRequests+c.AckRequests, seconds)
		page.Messages = meteredOf(c.PushMessages, seconds)
	}
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	page.Memory.RSS, page.Memory.HeapUsed, page.Memory.HeapTotal = residentMemory(), memory.HeapAlloc, memory.HeapSys
	page.CPU.User, page.CPU.System = cpuTime()
	page.CPU.Cores = runtime.NumCPU()
	r.respond(fasthttp.StatusOK, page)
}

func meteredOf(total uint64, seconds float64) metered {
	return metered{total, rounded(float64(total) / max(seconds, 1))}
}

// metricsText answers GET /metrics/prometheus.
func metricsText(r *request) {
	page, err := r.server.metrics.scrape()
	if err != nil {
		r.refuse(err, "metrics")
		return
	}
	r.ctx.SetStatusCode(fasthttp.StatusOK)
	r.ctx.SetContentType("text/plain; version=0.0.4; charset=utf-8")
	r.setHeader("Cache-Control", "no-cache")
	r.ctx.Response.SetBodyRaw(page)
}
