package metrics

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"queend"
	"queend/broker"
)

// queueCollector collects the series that name a queue, for one scrape.
type queueCollector struct {
	broker *broker.Broker
	tenant *queend.ID // nil for all tenants
}

// Describe implements prometheus.Collector. Registry describes the families.
func (queueCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c queueCollector) Collect(to chan<- prometheus.Metric) {
	stats := slices.DeleteFunc(c.broker.QueueStats(), func(q broker.QueueStats) bool { return c.hides(q.Tenant) })
	gauges := slices.DeleteFunc(c.broker.Gauges(), func(q broker.QueueGauges) bool { return c.hides(q.Tenant) })
	losses := slices.DeleteFunc(c.broker.Losses(), func(l broker.Loss) bool { return c.hides(l.Tenant) })
	hidden := func(p broker.Passed) bool { return c.hides(p.Tenant) }
	expired, filtered := slices.DeleteFunc(c.broker.Expiries(), hidden), slices.DeleteFunc(c.broker.FilteredOut(), hidden)
	all := slices.Concat(queueMetrics(stats), backlogMetrics(gauges), lossMetrics(losses),
		passedMetrics(groupExpired, expired), passedMetrics(groupFiltered, filtered))
	for _, metric := range all {
		to <- metric
	}
}

func (c queueCollector) hides(tenant queend.ID) bool { return c.tenant != nil && *c.tenant != tenant }
