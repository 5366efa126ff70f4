# promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="queend", instance="a"}', values: "1 1 0 0 0 0"}
      - {series: 'queen_uptime_seconds{instance="a"}', values: "60 10 20 10 10 5 65 125"}
      - {series: 'queend_damage_found{instance="a"}', values: "0 0 0 1 1 1"}
      - {series: 'queen_raft_storage_full{instance="a"}', values: "0 1 1 0"}
    alert_rule_test:
      - {eval_time: 2m, alertname: QueendDown}
      - eval_time: 4m
        alertname: QueendDown
        exp_alerts:
          - exp_labels: {severity: critical, job: queend, instance: a}
            exp_annotations:
              summary: "a is not responding."
              action: Check the process log for the cause. The exit code shows whether a restart will help.
      - {eval_time: 3m, alertname: QueendRestarts}
      - eval_time: 5m
        alertname: QueendRestarts
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "a has started 3 times in 15 minutes."
              action: Check the exit codes. Code 5 means that writes to the disk fail.
      - {eval_time: 2m, alertname: QueendDamage}
      - eval_time: 3m
        alertname: QueendDamage
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "a has read damaged bytes."
              action: /health lists the files and positions. Check the disk, then stop the broker and run queend verify.
      - eval_time: 2m
        alertname: QueendDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "a rejects pushes because its disk is full."
              action: Consume the backlog, shorten retention or enlarge the disk.
      - {eval_time: 3m, alertname: QueendDiskFull}
  - interval: 1m
    input_series:
      - {series: 'queend_disk_used_ratio{instance="a"}', values: "0.8x20"}
      - {series: 'queend_refused_total{instance="a", operation="push", reason="overloaded"}', values: "0+6x20"}
      - {series: 'queend_refused_total{instance="a", operation="push", reason="bad_body"}', values: "0+6x20"}
      - {series: 'queen_raft_admit_waiting{instance="a"}', values: "3x20"}
      - {series: 'queen_raft_log_fsync_seconds_bucket{instance="a", le="0.065536"}', values: "0+0x20"}
      - {series: 'queen_raft_log_fsync_seconds_bucket{instance="a", le="0.131072"}', values: "0+0x20"}
      - {series: 'queen_raft_log_fsync_seconds_bucket{instance="a", le="0.262144"}', values: "0+100x20"}
      - {series: 'queen_raft_log_fsync_seconds_bucket{instance="a", le="+Inf"}', values: "0+100x20"}
      - {series: 'queend_checkpoint_age_seconds{instance="a"}', values: "1800+60x20"}
      - {series: 'queend_log_disk_bytes{instance="a"}', values: "3e9x20"}
      - {series: 'queend_checkpoint_age_seconds{instance="idle"}', values: "1800+60x20"}
      - {series: 'queend_log_disk_bytes{instance="idle"}', values: "1000x20"}
      - {series: 'queend_checkpoint_age_seconds{instance="member"}', values: "1800+60x20"}
      - {series: 'queend_log_disk_bytes{instance="member"}', values: "3e9x20"}
      - {series: 'queend_raft_member_reachable{instance="member", address="c:7400"}', values: "0x20"}
    alert_rule_test:
      - eval_time: 16m
        alertname: QueendDiskFills
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The disk of a is 80% full."
              action: Free some space before usage reaches QUEEN_DISK_HIGH_PCT, where pushes are rejected.
      - eval_time: 16m
        alertname: QueendRefuses
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, operation: push, reason: overloaded}
            exp_annotations:
              summary: "a rejects push: overloaded."
              action: The table of errors in the API reference explains each reason.
      - eval_time: 16m
        alertname: QueendWriteBudgetFull
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "3 pushes wait for the write budget of a."
              action: The disk, or the joining of runs, cannot keep up. Pushes that wait longer than QUEEN_ADMIT_HOLD_MS get 429.
      - eval_time: 16m
        alertname: QueendSlowDisk
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "One sync in a hundred takes 260.8ms on a."
              action: Check the disk. Every write waits for a sync before it is acknowledged.
      - eval_time: 16m
        alertname: QueendNoCheckpoint
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a has made no checkpoint for 46m 0s, and its log grows."
              action: Check the process log for the failure. The next start will be slow.
  - interval: 1m
    input_series:
      - {series: 'queen_file_buffer_failed{instance="a"}', values: "2x80"}
      - {series: 'queen_maintenance_mode_enabled{instance="a"}', values: "1x80"}
      - {series: 'queen_dlq_depth_by_queue{instance="a", queue="bills"}', values: "4x60 5x20"}
      - {series: 'queen_dlq_depth_by_queue{instance="a", queue="old"}', values: "9x80"}
      - {series: 'queen_queue_pop_lag_milliseconds{instance="a", queue="bills", stat="max"}', values: "61000x80"}
      - {series: 'queen_queue_pop_lag_milliseconds{instance="a", queue="bills", stat="avg"}', values: "61000x80"}
      - {series: 'queen_queue_push_messages_per_minute{instance="a", queue="bills"}', values: "7x80"}
      - {series: 'queen_queue_pop_messages_per_minute{instance="a", queue="bills"}', values: "0x80"}
      - {series: 'process_open_fds{job="queend", instance="a"}', values: "900x80"}
      - {series: 'process_max_fds{job="queend", instance="a"}', values: "1000x80"}
    alert_rule_test:
      - eval_time: 1m
        alertname: QueendSpoolRecordsSetAside
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "2 records of the spool of a could not be pushed."
              action: queend spool lists, exports and clears them, and the process log says why.
      - {eval_time: 59m, alertname: QueendMaintenanceLeftOn}
      - eval_time: 61m
        alertname: QueendMaintenanceLeftOn
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "Push maintenance of a has been on for an hour."
              action: Switch it off when the work is done. Until then, pushes are spooled and not delivered.
      - {eval_time: 30m, alertname: QueendDeadLetters}
      - eval_time: 16m
        alertname: QueendConsumersBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, queue: bills, stat: max}
            exp_annotations:
              summary: "Messages of bills are delivered more than a minute after their push."
              action: queend groups shows which groups are lagging.
      - eval_time: 16m
        alertname: QueendNobodyConsumes
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, queue: bills}
            exp_annotations:
              summary: "Queue bills receives pushes but delivers nothing."
              action: Check that its consumers are running and that pop maintenance is off.
      - eval_time: 16m
        alertname: QueendConnectionsRunOut
        exp_alerts:
          - exp_labels: {severity: warning, job: queend, instance: a}
            exp_annotations:
              summary: "a uses 90% of its file descriptors."
              action: Raise LimitNOFILE.
      - eval_time: 65m
        alertname: QueendDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, queue: bills}
            exp_annotations:
              summary: "Queue bills has 1 more dead letters than 15 minutes ago."
              action: queend dlq list shows them with their errors.
  - interval: 1m
    input_series:
      - {series: 'queend_storage_failing{instance="a", operation="flush"}', values: "0 1 1 0x20"}
      - {series: 'queend_storage_failures_total{instance="a", operation="flush"}', values: "0 3 6 6x20"}
    alert_rule_test:
      - eval_time: 2m
        alertname: QueendStorageFailing
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, operation: flush}
            exp_annotations:
              summary: "flush keeps failing on a."
              action: /health has the error under failing. Check the disk, its free space and the permissions of the data directory.
      - {eval_time: 3m, alertname: QueendStorageFailing}
      - eval_time: 5m
        alertname: QueendStorageErrors
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, operation: flush}
            exp_annotations:
              summary: "flush failed on a in the last 15 minutes."
              action: The work is retried, but the disk may be failing. The process log has the error.
      - {eval_time: 20m, alertname: QueendStorageErrors}
  - interval: 1m
    input_series:
      - {series: 'queend_encryption_key_mismatch{instance="a"}', values: "0 1"}
    alert_rule_test:
      - {eval_time: 0m, alertname: QueendWrongEncryptionKey}
      - eval_time: 1m
        alertname: QueendWrongEncryptionKey
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "a cannot decrypt stored messages and holds them back."
              action: Stop the consumers, add the missing key to QUEEN_ENCRYPTION_KEY and restart the broker.
  # The follower b shows the same lateness as its leader.
  - interval: 1m
    input_series:
      - {series: 'queend_kv_bytes{instance="a"}', values: "70 90x7"}
      - {series: 'queend_kv_max_bytes{instance="a"}', values: "100x8"}
      - {series: 'queend_timers_late_seconds{instance="a"}', values: "0 120x7"}
      - {series: 'queend_timers_late_seconds{instance="b"}', values: "0 120x7"}
      - {series: 'queend_raft_is_leader{instance="b"}', values: "0x8"}
    alert_rule_test:
      - {eval_time: 5m, alertname: QueendKeyValueStoreFills}
      - eval_time: 7m
        alertname: QueendKeyValueStoreFills
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The key-value store of a is 90% full."
              action: Delete keys, give them an expiry, or raise QUEEN_KV_MAX_MB.
      - {eval_time: 5m, alertname: QueendTimersLate}
      - eval_time: 7m
        alertname: QueendTimersLate
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "A timer on a is 2m 0s overdue."
              action: Check for push maintenance, a full disk or queue, the hold after a restore, and the switch timersFire.
  # The reads of a fail every second minute, and it has lost an object. Those of b have failed once. c has found a fork.
  - interval: 1m
    input_series:
      - {series: 'queend_offload_lost_objects{instance="a"}', values: "0 1x20"}
      - {series: 'queend_storage_failing{instance="a", operation="object_read"}', values: "1 0 1 0 1 0 1 1x20"}
      - {series: 'queend_storage_failures_total{instance="a", operation="object_read"}', values: "0+1x20"}
      - {series: 'queend_storage_failing{instance="a", operation="offload"}', values: "1x20"}
      - {series: 'queend_storage_failing{instance="b", operation="object_read"}', values: "1 0x20"}
      - {series: 'queend_storage_failing{instance="c", operation="object_cleanup"}', values: "1x20"}
      - {series: 'queend_backup_forked{instance="c"}', values: "1x20"}
    alert_rule_test:
      - {eval_time: 0m, alertname: QueendObjectLost}
      - eval_time: 1m
        alertname: QueendObjectLost
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "Offloaded messages of a are missing from the bucket or damaged."
              action: /health names the objects under lost. Put them back, or seek the groups past their messages.
      - {eval_time: 4m, alertname: QueendObjectReadsFailing}
      - eval_time: 5m
        alertname: QueendObjectReadsFailing
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, operation: object_read}
            exp_annotations:
              summary: "a cannot read offloaded messages."
              action: /health of that broker has the error under failing, and queend bucket check tests the settings. Skip nothing.
      - {eval_time: 14m, alertname: QueendOffloadFailing}
      - eval_time: 16m
        alertname: QueendOffloadFailing
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, operation: offload}
            exp_annotations:
              summary: "offload keeps failing on a."
              action: queend bucket status has the error. Until it works, watch the free space of the disk.
      - {eval_time: 16m, alertname: QueendStorageFailing}
      - {eval_time: 16m, alertname: QueendStorageErrors}
  # The bucket of a fails, and nobody has released its hold. b has found a fork. c is a follower.
  - interval: 1m
    input_series:
      - {series: 'queend_backup_lag_seconds{instance="a"}', values: "0+60x70"}
      - {series: 'queend_storage_failing{instance="a", operation="backup_base"}', values: "1x70"}
      - {series: 'queend_storage_failures_total{instance="a", operation="backup_base"}', values: "0+1x70"}
      - {series: 'queend_storage_failing{instance="a", operation="backup_check"}', values: "1x70"}
      - {series: 'queend_backup_gap_timestamp_seconds{instance="a"}', values: "0x9 600x60"}
      - {series: 'queend_backup_forked{instance="a"}', values: "0x70"}
      - {series: 'queend_restore_held{instance="a"}', values: "1x70"}
      - {series: 'queend_backup_lag_seconds{instance="b"}', values: "0+60x70"}
      - {series: 'queend_storage_failing{instance="b", operation="backup_log"}', values: "1x70"}
      - {series: 'queend_backup_forked{instance="b"}', values: "1x70"}
      - {series: 'queend_raft_is_leader{instance="c"}', values: "0x70"}
      - {series: 'queend_backup_forked{instance="c"}', values: "1x70"}
      - {series: 'queend_backup_gap_timestamp_seconds{instance="c"}', values: "0x9 600x60"}
      - {series: 'queend_restore_held{instance="c"}', values: "1x70"}
    alert_rule_test:
      - {eval_time: 5m, alertname: QueendBackupLags}
      - eval_time: 6m
        alertname: QueendBackupLags
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "The backup of a is 6m 0s behind."
              action: queend bucket status has the error, and queend bucket check tests the settings.
      - {eval_time: 4m, alertname: QueendBackupIncomplete}
      - eval_time: 6m
        alertname: QueendBackupIncomplete
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, operation: backup_check}
            exp_annotations:
              summary: "A restore of a would fail."
              action: queend bucket status names the missing objects, or the fork.
      - {eval_time: 14m, alertname: QueendBackupFailing}
      - eval_time: 16m
        alertname: QueendBackupFailing
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, operation: backup_base}
            exp_annotations:
              summary: "backup_base keeps failing on a."
              action: /health of that broker has the error under failing, and queend bucket check tests the settings.
      - {eval_time: 16m, alertname: QueendStorageFailing}
      - {eval_time: 16m, alertname: QueendStorageErrors}
      - {eval_time: 9m, alertname: QueendBackupGap}
      - eval_time: 11m
        alertname: QueendBackupGap
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The backup of a has a gap that cannot be restored."
              action: Check with queend bucket status that a new base is complete. The process log has the cause.
      - eval_time: 1m
        alertname: QueendBackupForked
        exp_alerts:
          - exp_labels: {severity: critical, instance: b}
            exp_annotations:
              summary: "b uploads nothing, because another broker has written to its timeline."
              action: Find the broker that was started from a copy of its data, then run queend bucket new-timeline.
      - {eval_time: 59m, alertname: QueendHoldLeftOn}
      - eval_time: 61m
        alertname: QueendHoldLeftOn
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a has held retention and timers for an hour after a restore."
              action: Run queend maintenance -release when you have checked the restored data.
  # In orders, one partition is blocked while the others flow. In flaky, messages fail all the
  # time, but each succeeds soon after.
  - interval: 1m
    input_series:
      - {series: 'queen_group_lag_messages{instance="a", queue="orders", group="g"}', values: "10+1x30"}
      - {series: 'queen_group_oldest_age_seconds{instance="a", queue="orders", group="g"}', values: "0+60x30"}
      - {series: 'queen_group_longest_wait_seconds{instance="a", queue="orders", group="g"}', values: "0+60x30"}
      - {series: 'queen_group_blocked_partitions{instance="a", queue="orders", group="g"}', values: "1x30"}
      - {series: 'queen_group_lag_messages{instance="a", queue="flaky", group="g"}', values: "10x30"}
      - {series: 'queen_group_oldest_age_seconds{instance="a", queue="flaky", group="g"}', values: "4x30"}
      - {series: 'queen_group_longest_wait_seconds{instance="a", queue="flaky", group="g"}', values: "4x30"}
      - {series: 'queen_group_blocked_partitions{instance="a", queue="flaky", group="g"}', values: "2x30"}
      - {series: 'queen_queue_push_messages_per_minute{instance="a", queue="orders"}', values: "500x30"}
      - {series: 'queen_queue_pop_messages_per_minute{instance="a", queue="orders"}', values: "499x30"}
    alert_rule_test:
      - {eval_time: 10m, alertname: QueendPartitionBlocked}
      - eval_time: 11m
        alertname: QueendPartitionBlocked
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, queue: orders, group: g}
            exp_annotations:
              summary: "Blocked partitions of queue orders for group g: 1."
              action: queend why with the name of the queue shows the partition, the cause and the remedy.
      - {eval_time: 30m, alertname: QueendBacklogStands}
  # Nothing is pushed to these queues, so they have no series of traffic.
  - interval: 1m
    input_series:
      - {series: 'queen_group_lag_messages{instance="a", queue="abandoned", group="g"}', values: "40x30"}
      - {series: 'queen_group_oldest_age_seconds{instance="a", queue="abandoned", group="g"}', values: "0+60x30"}
      - {series: 'queen_group_longest_wait_seconds{instance="a", queue="abandoned", group="g"}', values: "0+60x30"}
      - {series: 'queen_group_blocked_partitions{instance="a", queue="abandoned", group="g"}', values: "0x30"}
      - {series: 'queen_group_lag_messages{instance="a", queue="draining", group="g"}', values: "900-20x30"}
      - {series: 'queen_group_oldest_age_seconds{instance="a", queue="draining", group="g"}', values: "0+59x30"}
      - {series: 'queen_group_longest_wait_seconds{instance="a", queue="draining", group="g"}', values: "0+59x30"}
      - {series: 'queen_group_blocked_partitions{instance="a", queue="draining", group="g"}', values: "0x30"}
      - {series: 'queen_group_lag_messages{instance="a", queue="empty", group="g"}', values: "0x30"}
      - {series: 'queen_group_oldest_age_seconds{instance="a", queue="empty", group="g"}', values: "0x30"}
      - {series: 'queen_group_longest_wait_seconds{instance="a", queue="empty", group="g"}', values: "0x30"}
      - {series: 'queen_group_blocked_partitions{instance="a", queue="empty", group="g"}', values: "0x30"}
    alert_rule_test:
      - {eval_time: 20m, alertname: QueendBacklogStands}
      - eval_time: 25m
        alertname: QueendBacklogStands
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, queue: abandoned, group: g}
            exp_annotations:
              summary: "The backlog of group g on queue abandoned is 40 and is not shrinking."
              action: queend why with the name of the queue shows the cause and the remedy.
  - interval: 1m
    input_series:
      - {series: 'queen_group_needs_attention{instance="a", queue="q", group="g", status="stalled"}', values: "1x20"}
      - {series: 'queen_group_needs_attention{instance="a", queue="q", group="h", status="behind"}', values: "1x20"}
      - {series: 'queen_group_longest_wait_seconds{instance="a", queue="q", group="g"}', values: "120x20"}
      - series: 'queen_group_needs_attention{instance="a", queue="limited", group="", status="full"}'
        values: "1x20"
      # A long job, a queue that is read by fetch, and a new subscriber of a quiet queue.
      - series: 'queen_group_needs_attention{instance="a", queue="videos", group="g", status="stalled"}'
        values: "1x20"
      - {series: 'queen_group_longest_wait_seconds{instance="a", queue="videos", group="g"}', values: "0x20"}
      - series: 'queen_group_needs_attention{instance="a", queue="log", group="", status="no_group"}'
        values: "1x20"
      - series: 'queen_group_needs_attention{instance="a", queue="news", group="g", status="started_late"}'
        values: "1x20"
      # A full memory has its own alert.
      - series: 'queen_group_needs_attention{instance="b", queue="q", group="g", status="full"}'
        values: "1x20"
      - {series: 'queend_memory_level{instance="b"}', values: "2x20"}
    alert_rule_test:
      - {eval_time: 14m, alertname: QueendNeedsAttention}
      - eval_time: 15m
        alertname: QueendNeedsAttention
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, queue: q, group: g, status: stalled}
            exp_annotations:
              summary: "Queue q has the status stalled for g."
              action: queend why with the name of the queue shows the cause and the remedy.
          - exp_labels: {severity: warning, instance: a, queue: limited, status: full}
            exp_annotations:
              summary: "Queue limited has the status full."
              action: queend why with the name of the queue shows the cause and the remedy.
  # Jobs are in back-off, and none waits for a worker.
  - interval: 1m
    input_series:
      - {series: 'queen_group_lag_messages{instance="a", queue="jobs", group="g"}', values: "1x30"}
      - {series: 'queen_group_oldest_age_seconds{instance="a", queue="jobs", group="g"}', values: "0+60x30"}
      - {series: 'queen_group_longest_wait_seconds{instance="a", queue="jobs", group="g"}', values: "0x30"}
      - {series: 'queen_group_open_jobs{instance="a", queue="jobs", group="g"}', values: "1x30 950000x9"}
      - {series: 'queen_queue_pop_lag_milliseconds{instance="a", queue="jobs", stat="max"}', values: "300000x30"}
    alert_rule_test:
      - {eval_time: 30m, alertname: QueendBacklogStands}
      - {eval_time: 30m, alertname: QueendConsumersBehind}
      - {eval_time: 30m, alertname: QueendOpenJobsRunOut}
      - eval_time: 40m
        alertname: QueendOpenJobsRunOut
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, queue: jobs, group: g}
            exp_annotations:
              summary: "The open jobs of jobs are near their bound, at which new jobs wait."
              action: queend why with the name of the queue shows the errors of its jobs.
  # a leads. b is slow and has a wrong clock, c is down, and d is a learner.
  - interval: 1m
    input_series:
      - {series: 'queend_raft_is_leader{instance="a"}', values: "1x10"}
      - {series: 'queend_raft_is_leader{instance="b"}', values: "0x10"}
      - {series: 'queend_raft_has_leader{instance="a"}', values: "1x10"}
      - {series: 'queend_raft_has_leader{instance="b"}', values: "1x10"}
      - {series: 'queend_raft_ready{instance="a"}', values: "1x10"}
      - {series: 'queend_raft_ready{instance="b"}', values: "0x10"}
      - {series: 'queend_raft_spare_members{instance="a"}', values: "1 0x9"}
      - {series: 'queend_raft_spare_members{instance="b"}', values: "1 0x9"}
      - {series: 'queend_raft_max_clock_skew_seconds{instance="a"}', values: "0.5x10"}
      - {series: 'queend_raft_max_clock_skew_seconds{instance="b"}', values: "0.5x10"}
      - {series: 'queend_raft_member_reachable{instance="a", address="b:7400"}', values: "1x10"}
      - {series: 'queend_raft_member_voter{instance="a", address="b:7400"}', values: "1x10"}
      - {series: 'queend_raft_member_lag_entries{instance="a", address="b:7400"}', values: "5000x10"}
      - {series: 'queend_raft_member_clock_offset_seconds{instance="a", address="b:7400"}', values: "-2x10"}
      - {series: 'queend_raft_member_reachable{instance="a", address="c:7400"}', values: "0x10"}
      - {series: 'queend_raft_member_voter{instance="a", address="c:7400"}', values: "1x10"}
      - {series: 'queend_raft_member_lag_entries{instance="a", address="c:7400"}', values: "9000x10"}
      - {series: 'queend_raft_member_clock_offset_seconds{instance="a", address="c:7400"}', values: "3x10"}
      - {series: 'queend_raft_member_reachable{instance="a", address="d:7400"}', values: "1x10"}
      - {series: 'queend_raft_member_voter{instance="a", address="d:7400"}', values: "0x10"}
      - {series: 'queend_raft_member_lag_entries{instance="a", address="d:7400"}', values: "9000x10"}
      - {series: 'queend_raft_member_clock_offset_seconds{instance="a", address="d:7400"}', values: "0.4x10"}
      - {series: 'queend_raft_member_reachable{instance="b", address="b:7400"}', values: "1x10"}
      - {series: 'queend_raft_member_voter{instance="b", address="b:7400"}', values: "1x10"}
      - {series: 'queend_raft_member_lag_entries{instance="b", address="b:7400"}', values: "5000x10"}
      - {series: 'queend_raft_member_clock_offset_seconds{instance="b", address="b:7400"}', values: "0x10"}
      - {series: 'queend_raft_member_reachable{instance="b", address="a:7400"}', values: "1x10"}
      - {series: 'queend_raft_member_voter{instance="b", address="a:7400"}', values: "1x10"}
      - {series: 'queend_raft_member_lag_entries{instance="b", address="a:7400"}', values: "0x10"}
      - {series: 'queend_raft_member_clock_offset_seconds{instance="b", address="a:7400"}', values: "2x10"}
    alert_rule_test:
      - {eval_time: 8m, alertname: QueendNoLeader}
      - {eval_time: 4m, alertname: QueendMemberNotReady}
      - eval_time: 5m
        alertname: QueendMemberNotReady
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "b has a leader but is not ready."
              action: /health of that member has the reason.
      - {eval_time: 5m, alertname: QueendNoSpareMember}
      - eval_time: 6m
        alertname: QueendNoSpareMember
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The cluster of a stops if one more voter fails."
              action: Restart no healthy member. queend cluster status names the one that is unreachable or has a problem.
      - {eval_time: 4m, alertname: QueendMemberLags}
      - eval_time: 5m
        alertname: QueendMemberLags
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, address: "b:7400"}
            exp_annotations:
              summary: "The member at b:7400 is 5000 entries behind."
              action: Check its disk and its network.
      - {eval_time: 4m, alertname: QueendClockSkew}
      - eval_time: 5m
        alertname: QueendClockSkew
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, address: "b:7400"}
            exp_annotations:
              summary: "The clock of the member at b:7400 differs from that of the leader by 2s."
              action: Check the time synchronization of both machines.
  - interval: 1m
    input_series:
      - {series: 'queend_raft_has_leader{instance="a"}', values: "1 0 1 0 0 0 0 0 0 0"}
      - {series: 'queend_raft_ready{instance="a"}', values: "1 0 1 0 0 0 0 0 0 0"}
      - {series: 'queend_raft_member_diverged{instance="a", address="b:7400"}', values: "0 1"}
      - {series: 'queend_raft_member_diverged{instance="a", address="c:7400"}', values: "0 0"}
      - {series: 'queend_raft_member_damaged{instance="a", address="b:7400"}', values: "0 1"}
      - {series: 'queend_raft_member_damaged{instance="b", address="b:7400"}', values: "0 1"}
    alert_rule_test:
      - {eval_time: 1m, alertname: QueendNoLeader}
      - eval_time: 4m
        alertname: QueendNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "a knows no leader."
              action: Run queend cluster status against each member, and start those that are down.
      - {eval_time: 9m, alertname: QueendMemberNotReady}
      - {eval_time: 0m, alertname: QueendDigestsDiffer}
      - eval_time: 1m
        alertname: QueendDigestsDiffer
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, address: "b:7400"}
            exp_annotations:
              summary: "The member at b:7400 has another state than a."
              action: Take a backup, and replace the member that differs from all others.
      - {eval_time: 0m, alertname: QueendMemberDamaged}
      - eval_time: 1m
        alertname: QueendMemberDamaged
        exp_alerts:
          - exp_labels: {severity: critical, address: "b:7400"}
            exp_annotations:
              summary: "The member at b:7400 has found damaged data."
              action: Check its disk, then stop it and run queend cluster replace.
  # A follower raises no alert about the queues, and the leader does.
  - interval: 1m
    input_series:
      - {series: 'queend_raft_is_leader{instance="a"}', values: "1x70"}
      - {series: 'queend_raft_is_leader{instance="b"}', values: "0x70"}
      - {series: 'queen_maintenance_mode_enabled{instance="a"}', values: "1x70"}
      - {series: 'queen_maintenance_mode_enabled{instance="b"}', values: "1x70"}
      - {series: 'queen_dlq_depth_by_queue{instance="b", queue="q"}', values: "0+1x70"}
      - {series: 'queen_queue_pop_lag_milliseconds{instance="b", queue="q", stat="max"}', values: "90000x70"}
      - {series: 'queen_queue_push_messages_per_minute{instance="b", queue="q"}', values: "5x70"}
      - {series: 'queen_queue_pop_messages_per_minute{instance="b", queue="q"}', values: "0x70"}
      - {series: 'queen_group_blocked_partitions{instance="b", queue="q", group="g"}', values: "1x70"}
      - {series: 'queen_group_oldest_age_seconds{instance="b", queue="q", group="g"}', values: "1000x70"}
      - {series: 'queen_group_longest_wait_seconds{instance="b", queue="q", group="g"}', values: "1000x70"}
      - {series: 'queen_group_lag_messages{instance="b", queue="q", group="h"}', values: "9x70"}
      - {series: 'queen_group_oldest_age_seconds{instance="b", queue="q", group="h"}', values: "1000x70"}
      - {series: 'queen_group_longest_wait_seconds{instance="b", queue="q", group="h"}', values: "1000x70"}
    alert_rule_test:
      - {eval_time: 65m, alertname: QueendDeadLetters}
      - {eval_time: 65m, alertname: QueendConsumersBehind}
      - {eval_time: 65m, alertname: QueendNobodyConsumes}
      - {eval_time: 65m, alertname: QueendPartitionBlocked}
      - {eval_time: 65m, alertname: QueendBacklogStands}
      - eval_time: 65m
        alertname: QueendMaintenanceLeftOn
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "Push maintenance of a has been on for an hour."
              action: Switch it off when the work is done. Until then, pushes are spooled and not delivered.
  - interval: 1m
    input_series:
      - {series: 'queend_removed_unconsumed_messages_total{instance="a", queue="q", group="g", reason="dropOldest"}', values: "_x20 37x30 38x40"}
      - {series: 'queend_removed_unconsumed_messages_total{instance="a", queue="q", reason="retentionSeconds"}', values: "_x80 1x10"}
      - {series: 'queend_removed_unconsumed_messages_total{instance="a", queue="q", reason="deadLetterRetentionSeconds"}', values: "1+1x90"}
    alert_rule_test:
      - eval_time: 21m
        alertname: QueendMessagesRemoved
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, queue: q, group: g, reason: dropOldest}
            exp_annotations:
              summary: "dropOldest has removed messages of queue q before g consumed them."
              action: Raise that option to stop the loss. queend why with the name of the queue shows why its workers are behind.
      - {eval_time: 45m, alertname: QueendMessagesRemoved}
      - eval_time: 55m
        alertname: QueendMessagesRemoved
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, queue: q, group: g, reason: dropOldest}
            exp_annotations:
              summary: "dropOldest has removed messages of queue q before g consumed them."
              action: Raise that option to stop the loss. queend why with the name of the queue shows why its workers are behind.
      - eval_time: 85m
        alertname: QueendMessagesRemoved
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, queue: q, reason: retentionSeconds}
            exp_annotations:
              summary: "retentionSeconds has removed messages of queue q before any group consumed them."
              action: Raise that option to stop the loss. queend why with the name of the queue shows why its workers are behind.
  - interval: 1m
    input_series:
      - {series: 'queend_clock_offset_seconds{instance="a"}', values: "60x20 -3540x30"}
    alert_rule_test:
      - {eval_time: 20m, alertname: QueendClockStepped}
      - eval_time: 21m
        alertname: QueendClockStepped
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The system clock was set by 1h 0m 0s."
              action: Check that it is right now. Timers follow it, and may have fired early while it was ahead.
      - {eval_time: 40m, alertname: QueendClockStepped}
  - interval: 1m
    input_series:
      - {series: 'queend_raft_member_problem{job="queend", instance="a", address="a:7400"}', values: "0 1 0x70"}
      - {series: 'queend_raft_member_problem{job="queend", instance="a", address="b:7400"}', values: "1x70"}
      - {series: 'queend_raft_member_problem{job="queend", instance="b", address="b:7400"}', values: "1x70"}
      - {series: 'queend_raft_is_leader{instance="a"}', values: "1x70"}
      - {series: 'queend_raft_is_leader{instance="b"}', values: "0x70"}
      - {series: 'queend_raft_differing_settings{instance="a"}', values: "2x70"}
      - {series: 'queend_raft_differing_settings{instance="b"}', values: "2x70"}
    alert_rule_test:
      - {eval_time: 1m, alertname: QueendMemberHasProblem}
      - eval_time: 3m
        alertname: QueendMemberHasProblem
        exp_alerts:
          - exp_labels: {severity: warning, job: queend, address: "b:7400"}
            exp_annotations:
              summary: "The member at b:7400 runs, but cannot be counted on."
              action: queend cluster status says why.
      - {eval_time: 59m, alertname: QueendSettingsDiffer}
      - eval_time: 60m
        alertname: QueendSettingsDiffer
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "Settings that differ in the cluster of a: 2."
              action: queend cluster status names them.
  - interval: 1m
    input_series:
      - {series: 'queend_memory_level{instance="a"}', values: "1x15 2 2"}
    alert_rule_test:
      - {eval_time: 16m, alertname: QueendMemoryFull}
      - eval_time: 17m
        alertname: QueendMemoryFull
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "a refuses new partitions, groups and timers because its memory is full."
              action: Set retention and partitionIdleSeconds, delete what is not needed, or add memory.
      - {eval_time: 14m, alertname: QueendMemoryFills}
      - eval_time: 15m
        alertname: QueendMemoryFills
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The state of a takes about half of its memory budget, or more."
              action: Set retention and partitionIdleSeconds, delete what is not needed, or add memory.
  # The query for autoscaling in guide/deploying-workers.md, on a cluster and on a single node.
  - interval: 1m
    input_series:
      - {series: 'queen_group_workable_partitions{instance="a", queue="emails", group="mailer"}', values: "7 7"}
      - {series: 'queen_group_workable_partitions{instance="b", queue="emails", group="mailer"}', values: "40 stale"}
      - {series: 'queend_raft_is_leader{instance="a"}', values: "1 stale"}
      - {series: 'queend_raft_is_leader{instance="b"}', values: "0 stale"}
    promql_expr_test:
      - expr: &workable max(queen_group_workable_partitions{queue="emails",group="mailer"} unless on (instance) queend_raft_is_leader == 0)
        eval_time: 0m
        exp_samples: [{labels: "{}", value: 7}]
      - {expr: *workable, eval_time: 1m, exp_samples: [{labels: "{}", value: 7}]}
