package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"queend/internal/inspect/traffic"
	"queend/internal/state"
)

var (
	queueOutcomes = counter("queend_queue_jobs_total",
		"Jobs and deliveries of a queue by their outcome, over all groups.", "queue", "outcome")
	queueWait = histogram("queend_queue_wait_seconds",
		"Time from storing a message to its first delivery to a group.", "queue")
	queueRun = histogram("queend_queue_run_seconds", "Time from the delivery of a message to its ack.", "queue")
)

// workMetrics returns the series of the queues that have done the most.
func workMetrics(queues []traffic.QueueWork) (out []prometheus.Metric) {
	sums := map[string]*traffic.Work{} // over tenants
	for i := range queues {
		if q := &queues[i]; sums[q.Queue] == nil {
			sums[q.Queue] = &q.Work
		} else {
			sums[q.Queue].Add(&q.Work)
		}
	}
	var all []series
	for queue, work := range sums {
		s := series{queue: queue}
		for _, n := range work.Outcomes {
			s.value += float64(n)
		}
		all = append(all, s)
	}
	for _, s := range highest(all) {
		work := sums[s.queue]
		for i, n := range work.Outcomes {
			out = append(out, queueOutcomes.sample(float64(n), s.queue, traffic.OutcomeNames[i]))
		}
		out = append(out, queueWait.ofSpans(&work.Wait, s.queue), queueRun.ofSpans(&work.Run, s.queue))
	}
	return out
}

func (f *family) ofSpans(h *traffic.Histogram, labels ...string) prometheus.Metric {
	buckets, count := map[float64]uint64{}, uint64(0)
	for i, n := range h.Buckets {
		count += n
		if i < len(traffic.Bounds) {
			buckets[float64(traffic.Bounds[i])/float64(state.Second)] = count
		}
	}
	return prometheus.MustNewConstHistogram(f.desc, count, h.Seconds, buckets, labels...)
}
