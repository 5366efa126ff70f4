package api

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"
	"github.com/valyala/fasthttp"

	"queend/broker"
)

// seriesCap is how many queues a family shows at most: those that matter most
// to it. A scrape stays small however many queues there are.
const seriesCap = 1000

// clusterScope is the value of the label scope.
const clusterScope = "cluster"

// registry holds the Prometheus metrics of one server. Request metrics are counted as
// requests finish; all others are read from the broker and the process at each scrape.
type registry struct {
	gatherer  *prometheus.Registry
	refused   *prometheus.CounterVec   // by operation and reason
	seconds   *prometheus.HistogramVec // by operation
	started   time.Time
	broker    func() *broker.Broker // returns nil during boot
	bodyBytes func() int64
}

// newRegistry returns a registry with queend's metrics and the standard ones of a Go process.
func newRegistry(currentBroker func() *broker.Broker, bodyBytes func() int64) *registry {
	m := &registry{
		gatherer: prometheus.NewRegistry(), started: time.Now(), broker: currentBroker, bodyBytes: bodyBytes,
		refused: prometheus.NewCounterVec(prometheus.CounterOpts{Name: refusedRequests.name, Help: refusedRequests.help}, refusedRequests.labels),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: requestSeconds.name, Help: requestSeconds.help, Buckets: prometheus.ExponentialBuckets(0.0005, 2.5, 12),
		}, requestSeconds.labels),
	}
	m.gatherer.MustRegister(m, m.refused, m.seconds, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// latency returns the histogram of an operation's response times.
func (m *registry) latency(operation string) prometheus.Observer {
	return m.seconds.WithLabelValues(operation)
}

// countRefusal counts an error response. Neither label may contain text from a client, or
// the number of series would be unbounded.
func (m *registry) countRefusal(operation, reason string) {
	m.refused.WithLabelValues(operation, reason).Inc()
}

// countRefusedConnection counts a connection that was rejected at the connection limit.
func (m *registry) countRefusedConnection() { m.countRefusal("connect", string(broker.CodeRetry)) }

// Describe names the families.
func (m *registry) Describe(to chan<- *prometheus.Desc) {
	for _, f := range families {
		if !f.counted {
			to <- f.desc
		}
	}
}

// Collect reads the broker once.
func (m *registry) Collect(to chan<- prometheus.Metric) {
	to <- uptimeSeconds.is(m.uptime().Seconds())
	to <- residentBytes.is(float64(residentMemory()))
	to <- bodyBytes.is(float64(m.bodyBytes()))
	b := m.broker()
	if b == nil {
		return
	}
	s := b.Stats()
	for _, metric := range slices.Concat(processMetrics(&s), clusterMetrics(&s), storeMetrics(&s), jobMetrics(s.Health.Jobs), queueMetrics(b.QueueStats())) {
		to <- metric
	}
}

func processMetrics(s *broker.Stats) []prometheus.Metric {
	c := &s.Counters
	return []prometheus.Metric{
		processPushRequests.is(float64(c.PushRequests)), processPushMessages.is(float64(c.PushMessages)),
		processPopRequests.is(float64(c.PopRequests)), processPopMessages.is(float64(c.PopMessages)),
		processAckRequests.is(float64(c.AckRequests)), processAckMessages.is(float64(c.AckMessages)),
		fillWaits.is(float64(c.FillWaits)), fillMicros.is(float64(c.FillMicros)),
		popWildcard.is(float64(c.PopWildcard)), popTargeted.is(float64(c.PopTargeted)),
	}
}

func clusterMetrics(s *broker.Stats) []prometheus.Metric {
	t := &s.Totals
	return []prometheus.Metric{
		clusterPushRequests.is(float64(t.PushRequests), clusterScope), clusterPushMessages.is(float64(t.PushMessages), clusterScope),
		clusterPopRequests.is(float64(t.PopRequests), clusterScope), clusterPopMessages.is(float64(t.PopMessages), clusterScope),
		clusterAckRequests.is(float64(t.AckRequests), clusterScope), clusterAckMessages.is(float64(t.AckMessages), clusterScope),
		clusterTransactions.is(float64(t.Transactions), clusterScope), clusterDeadLetters.is(float64(t.DeadLetters), clusterScope),
		clusterAcks.is(float64(t.AckMessages-min(t.AckFailed, t.AckMessages)), clusterScope, "success"),
		clusterAcks.is(float64(t.AckFailed), clusterScope, "failed"),
		deadLetterDepth.is(float64(s.DeadLetters), clusterScope),
	}
}

func storeMetrics(s *broker.Stats) []prometheus.Metric {
	l := &s.Log
	perGroup := 0.0
	if l.Groups > 0 {
		perGroup = float64(l.Records) / float64(l.Groups)
	}
	// Pushes, pops and acks share the groups of the log.
	const op = "all"
	return []prometheus.Metric{
		maintenanceOn.is(oneIf(s.Spool.Maintenance)), bufferPending.is(float64(s.Spool.Buffered)),
		bufferFailed.is(float64(s.Spool.FailedFiles)), bufferHealthy.is(oneIf(s.Spool.Healthy)),
		batchesFired.is(float64(l.Groups), op), batchItems.is(float64(l.Records), op), itemsPerBatch.is(perGroup, op),
		storageFull.is(oneIf(s.Health.DiskFull)), admitBytes.is(float64(s.Admission.Taken)),
		admitWaiting.is(float64(s.Admission.Waiting)), admitTotal.is(float64(s.Counters.PushRequests)),
		fsyncSeconds.spread(&l.SyncTimes, l.Syncs, l.SyncTotal.Seconds(), 1e-6), groupRecords.spread(&l.Sizes, l.Groups, float64(l.Records), 1),
		fsyncMax.is(l.SyncMax.Seconds()), logDisk.is(float64(l.DiskBytes)), logSpare.is(float64(l.SpareBytes)),
		segmentFiles.is(float64(s.Storage.SegmentFiles)), segmentBytes.is(float64(s.Storage.SegmentBytes)),
		segmentDead.is(float64(s.Storage.DeadBytes)), tailBytes.is(float64(s.Storage.TailBytes)),
		identifierBytes.is(float64(s.Storage.FreshBytes), "tail"), identifierBytes.is(float64(s.Storage.IDCacheBytes), "segments"),
		queuesTotal.is(float64(s.Queues)), partitionsTotal.is(float64(s.Partitions)), leasesTotal.is(float64(s.Leases)), groupsTotal.is(float64(s.Groups)), readyTotal.is(float64(s.Ready)),
		waitingTotal.is(float64(s.Parked), "pop"), waitingTotal.is(float64(s.Fetches), "fetch"),
		idCacheHits.is(float64(s.Storage.IDCacheHits)), idCacheMisses.is(float64(s.Storage.IDCacheMiss)),
		checkpointsMade.is(float64(s.Storage.Checkpoints)), checkpointAge.is(seconds(s.Storage.CheckpointAge)),
		bootSeconds.is(seconds(s.BootTime)), damageFound.is(float64(len(s.Health.Damaged))), diskUsed.is(s.Health.DiskUsedPct / 100),
		keyMismatch.is(oneIf(s.Health.Undecryptable > 0)), undecryptable.is(float64(s.Health.Undecryptable)),
	}
}

func jobMetrics(jobs []broker.JobStatus) (out []prometheus.Metric) {
	for _, j := range jobs {
		out = append(out, jobFailures.is(float64(j.Failures), j.Name), jobFailing.is(oneIf(j.Error != ""), j.Name))
	}
	return out
}

// seconds are those of microseconds.
func seconds(micros int64) float64 { return float64(micros) / float64(broker.Second) }

func oneIf(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

// queueMetrics shows the queues that matter most to each family.
func queueMetrics(all []broker.QueueStats) []prometheus.Metric {
	all = mergeTenants(all)
	var out []prometheus.Metric
	for _, q := range foremost(all, func(q *broker.QueueStats) int64 { return int64(q.Parked) }) {
		out = append(out, parkedLongPolls.is(float64(q.Parked), q.Name))
	}
	for _, q := range foremost(all, func(q *broker.QueueStats) int64 { return int64(q.DeadLetters) }) {
		out = append(out, deadLetterQueue.is(float64(q.DeadLetters), q.Name))
	}
	active := foremost(all, func(q *broker.QueueStats) int64 {
		if q.Last == nil {
			return 0
		}
		return 1 + q.Last.PushMessages + q.Last.PopMessages
	})
	for _, q := range active {
		out = append(out, trafficMetrics(q)...)
	}
	return out
}

// mergeTenants joins queues of one name: the page shows no tenants.
func mergeTenants(all []broker.QueueStats) []broker.QueueStats {
	merged := all[:0:0]
	for _, q := range all { // in the order of their names
		n := len(merged)
		if n == 0 || merged[n-1].Name != q.Name {
			merged = append(merged, q)
			continue
		}
		m := &merged[n-1]
		m.Parked += q.Parked
		m.DeadLetters += q.DeadLetters
		switch {
		case q.Last == nil:
		case m.Last == nil:
			m.Last, m.Idle = q.Last, q.Idle
		default:
			sum := *m.Last
			sum.Add(&q.Last.Traffic)
			m.Last, m.Idle = &sum, min(m.Idle, q.Idle)
		}
	}
	return merged
}

// foremost returns the queues with the highest weights, at most seriesCap and
// none of weight 0.
func foremost(all []broker.QueueStats, weight func(*broker.QueueStats) int64) []*broker.QueueStats {
	var some []*broker.QueueStats
	for i := range all {
		if weight(&all[i]) > 0 {
			some = append(some, &all[i])
		}
	}
	slices.SortFunc(some, func(x, y *broker.QueueStats) int {
		return cmp.Or(cmp.Compare(weight(y), weight(x)), cmp.Compare(x.Idle, y.Idle), cmp.Compare(x.Name, y.Name))
	})
	return some[:min(len(some), seriesCap)]
}

func trafficMetrics(q *broker.QueueStats) []prometheus.Metric {
	t := &q.Last.Traffic
	out := []prometheus.Metric{
		pushRequestsRate.is(float64(t.PushRequests), q.Name), pushMessagesRate.is(float64(t.PushMessages), q.Name),
		popMessagesRate.is(float64(t.PopMessages), q.Name), popEmptyRate.is(float64(t.PopEmpty), q.Name),
		transactionsRate.is(float64(t.Transactions), q.Name), conflatedRate.is(float64(t.Conflated), q.Name),
		acksRate.is(float64(t.AckSuccess), q.Name, "success"), acksRate.is(float64(t.AckFailed), q.Name, "failed"),
		parkedConsumers.is(float64(q.Parked), q.Name), metricsAge.is(float64(q.Idle)/float64(broker.Second), q.Name),
	}
	if t.LagCount > 0 {
		out = append(out, popLag.is(float64(t.LagTotal)/float64(t.LagCount)/1000, q.Name, "avg"), popLag.is(float64(t.LagMax)/1000, q.Name, "max"))
	}
	return out
}

// uptime is how long the server has been there.
func (m *registry) uptime() time.Duration { return time.Since(m.started) }

// residentMemory is what of the process is in RAM, bytes; 0 when the system
// does not say.
func residentMemory() int64 {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(text))
	if len(fields) < 2 {
		return 0
	}
	pages, _ := strconv.ParseInt(fields[1], 10, 64)
	return pages * int64(os.Getpagesize())
}

// prometheus answers GET /metrics/prometheus.
func (r *request) prometheus() {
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

// scrape writes all families; those of ours without a sample have HELP and
// TYPE all the same.
func (m *registry) scrape() ([]byte, error) {
	gathered, err := m.gatherer.Gather()
	if err != nil {
		return nil, err
	}
	var page bytes.Buffer
	shown := map[string]bool{}
	for _, f := range gathered {
		shown[f.GetName()] = true
		if _, err := expfmt.MetricFamilyToText(&page, f); err != nil {
			return nil, err
		}
	}
	for _, f := range families {
		if !shown[f.name] {
			fmt.Fprintf(&page, "# HELP %s %s\n# TYPE %s %s\n", f.name, f.help, f.name, f.typeWord())
		}
	}
	return page.Bytes(), nil
}
