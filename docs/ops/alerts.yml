# Alerts for queend. Change the job name if yours differs, and adjust the
# thresholds to your load. Every member of a cluster has the queues, so the alerts
# about them leave out the followers, which would repeat the leader's.
groups:
  - name: queend
    rules:
      - alert: QueendDown
        expr: up{job="queend"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not responding."
          action: Check the process log for the cause. The exit code shows whether a restart will help.
      - alert: QueendRestarts
        expr: resets(queen_uptime_seconds[15m]) > 2
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has started {{ $value }} times in 15 minutes."
          action: Check the exit codes. Code 5 means that writes to the disk fail.
      - alert: QueendDamage
        expr: queend_damage_found > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has read damaged bytes."
          action: /health lists the files and positions. Check the disk, then stop the broker and run queend verify.
      - alert: QueendStorageFailing
        expr: queend_storage_failing{operation!~"backup_.*|offload|object_cleanup|object_read"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.operation }} keeps failing on {{ $labels.instance }}."
          action: /health has the error under failing. Check the disk, its free space and the permissions of the data directory.
      - alert: QueendStorageErrors
        expr: increase(queend_storage_failures_total{operation!~"backup_.*|offload|object_cleanup|object_read"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.operation }} failed on {{ $labels.instance }} in the last 15 minutes."
          action: The work is retried, but the disk may be failing. The process log has the error.
      - alert: QueendWrongEncryptionKey
        expr: queend_encryption_key_mismatch == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot decrypt stored messages and holds them back."
          action: Stop the consumers, add the missing key to QUEEN_ENCRYPTION_KEY and restart the broker.
      - alert: QueendDiskFull
        expr: queen_raft_storage_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects pushes because its disk is full."
          action: Consume the backlog, shorten retention or enlarge the disk.
      - alert: QueendDiskFills
        expr: queend_disk_used_ratio > 0.75
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is {{ $value | humanizePercentage }} full."
          action: Free some space before usage reaches QUEEN_DISK_HIGH_PCT, where pushes are rejected.
      - alert: QueendMemoryFull
        expr: queend_memory_level >= 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses new partitions, groups and timers because its memory is full."
          action: Set retention and partitionIdleSeconds, delete what is not needed, or add memory.
      - alert: QueendMemoryFills
        expr: queend_memory_level >= 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The state of {{ $labels.instance }} takes about half of its memory budget, or more."
          action: Set retention and partitionIdleSeconds, delete what is not needed, or add memory.
      - alert: QueendRefuses
        expr: sum by (instance, operation, reason) (rate(queend_refused_total{reason=~"overloaded|storage_full|memory_full|timeout|internal|maintenance"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects {{ $labels.operation }}: {{ $labels.reason }}."
          action: The table of errors in the API reference explains each reason.
      - alert: QueendWriteBudgetFull
        expr: queen_raft_admit_waiting > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} pushes wait for the write budget of {{ $labels.instance }}."
          action: The disk, or the joining of runs, cannot keep up. Pushes that wait longer than QUEEN_ADMIT_HOLD_MS get 429.
      - alert: QueendSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(queen_raft_log_fsync_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One sync in a hundred takes {{ $value | humanizeDuration }} on {{ $labels.instance }}."
          action: Check the disk. Every write waits for a sync before it is acknowledged.
      - alert: QueendNoCheckpoint
        # The members of a cluster keep their log for one that is away.
        expr: queend_checkpoint_age_seconds > 1800 and queend_log_disk_bytes > 2e9 unless on (instance) queend_raft_member_reachable == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has made no checkpoint for {{ $value | humanizeDuration }}, and its log grows."
          action: Check the process log for the failure. The next start will be slow.
      - alert: QueendSpoolRecordsSetAside
        expr: queen_file_buffer_failed > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} records of the spool of {{ $labels.instance }} could not be pushed."
          action: queend spool lists, exports and clears them, and the process log says why.
      - alert: QueendMaintenanceLeftOn
        expr: queen_maintenance_mode_enabled == 1 unless on (instance) queend_raft_is_leader == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Push maintenance of {{ $labels.instance }} has been on for an hour."
          action: Switch it off when the work is done. Until then, pushes are spooled and not delivered.
      - alert: QueendBackupLags
        expr: queend_backup_lag_seconds > 300 unless queend_backup_forked == 1
        labels: {severity: critical}
        annotations:
          summary: "The backup of {{ $labels.instance }} is {{ $value | humanizeDuration }} behind."
          action: queend bucket status has the error, and queend bucket check tests the settings.
      - alert: QueendBackupFailing
        expr: queend_storage_failing{operation=~"backup_log|backup_base"} == 1 unless on (instance) queend_backup_forked == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.operation }} keeps failing on {{ $labels.instance }}."
          action: /health of that broker has the error under failing, and queend bucket check tests the settings.
      - alert: QueendBackupIncomplete
        expr: queend_storage_failing{operation="backup_check"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A restore of {{ $labels.instance }} would fail."
          action: queend bucket status names the missing objects, or the fork.
      - alert: QueendBackupGap
        expr: time() - (queend_backup_gap_timestamp_seconds > 0) < 86400 unless on (instance) queend_raft_is_leader == 0
        labels: {severity: warning}
        annotations:
          summary: "The backup of {{ $labels.instance }} has a gap that cannot be restored."
          action: Check with queend bucket status that a new base is complete. The process log has the cause.
      - alert: QueendBackupForked
        expr: queend_backup_forked == 1 unless on (instance) queend_raft_is_leader == 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} uploads nothing, because another broker has written to its timeline."
          action: Find the broker that was started from a copy of its data, then run queend bucket new-timeline.
      - alert: QueendObjectLost
        expr: queend_offload_lost_objects > 0
        labels: {severity: critical}
        annotations:
          summary: "Offloaded messages of {{ $labels.instance }} are missing from the bucket or damaged."
          action: /health names the objects under lost. Put them back, or seek the groups past their messages.
      - alert: QueendObjectReadsFailing
        expr: max_over_time(queend_storage_failing{operation="object_read"}[2m]) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read offloaded messages."
          action: /health of that broker has the error under failing, and queend bucket check tests the settings. Skip nothing.
      - alert: QueendOffloadFailing
        expr: queend_storage_failing{operation=~"offload|object_cleanup"} == 1 unless on (instance) queend_backup_forked == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.operation }} keeps failing on {{ $labels.instance }}."
          action: queend bucket status has the error. Until it works, watch the free space of the disk.
      - alert: QueendHoldLeftOn
        expr: queend_restore_held == 1 unless on (instance) queend_raft_is_leader == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has held retention and timers for an hour after a restore."
          action: Run queend maintenance -release when you have checked the restored data.
      - alert: QueendKeyValueStoreFills
        expr: queend_kv_bytes / queend_kv_max_bytes > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The key-value store of {{ $labels.instance }} is {{ $value | humanizePercentage }} full."
          action: Delete keys, give them an expiry, or raise QUEEN_KV_MAX_MB.
      - alert: QueendTimersLate
        expr: queend_timers_late_seconds > 60 unless on (instance) queend_raft_is_leader == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A timer on {{ $labels.instance }} is {{ $value | humanizeDuration }} overdue."
          action: Check for push maintenance, a full disk or queue, the hold after a restore, and the switch timersFire.
      - alert: QueendDeadLetters
        expr: delta(queen_dlq_depth_by_queue[15m]) > 0 unless on (instance) queend_raft_is_leader == 0
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.queue }} has {{ $value | humanize }} more dead letters than 15 minutes ago."
          action: queend dlq list shows them with their errors.
      - alert: QueendClockStepped
        expr: max_over_time(queend_clock_offset_seconds[15m]) - min_over_time(queend_clock_offset_seconds[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The system clock was set by {{ $value | humanizeDuration }}."
          action: Check that it is right now. Timers follow it, and may have fired early while it was ahead.
      - alert: QueendMessagesRemoved
        # A series begins with its first loss, which increase() cannot see. Expired dead letters
        # are left out, because QueendDeadLetters has reported them.
        expr: >-
          increase(queend_removed_unconsumed_messages_total{reason!="deadLetterRetentionSeconds"}[15m]) > 0
          or (queend_removed_unconsumed_messages_total{reason!="deadLetterRetentionSeconds"}
          unless queend_removed_unconsumed_messages_total offset 15m)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.reason }} has removed messages of queue {{ $labels.queue }} before {{ or $labels.group \"any group\" }} consumed them."
          action: Raise that option to stop the loss. queend why with the name of the queue shows why its workers are behind.
      - alert: QueendConsumersBehind
        # The retry of a job is delivered long after its push, but has not waited for a worker.
        expr: >-
          max_over_time(queen_queue_pop_lag_milliseconds{stat="max"}[5m]) > 60000
          unless on (instance, queue)
            max by (instance, queue) (queen_group_longest_wait_seconds and queen_group_open_jobs) <= 60
          unless on (instance) queend_raft_is_leader == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Messages of {{ $labels.queue }} are delivered more than a minute after their push."
          action: queend groups shows which groups are lagging.
      - alert: QueendNobodyConsumes
        expr: >-
          max_over_time(queen_queue_push_messages_per_minute[5m]) > 0
          and max_over_time(queen_queue_pop_messages_per_minute[5m]) == 0
          unless on (instance) queend_raft_is_leader == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.queue }} receives pushes but delivers nothing."
          action: Check that its consumers are running and that pop maintenance is off.
      - alert: QueendPartitionBlocked
        expr: queen_group_blocked_partitions > 0 and queen_group_oldest_age_seconds > 300 unless on (instance) queend_raft_is_leader == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Blocked partitions of queue {{ $labels.queue }} for group {{ $labels.group }}: {{ $value }}."
          action: queend why with the name of the queue shows the partition, the cause and the remedy.
      - alert: QueendBacklogStands
        expr: >-
          queen_group_lag_messages >= queen_group_lag_messages offset 15m
          and queen_group_longest_wait_seconds > 900
          unless queen_group_blocked_partitions > 0
          unless on (instance) queend_raft_is_leader == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backlog of group {{ $labels.group }} on queue {{ $labels.queue }} is {{ $value | humanize }} and is not shrinking."
          action: queend why with the name of the queue shows the cause and the remedy.
      - alert: QueendNeedsAttention
        # A long job, a queue without groups and a group that has started late may be intended. The other
        # statuses come with a backlog that waits, for which there are the alerts above.
        expr: >-
          (queen_group_needs_attention{status="full"} unless on (instance) queend_memory_level >= 2
          or queen_group_needs_attention{status="stalled"} and ignoring (status) queen_group_longest_wait_seconds > 60)
          unless on (instance) queend_raft_is_leader == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            Queue {{ $labels.queue }} has the status {{ $labels.status }}{{ with $labels.group }} for {{ . }}{{ end }}.
          action: queend why with the name of the queue shows the cause and the remedy.
      - alert: QueendOpenJobsRunOut
        expr: >-
          (queend_open_jobs_bytes > 0.9 * queend_open_jobs_max_bytes or queen_group_open_jobs > 900000)
          unless on (instance) queend_raft_is_leader == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The open jobs of {{ or $labels.queue $labels.instance }} are near their bound, at which new jobs wait."
          action: queend why with the name of the queue shows the errors of its jobs.
      - alert: QueendConnectionsRunOut
        expr: process_open_fds{job="queend"} / process_max_fds{job="queend"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
          action: Raise LimitNOFILE.
  - name: queend-cluster
    rules:
      - alert: QueendNoLeader
        expr: queend_raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader."
          action: Run queend cluster status against each member, and start those that are down.
      - alert: QueendMemberNotReady
        expr: queend_raft_ready == 0 and queend_raft_has_leader == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a leader but is not ready."
          action: /health of that member has the reason.
      - alert: QueendNoSpareMember
        expr: queend_raft_spare_members < 1 and on (instance) queend_raft_is_leader == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The cluster of {{ $labels.instance }} stops if one more voter fails."
          action: Restart no healthy member. queend cluster status names the one that is unreachable or has a problem.
      - alert: QueendMemberHasProblem
        expr: max by (job, address) (queend_raft_member_problem) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The member at {{ $labels.address }} runs, but cannot be counted on."
          action: queend cluster status says why.
      - alert: QueendSettingsDiffer
        expr: queend_raft_differing_settings > 0 and on (instance) queend_raft_is_leader == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Settings that differ in the cluster of {{ $labels.instance }}: {{ $value }}."
          action: queend cluster status names them.
      - alert: QueendMemberLags
        expr: >-
          queend_raft_member_lag_entries > 1000
          and queend_raft_member_reachable == 1
          and queend_raft_member_voter == 1
          and on (instance) queend_raft_is_leader == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The member at {{ $labels.address }} is {{ $value }} entries behind."
          action: Check its disk and its network.
      - alert: QueendClockSkew
        expr: >-
          abs(queend_raft_member_clock_offset_seconds) > on (instance) group_left queend_raft_max_clock_skew_seconds
          and queend_raft_member_reachable == 1
          and on (instance) queend_raft_is_leader == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of the member at {{ $labels.address }} differs from that of the leader by {{ $value | humanizeDuration }}."
          action: Check the time synchronization of both machines.
      - alert: QueendDigestsDiffer
        expr: queend_raft_member_diverged == 1
        labels: {severity: critical}
        annotations:
          summary: "The member at {{ $labels.address }} has another state than {{ $labels.instance }}."
          action: Take a backup, and replace the member that differs from all others.
      - alert: QueendMemberDamaged
        expr: max by (job, address) (queend_raft_member_damaged) == 1
        labels: {severity: critical}
        annotations:
          summary: "The member at {{ $labels.address }} has found damaged data."
          action: Check its disk, then stop it and run queend cluster replace.
