package metrics

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"queend"
	"queend/internal/broker"
	"queend/internal/inspect"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/retention"
)

// Viewer says whose queues a scrape may show. The zero value sees all.
type Viewer struct {
	Tenant *queend.ID // nil for all tenants
	Queues queend.Scope
}

func (v Viewer) hides(tenant queend.ID, queue string) bool {
	isOfAnother := v.Tenant != nil && *v.Tenant != tenant
	return isOfAnother || !v.Queues.Allows(queue)
}

// queueCollector collects the series that name a queue, for one scrape.
type queueCollector struct {
	broker *broker.Broker
	Viewer
}

// Describe implements prometheus.Collector. Registry describes the families.
func (queueCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c queueCollector) Collect(to chan<- prometheus.Metric) {
	b := c.broker
	stats := slices.DeleteFunc(b.Telemetry.QueueStats(), func(q inspect.QueueStats) bool {
		return c.hides(q.Tenant, q.Name)
	})
	gauges := slices.DeleteFunc(b.Inspect.Gauges(), func(q inspect.QueueGauges) bool {
		return c.hides(q.Tenant, q.Queue)
	})
	troubled := slices.DeleteFunc(b.Inspect.Troubled(), func(t inspect.Trouble) bool {
		return c.hides(t.Tenant, t.Queue)
	})
	losses := slices.DeleteFunc(b.Losses.All(), func(l retention.Loss) bool { return c.hides(l.Tenant, l.Queue) })
	hidden := func(p inspect.Passed) bool { return c.hides(p.Tenant, p.Queue) }
	expired := slices.DeleteFunc(b.Inspect.Expiries(), hidden)
	filtered := slices.DeleteFunc(b.Inspect.FilteredOut(), hidden)
	work := slices.DeleteFunc(b.Traffic.AllWork(), func(w traffic.QueueWork) bool { return c.hides(w.Tenant, w.Queue) })
	all := slices.Concat(queueMetrics(stats), backlogMetrics(gauges), lossMetrics(losses), workMetrics(work),
		passedMetrics(groupExpired, expired), passedMetrics(groupFiltered, filtered), attentionMetrics(troubled))
	for _, metric := range all {
		to <- metric
	}
}
