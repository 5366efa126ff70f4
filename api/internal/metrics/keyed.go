package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"queend/internal/broker"
)

// The key-value store, locks, timers and streams.
var (
	kvRows       = gauge("queend_kv_rows", "Rows of the key-value store, with those of locks and streams.")
	kvBytes      = gauge("queend_kv_bytes", "Size of these rows.")
	kvMaxBytes   = gauge("queend_kv_max_bytes", "The size at which the store refuses to grow.")
	kvOperations = counter("queend_kv_operations_total", "Key-value operations since the start, by their result.", "result")
	kvExpired    = counter("queend_kv_expired_total", "Expired rows that were removed since the start.")

	lockOperations = counter("queend_lock_operations_total", "Permits that were acquired, refused or found lost since the start.", "result")

	timersPending = gauge("queend_timers_pending", "Timers that have not fired yet.")
	timersLate    = gauge("queend_timers_late_seconds", "How long ago the first pending timer should have fired, or 0.")
	timerEvents   = counter("queend_timer_events_total", "What has happened to timers since the start.", "event")

	streamCycles = counter("queend_stream_cycles_total", "Cycles of stream processors since the start, by their result.", "result")
)

func keyedMetrics(b *broker.Broker) []prometheus.Metric {
	kv, locks, timers, streams := b.KV.Stats(), b.Locks.Stats(), b.Timers.Stats(), b.Streams.Stats()
	return []prometheus.Metric{
		kvRows.sample(float64(kv.Rows)), kvBytes.sample(float64(kv.Bytes)), kvMaxBytes.sample(float64(kv.MaxBytes)),
		kvOperations.sample(float64(kv.Reads), "read"), kvOperations.sample(float64(kv.Writes), "written"),
		kvOperations.sample(float64(kv.Lost), "not_applied"), kvExpired.sample(float64(kv.Expired)),

		lockOperations.sample(float64(locks.Acquired), "acquired"), lockOperations.sample(float64(locks.Refused), "held"),
		lockOperations.sample(float64(locks.Lost), "lost"),

		timersPending.sample(float64(timers.Pending)), timersLate.sample(seconds(timers.Lateness)),
		timerEvents.sample(float64(timers.Scheduled), "scheduled"), timerEvents.sample(float64(timers.Cancelled), "cancelled"),
		timerEvents.sample(float64(timers.Fired), "fired"), timerEvents.sample(float64(timers.Duplicates), "duplicate"),
		timerEvents.sample(float64(timers.FailedAttempts), "failed"), timerEvents.sample(float64(timers.DeadLetters), "dead_letter"),

		streamCycles.sample(float64(streams.Committed), "committed"), streamCycles.sample(float64(streams.Refused), "refused"),
		streamCycles.sample(float64(streams.Skipped), "skipped"),
	}
}
