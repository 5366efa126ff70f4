package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"queend/internal/ephemeral"
)

// Ephemeral queues. No series names one, because every request may have a queue of its own (E21).
var (
	ephemeralQueues   = gauge("queend_ephemeral_queues", "Ephemeral queues, declared and implicit.")
	ephemeralMessages = gauge("queend_ephemeral_messages", "Messages that they hold.")
	ephemeralWaiting  = gauge("queend_ephemeral_waiting_pops", "Pops that wait on them.")
	ephemeralBytes    = gauge("queend_ephemeral_bytes", "Their memory, with the overhead of messages, groups and leases.")
	ephemeralMaxBytes = gauge("queend_ephemeral_max_bytes", "The bound of that memory. Pushes are refused at seven eighths of it.")

	ephemeralPushed    = counter("queend_ephemeral_pushed_total", "Messages pushed to ephemeral queues since the start.")
	ephemeralDelivered = counter("queend_ephemeral_delivered_total", "Deliveries of them since the start.")
	ephemeralDropped   = counter("queend_ephemeral_dropped_total", "Those that were dropped since the start, by cause.", "cause")
)

func ephemeralMetrics(s ephemeral.Stats) []prometheus.Metric {
	return []prometheus.Metric{
		ephemeralQueues.sample(float64(s.Queues)), ephemeralMessages.sample(float64(s.Messages)),
		ephemeralWaiting.sample(float64(s.Waiting)), ephemeralBytes.sample(float64(s.Bytes)),
		ephemeralMaxBytes.sample(float64(s.MaxBytes)), ephemeralPushed.sample(float64(s.Pushed)),
		ephemeralDelivered.sample(float64(s.Delivered)), ephemeralDropped.sample(float64(s.Drops.Bounds), "bounds"),
		ephemeralDropped.sample(float64(s.Drops.TTL), "ttl"), ephemeralDropped.sample(float64(s.Drops.Retry), "retry"),
	}
}
