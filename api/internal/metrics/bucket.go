package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"queend/broker"
)

// The continuous backup (OS34).
var (
	backupLag     = gauge("queend_backup_lag_seconds", "The age of the oldest record that is not in the bucket, or 0.")
	backupReach   = gauge("queend_backup_reach_timestamp_seconds", "The time up to which the bucket can restore, or 0.")
	backupBase    = gauge("queend_backup_base_timestamp_seconds", "When the newest base in the bucket was made, or 0.")
	backupGap     = gauge("queend_backup_gap_timestamp_seconds", "When records were last dropped before their upload, or 0.")
	backupForked  = gauge("queend_backup_forked", "1 while uploads are stopped because another broker writes to the timeline.")
	bucketCalls   = counter("queend_bucket_requests_total", "Requests to the bucket since the start.", "kind", "result")
	restoreIsHeld = gauge("queend_restore_held", "1 while retention and timers wait for an operator after a restore.")
)

func bucketMetrics(s broker.BucketStatus, held bool) (out []prometheus.Metric) {
	if s.URL != "" || held { // a restored broker need not have a bucket
		out = append(out, restoreIsHeld.sample(oneIf(held)))
	}
	if s.URL != "" {
		out = append(out, backupGap.sample(seconds(s.GapAt)), backupForked.sample(oneIf(s.Forked)))
	}
	if s.Ships {
		out = append(out, backupLag.sample(seconds(s.Lag)), backupReach.sample(seconds(s.Reaches)), backupBase.sample(seconds(s.BaseAt)))
	}
	for _, r := range s.Requests {
		out = append(out, bucketCalls.sample(float64(r.OK), r.Kind, "ok"), bucketCalls.sample(float64(r.Failed), r.Kind, "failed"))
	}
	return out
}
