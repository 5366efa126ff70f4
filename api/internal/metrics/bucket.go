package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"queend/internal/backup"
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

func bucketMetrics(s backup.Status, held bool) (out []prometheus.Metric) {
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

// Offloading (OS34).
var (
	offloadCold     = gauge("queend_offload_cold_bytes", "The stored size of the retained messages that are offloaded.")
	offloadRuns     = gauge("queend_offload_runs", "Runs of offloaded messages, each of which takes memory.")
	offloadObjects  = gauge("queend_offload_objects", "Objects, including those that wait to be deleted.")
	offloadBytes    = gauge("queend_offload_object_bytes", "The size of those objects.")
	offloadLost     = gauge("queend_offload_lost_objects", "Objects in use that a read has found missing or damaged.")
	offloadHits     = counter("queend_offload_cache_hits_total", "Chunks of objects that were read from the cache.")
	offloadMisses   = counter("queend_offload_cache_misses_total", "Chunks of objects that a read had to ask the bucket for.")
	offloadEligible = gauge("queend_offload_eligible_bytes", "Bytes that the last passes have found due and not offloaded.")
	offloadKept     = gauge("queend_offload_kept_bytes", "Bytes of objects that are kept only for another broker.")
)

func offloadMetrics(bucket backup.Status, s backup.OffloadStatus) (out []prometheus.Metric) {
	if bucket.URL != "" || s.Objects > 0 { // objects from a backup file need no bucket
		out = append(out,
			offloadCold.sample(float64(s.ColdBytes)), offloadRuns.sample(float64(s.Runs)), offloadObjects.sample(float64(s.Objects)),
			offloadBytes.sample(float64(s.ObjectBytes)), offloadLost.sample(float64(s.LostObjects)),
			offloadHits.sample(float64(s.CacheHits)), offloadMisses.sample(float64(s.CacheMisses)))
	}
	if bucket.Ships {
		out = append(out, offloadEligible.sample(float64(s.EligibleBytes)), offloadKept.sample(float64(s.Kept.Bytes)))
	}
	return out
}
