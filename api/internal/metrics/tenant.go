package metrics

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"queend"
	"queend/internal/broker"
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
	stats := slices.DeleteFunc(b.QueueStats(), func(q broker.QueueStats) bool { return c.hides(q.Tenant, q.Name) })
	gauges := slices.DeleteFunc(b.Gauges(), func(q broker.QueueGauges) bool { return c.hides(q.Tenant, q.Queue) })
	losses := slices.DeleteFunc(b.Losses(), func(l broker.Loss) bool { return c.hides(l.Tenant, l.Queue) })
	hidden := func(p broker.Passed) bool { return c.hides(p.Tenant, p.Queue) }
	expired, filtered := slices.DeleteFunc(b.Expiries(), hidden), slices.DeleteFunc(b.FilteredOut(), hidden)
	work := slices.DeleteFunc(b.Work(), func(w broker.QueueWork) bool { return c.hides(w.Tenant, w.Queue) })
	all := slices.Concat(queueMetrics(stats), backlogMetrics(gauges), lossMetrics(losses), workMetrics(work),
		passedMetrics(groupExpired, expired), passedMetrics(groupFiltered, filtered))
	for _, metric := range all {
		to <- metric
	}
}
