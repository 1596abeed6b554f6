# Prometheus alert rules for Warren; see docs/operate/monitoring.md. The target label warren_cluster tells
# clusters apart. Adjust the thresholds to your workload. The "Fires when" comments are the source of
# docs/reference/alerts.md.
groups:
  - name: warren-availability
    rules:
      # The last term keeps a cluster known for an hour after service discovery has lost all its
      # nodes.
      - alert: WarrenNoLeader
        # Fires when no node that Prometheus scrapes is the leader.
        expr: |-
          group by (warren_cluster) (
            warren_build_info or up{warren_cluster!=""} or last_over_time(warren_build_info{warren_cluster!=""}[1h])
          )
          unless on (warren_cluster) warren_raft_state{state="leader"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Warren cluster {{ $labels.warren_cluster }} has no leader
          description: No node that Prometheus reaches is the leader. Clients cannot publish or consume without one.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#no-leader

      # The second term finds nodes whose target lacks the warren_cluster label.
      - alert: WarrenNodeDown
        # Fires when Prometheus cannot scrape a node.
        expr: |-
          up{warren_cluster!=""} == 0
          or up == 0 and on (job, instance) last_over_time(warren_build_info[1d])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Warren node {{ $labels.instance }} is down
          description: Prometheus has been unable to scrape {{ $labels.instance }} for 5 minutes.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-node-is-down

      # A pod that cannot be scheduled has no target, and therefore no series named up.
      - alert: WarrenNodeMissing
        # Fires when the cluster has more voters than Prometheus has targets for it.
        expr: |-
          max by (warren_cluster) (warren_raft_voters and on (job, instance) warren_raft_state{state="leader"} == 1)
          - count by (warren_cluster) (up{warren_cluster!=""}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Warren cluster {{ $labels.warren_cluster }} has a voter that is not monitored
          description: The cluster has {{ $value }} more voters than Prometheus has targets for it.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-node-is-down

      - alert: WarrenNodeNotReady
        # Fires when a node fails its readiness check.
        expr: warren_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Warren node {{ $labels.instance }} is not ready
          description: '{{ $labels.instance }} is running, but has failed its readiness check for 5 minutes.'
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-node-is-not-ready

      - alert: WarrenNodeRestarting
        # Fires when a node has restarted more than 3 times in 30 minutes.
        expr: changes(process_start_time_seconds[30m]) > 3 and on (job, instance) last_over_time(warren_build_info[30m])
        labels: {severity: warning}
        annotations:
          summary: Warren node {{ $labels.instance }} keeps restarting
          description: '{{ $labels.instance }} has started {{ $value }} times in 30 minutes.'
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-node-keeps-restarting

      # A cluster of one or two voters never has redundancy, so a voter must also be unreachable.
      - alert: WarrenRedundancyLost
        # Fires when a voter is unreachable, and one more failure would stop the cluster.
        expr: |-
          max by (warren_cluster) (
            warren_raft_voters_reachable < warren_raft_voters
            and warren_raft_voters_reachable <= floor(warren_raft_voters / 2) + 1
            and on (job, instance) warren_raft_state{state="leader"} == 1
          )
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Warren cluster {{ $labels.warren_cluster }} cannot survive another failure
          description: The leader reaches only {{ $value }} voters, including itself. Losing one more stops the cluster.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#redundancy-is-lost

      - alert: WarrenNodeQuarantined
        # Fires when a node cannot lead until it has repaired its data.
        expr: warren_raft_quarantined == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Warren node {{ $labels.instance }} is quarantined
          description: '{{ $labels.instance }} cannot lead until it has repaired its data from a peer. Do not stop another node.'
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-node-is-quarantined

      # Each node that has started recently excuses two elections, so a rolling restart is quiet.
      - alert: WarrenFrequentElections
        # Fires when the elections of the last 15 minutes exceed 3, plus 2 for each restarted node.
        expr: |-
          max by (warren_cluster) (increase(warren_raft_elections_total[15m]))
          > 3 + 2 * sum by (warren_cluster) (
            time() - process_start_time_seconds < bool 20 * 60 and on (job, instance) warren_build_info
          )
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Warren cluster {{ $labels.warren_cluster }} keeps changing its leader
          description: There were {{ $value | printf "%.0f" }} elections in 15 minutes, more than restarts explain.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#frequent-elections

  - name: warren-resources
    rules:
      # Shorter alarms are backpressure.
      - alert: WarrenPublishersBlocked
        # Fires when a memory or disk alarm blocks publishing.
        expr: max by (warren_cluster) (warren_publishers_blocked) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Warren cluster {{ $labels.warren_cluster }} blocks publishers
          description: A memory or disk alarm has blocked all publishing for 2 minutes.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#alarms

      - alert: WarrenDiskFull
        # Fires when a node stores no new messages because its disk is full.
        expr: warren_replication_paused == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The disk of Warren node {{ $labels.instance }} is full
          description: Redundancy is reduced, because {{ $labels.instance }} stores no new messages.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#disk-alarm

      - alert: WarrenMemoryHigh
        # Fires when a node uses over 90% of the memory at which it raises its alarm.
        expr: warren_memory_used_bytes / (warren_memory_alarm_bytes > 0) > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Warren node {{ $labels.instance }} is close to its memory alarm
          description: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of the memory at which it blocks all publishers.'
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#memory-alarm

      # The last term excludes RabbitMQ nodes, which have the same metrics.
      - alert: WarrenDiskLow
        # Fires when a node's free disk space is less than twice `--min-disk-free`.
        expr: |-
          rabbitmq_disk_space_available_bytes < 2 * rabbitmq_disk_space_available_limit_bytes
          and on (job, instance) warren_build_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Warren node {{ $labels.instance }} is low on disk space
          description: '{{ $labels.instance }} has {{ $value | humanize1024 }}B free, less than twice the amount at which its disk counts as full.'
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#disk-space-is-low

      # The offset requires an hour of history.
      - alert: WarrenDiskFilling
        # Fires when the last hour's trend would fill a node's disk within 4 hours.
        expr: |-
          predict_linear(rabbitmq_disk_space_available_bytes[1h], 4 * 3600) < rabbitmq_disk_space_available_limit_bytes
          and rabbitmq_disk_space_available_bytes offset 1h
          and on (job, instance) warren_build_info
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The disk of Warren node {{ $labels.instance }} is filling
          description: At the rate of the last hour, {{ $labels.instance }} will have a full disk within 4 hours.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#disk-space-is-low

      - alert: WarrenDiskStalled
        # Fires when a disk operation took a second or more in the last 10 minutes.
        expr: increase(warren_disk_stalls_total[10m]) > 0 or warren_disk_stalled == 1
        labels: {severity: warning}
        annotations:
          summary: The disk of Warren node {{ $labels.instance }} has stalled
          description: A disk operation on {{ $labels.instance }} took a second or more in the last 10 minutes.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-disk-is-stalled

      - alert: WarrenMessagesCorrupt
        # Fires when a node stores corrupt messages.
        expr: warren_corrupt_messages > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Warren node {{ $labels.instance }} stores corrupt messages
          description: Node {{ $labels.instance }} cannot deliver or back up some messages, and has not repaired them.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#messages-are-corrupt

      - alert: WarrenCorruptionFound
        # Fires when a node has found corrupt data in the last hour.
        expr: increase(warren_corruptions_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: Warren node {{ $labels.instance }} found corruption
          description: The disk of {{ $labels.instance }} returned corrupt data in the last hour.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#messages-are-corrupt

      - alert: WarrenSnapshotsFailing
        # Fires when a snapshot has failed in the last 5 minutes.
        expr: increase(warren_snapshot_failures_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Snapshots fail on Warren node {{ $labels.instance }}
          description: The log and memory use of {{ $labels.instance }} grow until a snapshot succeeds.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#snapshots-fail

      # Client sockets have a lower limit of their own.
      - alert: WarrenFileDescriptorsLow
        # Fires when a node uses over 80% of its limit on open files or client sockets.
        expr: |-
          (
            process_open_fds / process_max_fds > 0.8
            or rabbitmq_process_open_tcp_sockets / (rabbitmq_process_max_tcp_sockets > 0) > 0.8
          )
          and on (job, instance) warren_build_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Warren node {{ $labels.instance }} is low on file descriptors
          description: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its limit on open files or client sockets.'
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#file-descriptors-run-out

  - name: warren-messages
    rules:
      - alert: WarrenSlowConfirms
        # Fires when the p99 of the time to commit a log entry is above 0.5 s.
        expr: histogram_quantile(0.99, sum by (warren_cluster, le) (rate(warren_commit_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Warren cluster {{ $labels.warren_cluster }} confirms slowly
          description: The p99 of the time to commit a log entry is {{ $value | humanizeDuration }}.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#slow-confirms

      # The leader's value is used, because a follower's lags while it is disconnected or
      # restarting.
      - alert: WarrenBacklogGrowing
        # Fires when the queues grow by over 1 message per second, measured over 15 minutes.
        expr: |-
          deriv(
            max by (warren_cluster) (warren_queue_messages and on (job, instance) warren_raft_state{state="leader"} == 1)[15m:1m]
          ) > 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The backlog of Warren cluster {{ $labels.warren_cluster }} keeps growing
          description: The queues have grown for 30 minutes, now by {{ $value | humanize }} messages per second.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-backlog-grows

      # Lower the threshold for queues that must be quick. To exempt a queue for batches, add a matcher
      # such as queue!="reports" to the first metric.
      - alert: WarrenQueueBehind
        # Fires when a ready message has waited over 10 minutes in a queue that is consumed and not paused.
        expr: |-
          max by (warren_cluster, vhost, queue) (warren_per_queue_oldest_ready_age_seconds) > 600
          and (
            max by (warren_cluster, vhost, queue) (warren_per_queue_consumers) > 0
            or sum by (warren_cluster, vhost, queue) (rate(warren_per_queue_acked_total[5m])) > 0
          )
          unless max by (warren_cluster, vhost, queue) (warren_per_queue_paused) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Queue {{ $labels.queue }} in Warren cluster {{ $labels.warren_cluster }} is behind
          description: 'Its oldest ready message has waited {{ $value | humanizeDuration }} in virtual host {{ $labels.vhost }}.'
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-queue-is-behind

      # The queues of offline MQTT clients are exempt. To exempt others, add a matcher such as
      # queue!~".*[.]dlq" to the first metric.
      - alert: WarrenQueueWithoutConsumer
        # Fires when a queue that is neither paused nor an MQTT client's has ready messages and no consumer.
        expr: |-
          max by (warren_cluster, vhost, queue) (warren_per_queue_messages_ready{queue!~"mqtt-subscription-(?s:.*)"}) > 0
          and max by (warren_cluster, vhost, queue) (warren_per_queue_consumers) == 0
          unless max by (warren_cluster, vhost, queue) (warren_per_queue_paused) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Queue {{ $labels.queue }} in Warren cluster {{ $labels.warren_cluster }} has no consumer
          description: '{{ $value }} messages wait in virtual host {{ $labels.vhost }}, and the queue has had no consumer for 30 minutes.'
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-queue-has-no-consumer

      - alert: WarrenQueueStalled
        # Fires when a queue that is not paused has unacknowledged messages, and saw no acknowledgement in 5 minutes.
        expr: |-
          max by (warren_cluster, vhost, queue) (warren_per_queue_messages_unacked) > 0
          and sum by (warren_cluster, vhost, queue) (rate(warren_per_queue_acked_total[5m])) == 0
          unless max by (warren_cluster, vhost, queue) (warren_per_queue_paused) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Queue {{ $labels.queue }} in Warren cluster {{ $labels.warren_cluster }} is stalled
          description: 'Consumers hold {{ $value }} messages in virtual host {{ $labels.vhost }}, and have acknowledged none for 15 minutes.'
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-queue-is-stalled

      # Every node counts the same messages.
      - alert: WarrenMessagesDropped
        # Fires when a dead letter or delayed message reached no queue in the last 10 minutes.
        expr: |-
          max by (warren_cluster) (
            increase(warren_cluster_dead_unrouted_total[10m]) + increase(warren_cluster_delayed_unrouted_total[10m])
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: Warren cluster {{ $labels.warren_cluster }} drops messages
          description: Dead letters or delayed messages matched no binding in the last 10 minutes. The trash may still have them.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#messages-are-dropped

      - alert: WarrenDeliveryLimitDiscards
        # Fires when a queue without a dead-letter exchange discarded a message at its delivery limit in the last 10 minutes.
        expr: |-
          sum by (warren_cluster) (
            increase(rabbitmq_global_messages_dead_lettered_delivery_limit_total{dead_letter_strategy="disabled"}[10m])
            and on (job, instance) warren_build_info
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: Warren cluster {{ $labels.warren_cluster }} discards messages at a delivery limit
          description: Messages failed too often in a queue without a dead-letter exchange. The trash may still have them.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#messages-exceed-a-delivery-limit

      - alert: WarrenTrashHasMessages
        # Fires when the trash has messages that Warren removed although nobody asked for it, and that no other alert reports.
        expr: |-
          max by (warren_cluster, reason) (
            warren_trash_reason_messages{reason=~"exchange_deleted|shovel_unroutable|undeliverable|over_limit|transient|session_expired"}
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: Warren cluster {{ $labels.warren_cluster }} has moved messages to the trash
          description: '{{ $value }} messages are in the trash for the reason {{ $labels.reason }}. Restore or delete them.'
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#messages-are-in-the-trash

      - alert: WarrenFederationLinkDown
        # Fires when a federation link is not running.
        expr: |-
          sum by (warren_cluster) (
            rabbitmq_federation_links{status!="running"} and on (job, instance) warren_build_info
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A federation link of Warren cluster {{ $labels.warren_cluster }} is down
          description: 'Links that are not running: {{ $value }}. Their messages wait on the upstream.'
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-federation-link-is-down

      - alert: WarrenFederationLinkWaiting
        # Fires when a federation link waits for a full queue, an alarm or memory.
        expr: sum by (warren_cluster) (warren_federation_links_waiting) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A federation link of Warren cluster {{ $labels.warren_cluster }} waits
          description: 'Links that wait for a full queue, an alarm or memory: {{ $value }}.'
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-federation-link-waits

  # The rules above ignore streams, which warren_queue_messages and warren_per_queue_* leave out.
  - name: warren-streams
    rules:
      # The second term keeps a cursor quiet while it catches up, as during a replay. To exempt cursors,
      # add a matcher such as {cursor!="nightly"} to the first metric.
      - alert: WarrenCursorFallingBehind
        # Fires when a cursor is over 15 minutes behind, and no closer than 10 minutes earlier.
        expr: |-
          max by (warren_cluster, vhost, queue, cursor) (warren_per_cursor_lag_seconds) > 15 * 60
          and max by (warren_cluster, vhost, queue, cursor) (warren_per_cursor_lag_seconds)
          >= max by (warren_cluster, vhost, queue, cursor) (warren_per_cursor_lag_seconds offset 10m)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Cursor {{ $labels.cursor }} of stream {{ $labels.queue }} in Warren cluster {{ $labels.warren_cluster }} is falling behind
          description: The cursor is {{ $value | humanizeDuration }} behind in virtual host {{ $labels.vhost }}, and is not catching up.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-cursor-falls-behind

      - alert: WarrenCursorOvertaken
        # Fires when a stream's retention has removed messages that a cursor has not passed.
        expr: max by (warren_cluster, vhost, queue, cursor) (warren_per_cursor_missed_messages) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Retention has overtaken cursor {{ $labels.cursor }} of stream {{ $labels.queue }} in Warren cluster {{ $labels.warren_cluster }}
          description: '{{ $value }} messages in virtual host {{ $labels.vhost }} were removed before the cursor passed them.'
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#retention-overtakes-a-reader

      # Each node counts what was missed while it was the leader.
      - alert: WarrenStreamMessagesMissed
        # Fires when a stream's consumer has skipped removed messages in the last 10 minutes.
        expr: sum by (warren_cluster) (increase(warren_stream_missed_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Stream consumers in Warren cluster {{ $labels.warren_cluster }} miss messages
          description: In the last 10 minutes, consumers skipped messages that retention had already removed.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#retention-overtakes-a-reader

  # An archiver's target names its cluster in the label warren_archive, so that it does not count as a
  # node.
  - name: warren-archive
    rules:
      - alert: WarrenArchiveBehind
        # Fires when an archiver is down or not ready, or its archive is older than 1.5 upload intervals and a minute.
        expr: |-
          group by (warren_cluster) (label_replace(
            warren_archive_age_seconds > 1.5 * warren_archive_interval_seconds + 60 or warren_archive_ready == 0
              or up{warren_archive!=""} == 0, "warren_cluster", "$1", "warren_archive", "(.+)"
          ))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The archive of Warren cluster {{ $labels.warren_cluster }} is behind
          description: A restore would lack the changes of more than 5 minutes.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#the-archive-is-behind

      - alert: WarrenArchiveGap
        # Fires when an archiver has reported a gap in the last hour.
        expr: |-
          group by (warren_cluster) (label_replace(
            increase(warren_archive_gaps_total[1h]) > 0, "warren_cluster", "$1", "warren_archive", "(.+)"
          ))
        labels: {severity: warning}
        annotations:
          summary: The archive of Warren cluster {{ $labels.warren_cluster }} has a gap
          description: A recent period cannot be restored.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#the-archive-is-behind

      - alert: WarrenArchiveBaseOverdue
        # Fires when an archiver has stored no base for 1.5 base intervals and a minute.
        expr: |-
          group by (warren_cluster) (label_replace(
            warren_archive_base_age_seconds > 1.5 * warren_archive_base_interval_seconds + 60, "warren_cluster", "$1", "warren_archive", "(.+)"
          ))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The archive of Warren cluster {{ $labels.warren_cluster }} gets no new base
          description: The archive and the time of a restore keep growing.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#the-archive-is-behind

      - alert: WarrenArchiveNotPruned
        # Fires when an archiver stores bases, but has not pruned for 1.5 base intervals and a minute.
        expr: |-
          group by (warren_cluster) (label_replace(
            warren_archive_prune_age_seconds > 1.5 * warren_archive_base_interval_seconds + 60
              and warren_archive_prune_age_seconds > warren_archive_base_age_seconds, "warren_cluster", "$1", "warren_archive", "(.+)"
          ))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The archive of Warren cluster {{ $labels.warren_cluster }} is not pruned
          description: The archive keeps growing.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#the-archive-is-behind

      - alert: WarrenStandbyBehind
        # Fires when a standby is down, or its state is older than 5 minutes.
        expr: |-
          group by (warren_cluster) (label_replace(
            warren_standby_age_seconds > 300 or up{warren_standby!=""} == 0, "warren_cluster", "$1", "warren_standby", "(.+)"
          ))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The standby of Warren cluster {{ $labels.warren_cluster }} is behind
          description: A promotion would be slow or refused, or would lack recent changes.
          runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#the-archive-is-behind
