// Package metrics defines the Prometheus metrics of a server and samples the CPU and memory use of
// the process. It has no HTTP code: package httpx counts requests here, and package adminapi serves
// the results.
package metrics

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"

	"queend/internal/broker"
	"queend/internal/cluster"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/platform"
	"queend/internal/state"
)

// seriesCap is the most queues or groups that one family shows, so that a scrape stays small however many
// queues exist.
const seriesCap = 1000

// clusterScope is the only value of the label "scope".
const clusterScope = "cluster"

// Registry holds the Prometheus metrics of one server. Request metrics are counted as
// requests finish; all others are read from the broker and the process at each scrape.
type Registry struct {
	gatherer  *prometheus.Registry
	lockFree  *prometheus.Registry     // the metrics that do not need the state lock
	refused   *prometheus.CounterVec   // by operation and reason
	warnings  *prometheus.CounterVec   // by operation and name
	binary    *prometheus.CounterVec   // by operation
	binaries  atomic.Uint64            // the sum of binary, which cannot be read
	seconds   *prometheus.HistogramVec // by operation
	started   time.Time
	scraping  chan struct{}         // is full during a scrape of ScrapeWithin
	broker    func() *broker.Broker // returns nil while no state is loaded
	bodyBytes func() int64
	readBytes func() int64

	// Only a member of a cluster uses these.
	cluster            atomic.Pointer[func() cluster.Status]
	maxClockSkew       atomic.Int64 // a time.Duration
	forwarded, unknown atomic.Uint64
}

