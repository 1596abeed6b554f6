# Each resource alert fires, and stays quiet in a similar but harmless case.
# Run: promtool test rules FILE. Node a1 belongs to cluster a, node b1 to cluster b, and so on.
rule_files: [../alerts.yml]
evaluation_interval: 1m
tests:
  - name: an alarm lasts in cluster a, and is brief in b
    interval: 1m
    input_series:
      - series: warren_publishers_blocked{warren_cluster="a", job="warren", instance="a1"}
        values: 1x5
      - series: warren_publishers_blocked{warren_cluster="a", job="warren", instance="a2"}
        values: 1x5
      - series: warren_publishers_blocked{warren_cluster="b", job="warren", instance="b1"}
        values: 1 0 1 1 0 0
    alert_rule_test:
      - {alertname: WarrenPublishersBlocked, eval_time: 1m, exp_alerts: []}
      - alertname: WarrenPublishersBlocked
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, warren_cluster: a}
            exp_annotations:
              summary: Warren cluster a blocks publishers
              description: A memory or disk alarm has blocked all publishing for 2 minutes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#alarms

  - name: a1 is close to its memory alarm, a2 is not, and a3 has none
    interval: 1m
    input_series:
      - series: warren_memory_used_bytes{warren_cluster="a", job="warren", instance="a1"}
        values: 95x15
      - series: warren_memory_alarm_bytes{warren_cluster="a", job="warren", instance="a1"}
        values: 100x15
      - series: warren_memory_used_bytes{warren_cluster="a", job="warren", instance="a2"}
        values: 85x15
      - series: warren_memory_alarm_bytes{warren_cluster="a", job="warren", instance="a2"}
        values: 100x15
      - series: warren_memory_used_bytes{warren_cluster="a", job="warren", instance="a3"}
        values: 95x15
      - series: warren_memory_alarm_bytes{warren_cluster="a", job="warren", instance="a3"}
        values: 0x15
    alert_rule_test:
      - {alertname: WarrenMemoryHigh, eval_time: 9m, exp_alerts: []}
      - alertname: WarrenMemoryHigh
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, job: warren, instance: a1}
            exp_annotations:
              summary: Warren node a1 is close to its memory alarm
              description: a1 uses 95% of the memory at which it blocks all publishers.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#memory-alarm

  - name: a1 and a RabbitMQ node are low on disk space
    interval: 1m
    input_series:
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a1"}
        values: 1x10
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a2"}
        values: 1x10
      - series: rabbitmq_disk_space_available_bytes{warren_cluster="a", job="warren", instance="a1"}
        values: 314572800x10
      - series: rabbitmq_disk_space_available_limit_bytes{warren_cluster="a", job="warren", instance="a1"}
        values: 209715200x10
      - series: rabbitmq_disk_space_available_bytes{warren_cluster="a", job="warren", instance="a2"}
        values: 524288000x10
      - series: rabbitmq_disk_space_available_limit_bytes{warren_cluster="a", job="warren", instance="a2"}
        values: 209715200x10
      - series: rabbitmq_disk_space_available_bytes{job="other", instance="rabbitmq"}
        values: 314572800x10
      - series: rabbitmq_disk_space_available_limit_bytes{job="other", instance="rabbitmq"}
        values: 209715200x10
    alert_rule_test:
      - {alertname: WarrenDiskLow, eval_time: 4m, exp_alerts: []}
      - alertname: WarrenDiskLow
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, job: warren, instance: a1}
            exp_annotations:
              summary: Warren node a1 is low on disk space
              description: a1 has 300MiB free, less than twice the amount at which its disk counts as full.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#disk-space-is-low

  - name: the disk of a1 stays full, and that of a2 is full for a moment
    interval: 1m
    input_series:
      - series: warren_replication_paused{warren_cluster="a", job="warren", instance="a1"}
        values: 1x5
      - series: warren_replication_paused{warren_cluster="a", job="warren", instance="a2"}
        values: 0 0 0 1 0 0
    alert_rule_test:
      - {alertname: WarrenDiskFull, eval_time: 1m, exp_alerts: []}
      - alertname: WarrenDiskFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, warren_cluster: a, job: warren, instance: a1}
            exp_annotations:
              summary: The disk of Warren node a1 is full
              description: Redundancy is reduced, because a1 stores no new messages.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#disk-alarm

  - name: the disk of a1 fills within hours, and that of a2 within days
    interval: 1m
    input_series:
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a1"}
        values: 1x100
      - series: rabbitmq_disk_space_available_bytes{warren_cluster="a", job="warren", instance="a1"}
        values: 10000-40x100
      - series: rabbitmq_disk_space_available_limit_bytes{warren_cluster="a", job="warren", instance="a1"}
        values: 200x100
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a2"}
        values: 1x100
      - series: rabbitmq_disk_space_available_bytes{warren_cluster="a", job="warren", instance="a2"}
        values: 10000-2x100
      - series: rabbitmq_disk_space_available_limit_bytes{warren_cluster="a", job="warren", instance="a2"}
        values: 200x100
    alert_rule_test:
      - {alertname: WarrenDiskFilling, eval_time: 80m, exp_alerts: []}
      - alertname: WarrenDiskFilling
        eval_time: 95m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, job: warren, instance: a1}
            exp_annotations:
              summary: The disk of Warren node a1 is filling
              description: At the rate of the last hour, a1 will have a full disk within 4 hours.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#disk-space-is-low

  - name: the disk of a1 stalls once, that of a2 stays stalled, and a3 restarts
    interval: 1m
    input_series:
      - series: warren_disk_stalls_total{warren_cluster="a", job="warren", instance="a1"}
        values: 0x4 1x20
      - series: warren_disk_stalled{warren_cluster="a", job="warren", instance="a2"}
        values: 0x4 1x2 0x17
      - series: warren_disk_stalls_total{warren_cluster="a", job="warren", instance="a3"}
        values: 7x4 0x20
    alert_rule_test:
      - alertname: WarrenDiskStalled
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, job: warren, instance: a1}
            exp_annotations:
              summary: The disk of Warren node a1 has stalled
              description: A disk operation on a1 took a second or more in the last 10 minutes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-disk-is-stalled
          - exp_labels: {severity: warning, warren_cluster: a, job: warren, instance: a2}
            exp_annotations:
              summary: The disk of Warren node a2 has stalled
              description: A disk operation on a2 took a second or more in the last 10 minutes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-disk-is-stalled
      - {alertname: WarrenDiskStalled, eval_time: 20m, exp_alerts: []}

  - name: snapshots fail on a1 for a while, and failed on a2 long ago
    interval: 1m
    input_series:
      - series: warren_snapshot_failures_total{warren_cluster="a", job="warren", instance="a1"}
        values: 0+6x5 30x10
      - series: warren_snapshot_failures_total{warren_cluster="a", job="warren", instance="a2"}
        values: 3x16
    alert_rule_test:
      - alertname: WarrenSnapshotsFailing
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, job: warren, instance: a1}
            exp_annotations:
              summary: Snapshots fail on Warren node a1
              description: The log and memory use of a1 grow until a snapshot succeeds.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#snapshots-fail
      - {alertname: WarrenSnapshotsFailing, eval_time: 15m, exp_alerts: []}

  - name: a1 and another program are low on file descriptors, and a3 on sockets
    interval: 1m
    input_series:
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a3"}
        values: 1x10
      - series: rabbitmq_process_open_tcp_sockets{warren_cluster="a", job="warren", instance="a3"}
        values: 384x10
      - series: rabbitmq_process_max_tcp_sockets{warren_cluster="a", job="warren", instance="a3"}
        values: 384x10
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a1"}
        values: 1x10
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a2"}
        values: 1x10
      - series: process_open_fds{warren_cluster="a", job="warren", instance="a1"}
        values: 900x10
      - series: process_max_fds{warren_cluster="a", job="warren", instance="a1"}
        values: 1000x10
      - series: process_open_fds{warren_cluster="a", job="warren", instance="a2"}
        values: 700x10
      - series: process_max_fds{warren_cluster="a", job="warren", instance="a2"}
        values: 1000x10
      - series: process_open_fds{job="other", instance="database"}
        values: 900x10
      - series: process_max_fds{job="other", instance="database"}
        values: 1000x10
    alert_rule_test:
      - {alertname: WarrenFileDescriptorsLow, eval_time: 4m, exp_alerts: []}
      - alertname: WarrenFileDescriptorsLow
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, job: warren, instance: a1}
            exp_annotations:
              summary: Warren node a1 is low on file descriptors
              description: a1 uses 90% of its limit on open files or client sockets.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#file-descriptors-run-out
          - exp_labels: {severity: warning, warren_cluster: a, job: warren, instance: a3}
            exp_annotations:
              summary: Warren node a3 is low on file descriptors
              description: a3 uses 100% of its limit on open files or client sockets.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#file-descriptors-run-out

  - name: a1 keeps a corrupt message, b1 repairs one, and c1 found one long ago
    interval: 1m
    input_series:
      - series: warren_corrupt_messages{warren_cluster="a", job="warren", instance="a1"}
        values: 0 1x5
      - series: warren_corrupt_messages{warren_cluster="b", job="warren", instance="b1"}
        values: 0 0 0 1 0
      - series: warren_corruptions_total{warren_cluster="b", job="warren", instance="b1"}
        values: 0 0 0 1x70
      - series: warren_corruptions_total{warren_cluster="c", job="warren", instance="c1"}
        values: 1x70
    alert_rule_test:
      - alertname: WarrenMessagesCorrupt
        eval_time: 1m
        exp_alerts: []
      - alertname: WarrenMessagesCorrupt
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, warren_cluster: a, job: warren, instance: a1}
            exp_annotations:
              summary: Warren node a1 stores corrupt messages
              description: Node a1 cannot deliver or back up some messages, and has not repaired them.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#messages-are-corrupt
      - alertname: WarrenCorruptionFound
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: b, job: warren, instance: b1}
            exp_annotations:
              summary: Warren node b1 found corruption
              description: The disk of b1 returned corrupt data in the last hour.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#messages-are-corrupt
      - {alertname: WarrenCorruptionFound, eval_time: 70m, exp_alerts: []}
