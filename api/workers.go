package api

import (
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"queend/broker"
)

// The routes here describe the one process there is in the terms of a cluster of
// replicas and workers, which is what Queen's dashboard reads.

// worker is the process.
type worker struct {
	ID       int     `json:"workerId"`
	Hostname string  `json:"hostname"`
	Uptime   int64   `json:"uptimeSeconds"`
	RSS      int64   `json:"memoryBytes"`
	LastSeen instant `json:"lastSeen"`
}

func currentWorker(s *server) worker {
	return worker{0, s.hostname, int64(s.metrics.uptime() / time.Second), residentMemory(), instant(s.now())}
}

// systemUsage are the figures of the process in one bucket.
type systemUsage struct {
	CPU struct {
		User   sampleSummary `json:"user_us"` // hundredths of a percent of one core, despite the name
		System sampleSummary `json:"system_us"`
	} `json:"cpu"`
	Memory struct {
		RSS sampleSummary `json:"rss_bytes"`
	} `json:"memory"`
	// As of the answer, in every bucket.
	Resident    int64 `json:"memoryBytes"`
	UserTotal   int64 `json:"cpuUserMicros"`
	SystemTotal int64 `json:"cpuSystemMicros"`
	Uptime      int64 `json:"uptimeSeconds"`
}

// systemSample is one bucket of GET /api/v1/analytics/system-metrics.
type systemSample struct {
	At      bucketTime  `json:"timestamp"`
	Count   int         `json:"sampleCount"`
	Metrics systemUsage `json:"metrics"`
}

// systemReplica is the one replica there is with its samples.
type systemReplica struct {
	Hostname string         `json:"hostname"`
	Port     int            `json:"port"`
	Worker   int            `json:"workerId"`
	Series   []systemSample `json:"timeSeries"`
}

// systemPage is the answer of GET /api/v1/analytics/system-metrics.
type systemPage struct {
	TimeRange timeRange       `json:"timeRange"`
	Replicas  []systemReplica `json:"replicas"`
	Count     int             `json:"replicaCount"`
	Minutes   int64           `json:"bucketMinutes"`
	Points    int             `json:"pointCount"`
}

// systemMetrics answers GET /api/v1/analytics/system-metrics, the oldest bucket first.
func systemMetrics(r *request) {
	w := readWindow(r, broker.Hour)
	if r.badQuery() {
		return
	}
	usage := systemUsage{Resident: residentMemory(), Uptime: int64(r.server.metrics.uptime() / time.Second)}
	usage.UserTotal, usage.SystemTotal = cpuTime()
	series := []systemSample{}
	for _, p := range processIn(r.server, &w) {
		usage.CPU.User, usage.CPU.System, usage.Memory.RSS = summaryOf(&p.user), summaryOf(&p.system), summaryOf(&p.resident)
		series = append(series, systemSample{bucketTime(p.at), p.resident.count, usage})
	}
	r.respond(fasthttp.StatusOK, systemPage{w.timeRange(), []systemReplica{{r.server.hostname, r.port(), 0, series}}, 1, w.minutes, len(series)})
}

// workerPoint is one bucket of GET /api/v1/analytics/worker-metrics.
type workerPoint struct {
	throughput
	PushRate     rounded `json:"pushPerSecond"`
	AckRate      rounded `json:"ackPerSecond"`
	PushMessages int64   `json:"pushMessages"`
	AckMessages  int64   `json:"ackMessages"`
	PushRequests int64   `json:"pushRequests"`
	PopRequests  int64   `json:"popRequests"`
	AckRequests  int64   `json:"ackRequests"`
	AckSuccess   int64   `json:"ackSuccess"`
}

// workerSummary adds the window up.
type workerSummary struct {
	Ingested  int64 `json:"ingested"`
	Processed int64 `json:"processed"`
	Popped    int64 `json:"popMessages"`
	AckFailed int64 `json:"ackFailed"`
	lags
	PushMessages int64 `json:"totalPushMessages"`
	PopMessages  int64 `json:"totalPopMessages"`
	AckMessages  int64 `json:"totalAckMessages"`
	PushRequests int64 `json:"totalPushRequests"`
	PopRequests  int64 `json:"totalPopRequests"`
	AckRequests  int64 `json:"totalAckRequests"`
	DeadLetters  int64 `json:"totalDlq"`
}

// workerQueue is the traffic of a queue in the window.
type workerQueue struct {
	queueTraffic
	Queue string `json:"queueName"`
	Pops  int64  `json:"popCount"`
}

// workerPage is the answer of GET /api/v1/analytics/worker-metrics.
type workerPage struct {
	TimeRange timeRange     `json:"timeRange"`
	Minutes   int64         `json:"bucketMinutes"`
	Points    int           `json:"pointCount"`
	Series    []workerPoint `json:"timeSeries"`
	Workers   []worker      `json:"workers"`
	Queues    []workerQueue `json:"queues"`
	Summary   workerSummary `json:"summary"`
}

// workerMetrics answers GET /api/v1/analytics/worker-metrics, the newest bucket first.
func workerMetrics(r *request) {
	w := readWindow(r, broker.Hour)
	queues, points, ok := readTraffic(r, &w)
	if !ok {
		return
	}
	t := totalOf(points)
	page := workerPage{
		w.timeRange(), w.minutes, len(points), []workerPoint{}, []worker{currentWorker(r.server)}, []workerQueue{},
		workerSummary{
			t.PushMessages, consumed(&t), t.PopMessages, t.AckFailed, lagsOf(&t),
			t.PushMessages, t.PopMessages, ackMessages(&t), t.PushRequests, popRequests(&t), t.AckRequests, t.DeadLetters,
		},
	}
	process := processIn(r.server, &w)
	for _, p := range slices.Backward(points) {
		page.Series = append(page.Series, workerPoint{
			w.throughputOf(&p, process), w.perSecond(p.PushMessages), w.perSecond(ackMessages(&p.Traffic)),
			p.PushMessages, ackMessages(&p.Traffic), p.PushRequests, popRequests(&p.Traffic), p.AckRequests, p.AckSuccess,
		})
	}
	for i := range queues {
		q := &queues[i]
		page.Queues = append(page.Queues, workerQueue{q.traffic(), q.Name, q.total.PopMessages})
	}
	r.respond(fasthttp.StatusOK, page)
}

// sampleSummary is how an answer shows samples.
type sampleSummary struct {
	Avg  rounded `json:"avg"`
	Min  rounded `json:"min"`
	Max  rounded `json:"max"`
	Last rounded `json:"last"`
}

func summaryOf(g *samples) sampleSummary {
	return sampleSummary{rounded(g.mean()), rounded(g.min), rounded(g.max), rounded(g.last)}
}
