package adminapi

import (
	"context"
	"slices"
	"time"

	"queend/api/internal/httpx"
	"queend/api/internal/metrics"
	"queend/api/wire"
	"queend/internal/platform"
	"queend/internal/state"
)

// Queen MQ's dashboard expects a cluster of replicas and workers. These routes present the single
// process as one replica with one worker.

// worker describes this process.
type worker struct {
	ID       int          `json:"workerId"`
	Hostname string       `json:"hostname"`
	Uptime   int64        `json:"uptimeSeconds"`
	RSS      int64        `json:"memoryBytes"`
	LastSeen wire.Instant `json:"lastSeen"`
}

func currentWorker(r *httpx.Request) worker {
	s := r.Server
	return worker{0, s.Hostname, int64(s.Metrics.Uptime() / time.Second), platform.ResidentMemory(), wallNow(r)}
}

// SystemUsage is the resource use of the process in one bucket.
type SystemUsage struct {
	CPU struct {
		User   sampleSummary `json:"user_us"` // hundredths of a percent of one core, despite the name
		System sampleSummary `json:"system_us"`
	} `json:"cpu"`
	Memory struct {
		RSS sampleSummary `json:"rss_bytes"`
	} `json:"memory"`
	// Current values, repeated in every bucket.
	Resident    int64 `json:"memoryBytes"`
	UserTotal   int64 `json:"cpuUserMicros"`
	SystemTotal int64 `json:"cpuSystemMicros"`
	Uptime      int64 `json:"uptimeSeconds"`
}

// systemSample is one bucket of GET /api/v1/analytics/system-metrics.
type systemSample struct {
	At      BucketTime  `json:"timestamp"`
	Count   int         `json:"sampleCount"`
	Metrics SystemUsage `json:"metrics"`
}

// systemReplica is the only replica, with its samples.
type systemReplica struct {
	Hostname string         `json:"hostname"`
	Port     int            `json:"port"`
	Worker   int            `json:"workerId"`
	Series   []systemSample `json:"timeSeries"`
}

type systemPage struct {
	TimeRange timeRange       `json:"timeRange"`
	Replicas  []systemReplica `json:"replicas"`
	Count     int             `json:"replicaCount"`
	Minutes   int64           `json:"bucketMinutes"`
	Points    int             `json:"pointCount"`
}

var _ = Routes.Add("GET /api/v1/analytics/system-metrics", httpx.ReadOnly, httpx.BrokerWide,
	httpx.Answer("history", systemMetrics), httpx.Params("from:time to:time"))

// systemMetrics lists the oldest bucket first.
func systemMetrics(_ context.Context, r *httpx.Request) (*systemPage, error) {
	w := readWindow(r, state.Hour)
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	usage := SystemUsage{Resident: platform.ResidentMemory(), Uptime: int64(r.Server.Metrics.Uptime() / time.Second)}
	usage.UserTotal, usage.SystemTotal = metrics.CPUTime()
	series := []systemSample{}
	for _, p := range processIn(r.Server, &w) {
		usage.CPU.User, usage.CPU.System, usage.Memory.RSS = summaryOf(&p.User), summaryOf(&p.System), summaryOf(&p.Resident)
		series = append(series, systemSample{w.bucketAt(p.At), p.Resident.Count, usage})
	}
	replicas := []systemReplica{{r.Server.Hostname, r.Port(), 0, series}}
	return &systemPage{w.timeRange(), replicas, 1, w.minutes, len(series)}, nil
}

// workerPoint is one bucket of GET /api/v1/analytics/worker-metrics.
type workerPoint struct {
	throughput
	PushRate     wire.Rounded `json:"pushPerSecond"`
	AckRate      wire.Rounded `json:"ackPerSecond"`
	PushMessages int64        `json:"pushMessages"`
	AckMessages  int64        `json:"ackMessages"`
	PushRequests int64        `json:"pushRequests"`
	PopRequests  int64        `json:"popRequests"`
	AckRequests  int64        `json:"ackRequests"`
	AckSuccess   int64        `json:"ackSuccess"`
}

// workerSummary has the totals of the window.
type workerSummary struct {
	Ingested  int64 `json:"ingested"`
	Processed int64 `json:"processed"`
	Popped    int64 `json:"popMessages"`
	AckFailed int64 `json:"ackFailed"`
	wire.Lags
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

type workerPage struct {
	TimeRange timeRange     `json:"timeRange"`
	Minutes   int64         `json:"bucketMinutes"`
	Points    int           `json:"pointCount"`
	Series    []workerPoint `json:"timeSeries"`
	Workers   []worker      `json:"workers"`
	Queues    []workerQueue `json:"queues"`
	Summary   workerSummary `json:"summary"`
}

var _ = Routes.Add("GET /api/v1/analytics/worker-metrics", httpx.ReadOnly, httpx.Filtered,
	httpx.Answer("history", workerMetrics), windowParams)

// workerMetrics lists the newest bucket first.
func workerMetrics(ctx context.Context, r *httpx.Request) (*workerPage, error) {
	w := readWindow(r, state.Hour)
	queues, points, err := readTraffic(ctx, r, &w)
	if err != nil {
		return nil, err
	}
	t := totalOf(points)
	page := workerPage{
		w.timeRange(), w.minutes, len(points), []workerPoint{}, []worker{currentWorker(r)}, []workerQueue{},
		workerSummary{
			t.PushMessages, consumed(&t), t.PopMessages, t.AckFailed, lagsOf(&t),
			t.PushMessages, t.PopMessages, ackMessages(&t), t.PushRequests, popRequests(&t), t.AckRequests, t.DeadLetters,
		},
	}
	process := processIn(r.Server, &w)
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
	return &page, nil
}

// sampleSummary is the JSON form of metrics.Samples.
type sampleSummary struct {
	Avg  wire.Rounded `json:"avg"`
	Min  wire.Rounded `json:"min"`
	Max  wire.Rounded `json:"max"`
	Last wire.Rounded `json:"last"`
}

func summaryOf(g *metrics.Samples) sampleSummary {
	return sampleSummary{wire.Rounded(g.Mean()), wire.Rounded(g.Min), wire.Rounded(g.Max), wire.Rounded(g.Last)}
}