// NewRegistry returns a registry with queend's metrics and the standard ones of a Go process.
func NewRegistry(currentBroker func() *broker.Broker, bodyBytes, readBytes func() int64) *Registry {
	m := &Registry{
		gatherer: prometheus.NewRegistry(), lockFree: prometheus.NewRegistry(),
		scraping: make(chan struct{}, 1), started: time.Now(), broker: currentBroker,
		bodyBytes: bodyBytes, readBytes: readBytes,
		refused: refusedRequests.counterVec(), warnings: requestWarnings.counterVec(), binary: binaryRequests.counterVec(),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: requestSeconds.Name, Help: requestSeconds.Help, Buckets: prometheus.ExponentialBuckets(0.0005, 2.5, 12),
		}, requestSeconds.labels),
	}
	m.gatherer.MustRegister(m)
	m.lockFree.MustRegister(m.refused, m.warnings, m.binary, m.seconds, timingCollector{currentBroker},
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Latency returns the histogram of an operation's response times.
func (m *Registry) Latency(operation string) prometheus.Observer {
	return m.seconds.WithLabelValues(operation)
}

// CountError counts an error response. Neither label may contain text from a client, or the number
// of series would be unbounded.
func (m *Registry) CountError(operation, reason string) {
	m.refused.WithLabelValues(operation, reason).Inc()
	if reason == string(engine.CodeOutcomeUnknown) {
		m.unknown.Add(1)
	}
}

// CountWarning counts a warning about an ignored member or parameter. name is the right spelling,
// which comes from the API and not from the client.
func (m *Registry) CountWarning(operation, name string) {
	m.warnings.WithLabelValues(operation, name).Inc()
}

// CountBinary counts a request with a binary body that was not refused.
func (m *Registry) CountBinary(operation string) {
	m.binary.WithLabelValues(operation).Inc()
	m.binaries.Add(1)
}

// BinaryRequests returns the number of those requests.
func (m *Registry) BinaryRequests() uint64 { return m.binaries.Load() }

// CountRefusedConnection counts a connection that was rejected at the connection limit.
func (m *Registry) CountRefusedConnection() { m.CountError("connect", string(engine.CodeRetry)) }

// Describe implements prometheus.Collector.
func (m *Registry) Describe(to chan<- *prometheus.Desc) {
	for _, f := range Families {
		if !f.live {
			to <- f.desc
		}
	}
}

// Collect implements prometheus.Collector. It leaves the series that name a queue to queueCollector.
func (m *Registry) Collect(to chan<- prometheus.Metric) {
	to <- uptimeSeconds.sample(m.Uptime().Seconds())
	to <- residentBytes.sample(float64(platform.ResidentMemory()))
	to <- bodyBytes.sample(float64(m.bodyBytes()))
	to <- readMemory.sample(float64(m.readBytes()))
	for _, metric := range m.raftMetrics() {
		to <- metric
	}
	b := m.broker()
	if b == nil {
		return
	}
	to <- clockOffset.sample(seconds(b.Clock().Status().Offset))
	s, bucket := b.Telemetry.Stats(), b.Shipper.Status()
	for _, metric := range slices.Concat(processMetrics(&s), clusterMetrics(&s), storeMetrics(&s), jobMetrics(s.Health.Jobs),
		keyedMetrics(b), ephemeralMetrics(broker.EphemeralOf(b).Stats()),
		bucketMetrics(bucket, s.Health.Held), offloadMetrics(bucket, b.Offloader.Status())) {
		to <- metric
	}
}

func processMetrics(s *inspect.Stats) []prometheus.Metric {
	c := &s.Counters
	return []prometheus.Metric{
		processPushRequests.sample(float64(c.PushRequests)), processPushMessages.sample(float64(c.PushMessages)),
		processPopRequests.sample(float64(c.PopRequests)), processPopMessages.sample(float64(c.PopMessages)),
		processAckRequests.sample(float64(c.AckRequests)), processAckMessages.sample(float64(c.AckMessages)),
		fillWaits.sample(float64(c.FillWaits)), fillMicros.sample(float64(c.FillMicros)),
		popWildcard.sample(float64(c.PopWildcard)), popTargeted.sample(float64(c.PopTargeted)),
	}
}

func clusterMetrics(s *inspect.Stats) []prometheus.Metric {
	t := &s.Totals
	return []prometheus.Metric{
		clusterPushRequests.sample(float64(t.PushRequests), clusterScope), clusterPushMessages.sample(float64(t.PushMessages), clusterScope),
		clusterPopRequests.sample(float64(t.PopRequests), clusterScope), clusterPopMessages.sample(float64(t.PopMessages), clusterScope),
		clusterAckRequests.sample(float64(t.AckRequests), clusterScope), clusterAckMessages.sample(float64(t.AckMessages), clusterScope),
		clusterTransactions.sample(float64(t.Transactions), clusterScope), clusterDeadLetters.sample(float64(t.DeadLetters), clusterScope),
		clusterAcks.sample(float64(t.AckMessages-min(t.AckFailed, t.AckMessages)), clusterScope, "success"),
		clusterAcks.sample(float64(t.AckFailed), clusterScope, "failed"),
		deadLetterDepth.sample(float64(s.DeadLetters), clusterScope),
	}
}

func storeMetrics(s *inspect.Stats) []prometheus.Metric {
	l := &s.Log
	perGroup := 0.0
	if l.Groups > 0 {
		perGroup = float64(l.Records) / float64(l.Groups)
	}
	// Pushes, pops and acks share commit groups, so they cannot be counted apart.
	const op = "all"
	return []prometheus.Metric{
		maintenanceOn.sample(oneIf(s.Spool.Maintenance)), bufferPending.sample(float64(s.Spool.Buffered)),
		bufferFailed.sample(float64(s.Spool.FailedFiles)), bufferHealthy.sample(oneIf(s.Spool.Healthy)),
		batchesFired.sample(float64(l.Groups), op), batchItems.sample(float64(l.Records), op), itemsPerBatch.sample(perGroup, op),
		storageFull.sample(oneIf(s.Health.DiskFull)), admitBytes.sample(float64(s.Admission.Taken)),
		admitWaiting.sample(float64(s.Admission.Waiting)), admitTotal.sample(float64(s.Counters.PushRequests)),
		fsyncSeconds.histogramOf(&l.SyncTimes, l.Syncs, l.SyncTotal.Seconds(), 1e-6), groupRecords.histogramOf(&l.Sizes, l.Groups, float64(l.Records), 1),
		fsyncMax.sample(l.SyncMax.Seconds()), logDisk.sample(float64(l.DiskBytes)), logSpare.sample(float64(l.SpareBytes)),
		segmentFiles.sample(float64(s.Storage.SegmentFiles)), segmentBytes.sample(float64(s.Storage.SegmentBytes)),
		segmentRuns.sample(float64(s.Storage.SegmentRuns)),
		segmentDead.sample(float64(s.Storage.DeadBytes)), tailBytes.sample(float64(s.Storage.TailBytes)),
		identifierBytes.sample(float64(s.Storage.FreshBytes), "tail"), identifierBytes.sample(float64(s.Storage.IDCacheBytes), "segments"),
		openJobsBytes.sample(float64(s.OpenJobsBytes)), openJobsMaxBytes.sample(float64(s.MaxOpenJobsBytes)),
		queuesTotal.sample(float64(s.Queues)), partitionsTotal.sample(float64(s.Partitions)), leasesTotal.sample(float64(s.Leases)), groupsTotal.sample(float64(s.Groups)), readyTotal.sample(float64(s.Ready)),
		waitingTotal.sample(float64(s.Parked), "pop"), waitingTotal.sample(float64(s.Fetches), "fetch"),
		dedupIndexBytes.sample(float64(s.Storage.DedupIndexBytes)),
		idCacheHits.sample(float64(s.Storage.IDCacheHits)), idCacheMisses.sample(float64(s.Storage.IDCacheMiss)),
		checkpointsMade.sample(float64(s.Storage.Checkpoints)), checkpointAge.sample(seconds(s.Storage.CheckpointAge)),
		bootSeconds.sample(seconds(s.BootTime)), damageFound.sample(float64(len(s.Health.Damaged))), diskUsed.sample(s.Health.DiskUsedPct / 100),
		keyMismatch.sample(oneIf(s.Health.Undecryptable > 0)), undecryptable.sample(float64(s.Health.Undecryptable)),
		stateBytes.sample(float64(s.Health.Memory.Used)), stateBudget.sample(float64(s.Health.Memory.Budget)),
		memoryLevel.sample(float64(s.Health.Memory.Level)),
	}
}

func jobMetrics(jobs []engine.TaskStatus) (out []prometheus.Metric) {
	for _, j := range jobs {
		out = append(out, jobFailures.sample(float64(j.Failures), j.Name), jobFailing.sample(oneIf(j.Error != ""), j.Name))
	}
	return out
}

func seconds(micros int64) float64 { return float64(micros) / float64(state.Second) }

func oneIf(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

// queueMetrics returns the per-queue series, each family for the queues that rank highest in it.
func queueMetrics(all []inspect.QueueStats) []prometheus.Metric {
	all = mergeTenants(all)
	var out []prometheus.Metric
	for _, q := range topQueues(all, func(q *inspect.QueueStats) int64 { return int64(q.Parked) }) {
		out = append(out, parkedLongPolls.sample(float64(q.Parked), q.Name))
	}
	for _, q := range topQueues(all, func(q *inspect.QueueStats) int64 { return int64(q.DeadLetters) }) {
		out = append(out, deadLetterQueue.sample(float64(q.DeadLetters), q.Name))
	}
	active := topQueues(all, func(q *inspect.QueueStats) int64 {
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

// mergeTenants adds up queues of the same name, because the series have no tenant label.
func mergeTenants(all []inspect.QueueStats) []inspect.QueueStats {
	merged := all[:0:0]
	for _, q := range all { // sorted by name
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

// topQueues returns the queues with the highest weights, at most seriesCap and
// none of weight 0.
func topQueues(all []inspect.QueueStats, weight func(*inspect.QueueStats) int64) []*inspect.QueueStats {
	var some []*inspect.QueueStats
	for i := range all {
		if weight(&all[i]) > 0 {
			some = append(some, &all[i])
		}
	}
	slices.SortFunc(some, func(x, y *inspect.QueueStats) int {
		return cmp.Or(cmp.Compare(weight(y), weight(x)), cmp.Compare(x.Idle, y.Idle), cmp.Compare(x.Name, y.Name))
	})
	return some[:min(len(some), seriesCap)]
}

func trafficMetrics(q *inspect.QueueStats) []prometheus.Metric {
	t := &q.Last.Traffic
	out := []prometheus.Metric{
		pushRequestsRate.sample(float64(t.PushRequests), q.Name), pushMessagesRate.sample(float64(t.PushMessages), q.Name),
		popMessagesRate.sample(float64(t.PopMessages), q.Name), popEmptyRate.sample(float64(t.PopEmpty), q.Name),
		transactionsRate.sample(float64(t.Transactions), q.Name), conflatedRate.sample(float64(t.Conflated), q.Name),
		acksRate.sample(float64(t.AckSuccess), q.Name, "success"), acksRate.sample(float64(t.AckFailed), q.Name, "failed"),
		parkedConsumers.sample(float64(q.Parked), q.Name), metricsAge.sample(float64(q.Idle)/float64(state.Second), q.Name),
	}
	if t.LagCount > 0 {
		out = append(out, popLag.sample(float64(t.LagTotal)/float64(t.LagCount)/1000, q.Name, "avg"), popLag.sample(float64(t.LagMax)/1000, q.Name, "max"))
	}
	return out
}

// Uptime returns the time since the server was created.
func (m *Registry) Uptime() time.Duration { return time.Since(m.started) }

// Scrape returns all metrics in the Prometheus text format, with HELP and TYPE lines for those of
// Families that have no sample. A viewer who is limited gets only the series that name its queues.
func (m *Registry) Scrape(v Viewer) ([]byte, error) {
	queues := prometheus.NewRegistry()
	if b := m.broker(); b != nil {
		queues.MustRegister(queueCollector{b, v})
	}
	if v.Tenant != nil || v.Queues.Limited() {
		return textOf(queues)
	}
	return textOf(prometheus.Gatherers{m.gatherer, m.lockFree, queues})
}

// ScrapeWithin is Scrape for a broker that may be stuck. If ctx ends first, it returns only the metrics that need no
// state lock. At most one abandoned scrape stays behind.
func (m *Registry) ScrapeWithin(ctx context.Context) (page []byte, whole bool, err error) {
	type result struct {
		page []byte
		err  error
	}
	done := make(chan result, 1)
	select {
	case m.scraping <- struct{}{}:
		go func() {
			page, err := m.Scrape(Viewer{})
			<-m.scraping
			done <- result{page, err}
		}()
	case <-ctx.Done():
	}
	select {
	case r := <-done:
		return r.page, true, r.err
	case <-ctx.Done():
		page, err = textOf(m.lockFree)
		return page, false, err
	}
}

func textOf(from prometheus.Gatherer) ([]byte, error) {
	gathered, err := from.Gather()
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
	for _, f := range Families {
		if !shown[f.Name] {
			fmt.Fprintf(&page, "# HELP %s %s\n# TYPE %s %s\n", f.Name, f.Help, f.Name, f.TypeWord())
		}
	}
	return page.Bytes(), nil
}
