# Each message alert fires, and stays quiet in a similar but harmless case.
# Run: promtool test rules FILE. Node a1 belongs to cluster a, node b1 to cluster b, and so on.
rule_files: [../alerts.yml]
evaluation_interval: 1m
tests:
  - name: cluster a commits slowly, and b quickly
    interval: 1m
    input_series:
      - series: warren_commit_seconds_bucket{warren_cluster="a", job="warren", instance="a1", le="0.1"}
        values: 0+0x20
      - series: warren_commit_seconds_bucket{warren_cluster="a", job="warren", instance="a1", le="1"}
        values: 0+600x20
      - series: warren_commit_seconds_bucket{warren_cluster="a", job="warren", instance="a1", le="+Inf"}
        values: 0+600x20
      - series: warren_commit_seconds_bucket{warren_cluster="b", job="warren", instance="b1", le="0.1"}
        values: 0+600x20
      - series: warren_commit_seconds_bucket{warren_cluster="b", job="warren", instance="b1", le="1"}
        values: 0+600x20
      - series: warren_commit_seconds_bucket{warren_cluster="b", job="warren", instance="b1", le="+Inf"}
        values: 0+600x20
    alert_rule_test:
      - {alertname: WarrenSlowConfirms, eval_time: 10m, exp_alerts: []}
      - alertname: WarrenSlowConfirms
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a}
            exp_annotations:
              summary: Warren cluster a confirms slowly
              description: The p99 of the time to commit a log entry is 991ms.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#slow-confirms

  - name: the backlog of a grows across a leader change; b takes one batch while b2 catches up
    interval: 1m
    input_series:
      - series: warren_raft_state{warren_cluster="a", job="warren", instance="a1", state="leader"}
        values: 1x19 0x30
      - series: warren_raft_state{warren_cluster="a", job="warren", instance="a2", state="leader"}
        values: 0x20 1x29
      - series: warren_queue_messages{warren_cluster="a", job="warren", instance="a1"}
        values: 0+600x50
      - series: warren_queue_messages{warren_cluster="a", job="warren", instance="a2"}
        values: 0+600x50
      - series: warren_raft_state{warren_cluster="b", job="warren", instance="b1", state="leader"}
        values: 1x50
      - series: warren_raft_state{warren_cluster="b", job="warren", instance="b2", state="leader"}
        values: 0x50
      - series: warren_queue_messages{warren_cluster="b", job="warren", instance="b1"}
        values: 0x4 900000x45
      - series: warren_queue_messages{warren_cluster="b", job="warren", instance="b2"}
        values: 0+18000x50
    alert_rule_test:
      - {alertname: WarrenBacklogGrowing, eval_time: 29m, exp_alerts: []}
      - alertname: WarrenBacklogGrowing
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a}
            exp_annotations:
              summary: The backlog of Warren cluster a keeps growing
              description: The queues have grown for 30 minutes, now by 10 messages per second.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-backlog-grows

  - name: a consumed and a polled queue fall behind and catch up; dead letters and a paused queue wait
    interval: 1m
    input_series:
      - series: warren_per_queue_oldest_ready_age_seconds{warren_cluster="a", instance="a1", vhost="/", queue="jobs"}
        values: 0+60x12 stale
      - series: warren_per_queue_oldest_ready_age_seconds{warren_cluster="a", instance="a2", vhost="/", queue="jobs"}
        values: _x13 780+60x7 0x9
      - series: warren_per_queue_consumers{warren_cluster="a", vhost="/", queue="jobs"}
        values: 1x30
      - series: warren_per_queue_oldest_ready_age_seconds{warren_cluster="a", vhost="/", queue="polled"}
        values: 0+60x20 0x9
      - series: warren_per_queue_acked_total{warren_cluster="a", vhost="/", queue="polled"}
        values: 0+10x30
      - series: warren_per_queue_oldest_ready_age_seconds{warren_cluster="a", vhost="/", queue="dead"}
        values: 0+60x30
      - series: warren_per_queue_consumers{warren_cluster="a", vhost="/", queue="dead"}
        values: 0x30
      - series: warren_per_queue_oldest_ready_age_seconds{warren_cluster="a", vhost="/", queue="paused"}
        values: 0+60x30
      - series: warren_per_queue_consumers{warren_cluster="a", vhost="/", queue="paused"}
        values: 1x30
      - series: warren_per_queue_paused{warren_cluster="a", vhost="/", queue="paused"}
        values: 1x30
    alert_rule_test:
      - {alertname: WarrenQueueBehind, eval_time: 15m, exp_alerts: []}
      - alertname: WarrenQueueBehind
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, vhost: /, queue: jobs}
            exp_annotations:
              summary: Queue jobs in Warren cluster a is behind
              description: Its oldest ready message has waited 17m 0s in virtual host /.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-queue-is-behind
          - exp_labels: {severity: warning, warren_cluster: a, vhost: /, queue: polled}
            exp_annotations:
              summary: Queue polled in Warren cluster a is behind
              description: Its oldest ready message has waited 17m 0s in virtual host /.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-queue-is-behind
      - {alertname: WarrenQueueBehind, eval_time: 22m, exp_alerts: []}

  - name: only one queue has messages and no consumer, across a leader change
    interval: 1m
    input_series:
      - series: warren_per_queue_messages_ready{warren_cluster="a", job="warren", instance="a1", vhost="/", queue="orders"}
        values: 7x19 stale
      - series: warren_per_queue_consumers{warren_cluster="a", job="warren", instance="a1", vhost="/", queue="orders"}
        values: 0x19 stale
      - series: warren_per_queue_messages_ready{warren_cluster="a", job="warren", instance="a2", vhost="/", queue="orders"}
        values: _x20 7x20
      - series: warren_per_queue_consumers{warren_cluster="a", job="warren", instance="a2", vhost="/", queue="orders"}
        values: _x20 0x20
      - series: warren_per_queue_messages_ready{warren_cluster="b", job="warren", instance="b1", vhost="/", queue="orders"}
        values: 7x40
      - series: warren_per_queue_consumers{warren_cluster="b", job="warren", instance="b1", vhost="/", queue="orders"}
        values: 1x40
      - series: warren_per_queue_messages_ready{warren_cluster="b", job="warren", instance="b1", vhost="/", queue="empty"}
        values: 0x40
      - series: warren_per_queue_consumers{warren_cluster="b", job="warren", instance="b1", vhost="/", queue="empty"}
        values: 0x40
    alert_rule_test:
      - {alertname: WarrenQueueWithoutConsumer, eval_time: 29m, exp_alerts: []}
      - alertname: WarrenQueueWithoutConsumer
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, vhost: /, queue: orders}
            exp_annotations:
              summary: Queue orders in Warren cluster a has no consumer
              description: 7 messages wait in virtual host /, and the queue has had no consumer for 30 minutes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-queue-has-no-consumer

  - name: the consumers of one queue stop acknowledging; another is busy, and a third idle
    interval: 1m
    input_series:
      - series: warren_per_queue_messages_unacked{warren_cluster="a", job="warren", instance="a1", vhost="/", queue="stuck"}
        values: 20x30
      - series: warren_per_queue_acked_total{warren_cluster="a", job="warren", instance="a1", vhost="/", queue="stuck"}
        values: 0+60x5 300x25
      - series: warren_per_queue_messages_unacked{warren_cluster="a", job="warren", instance="a1", vhost="/", queue="busy"}
        values: 20x30
      - series: warren_per_queue_acked_total{warren_cluster="a", job="warren", instance="a1", vhost="/", queue="busy"}
        values: 0+1x30
      - series: warren_per_queue_messages_unacked{warren_cluster="a", job="warren", instance="a1", vhost="/", queue="idle"}
        values: 0x30
      - series: warren_per_queue_acked_total{warren_cluster="a", job="warren", instance="a1", vhost="/", queue="idle"}
        values: 5x30
    alert_rule_test:
      - {alertname: WarrenQueueStalled, eval_time: 20m, exp_alerts: []}
      - alertname: WarrenQueueStalled
        eval_time: 27m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, vhost: /, queue: stuck}
            exp_annotations:
              summary: Queue stuck in Warren cluster a is stalled
              description: Consumers hold 20 messages in virtual host /, and have acknowledged none for 15 minutes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-queue-is-stalled

  - name: a paused queue raises no alert until it is resumed
    interval: 1m
    input_series:
      - series: warren_per_queue_paused{warren_cluster="a", vhost="/", queue="jobs"}
        values: 1x40 0x20
      - series: warren_per_queue_messages_ready{warren_cluster="a", vhost="/", queue="jobs"}
        values: 7x60
      - series: warren_per_queue_consumers{warren_cluster="a", vhost="/", queue="jobs"}
        values: 0x60
      - series: warren_per_queue_messages_unacked{warren_cluster="a", vhost="/", queue="jobs"}
        values: 2x60
      - series: warren_per_queue_acked_total{warren_cluster="a", vhost="/", queue="jobs"}
        values: 0x60
    alert_rule_test:
      - {alertname: WarrenQueueWithoutConsumer, eval_time: 35m, exp_alerts: []}
      - {alertname: WarrenQueueStalled, eval_time: 35m, exp_alerts: []}
      - alertname: WarrenQueueStalled
        eval_time: 58m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, vhost: /, queue: jobs}
            exp_annotations:
              summary: Queue jobs in Warren cluster a is stalled
              description: Consumers hold 2 messages in virtual host /, and have acknowledged none for 15 minutes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-queue-is-stalled

  - name: offline MQTT clients raise no alert, but a connected one that acknowledges nothing does
    interval: 1m
    input_series:
      - series: warren_per_queue_messages_ready{warren_cluster="a", vhost="/", queue="mqtt-subscription-aqos0"}
        values: 7x40
      - series: warren_per_queue_consumers{warren_cluster="a", vhost="/", queue="mqtt-subscription-aqos0"}
        values: 0x40
      - series: warren_per_queue_messages_ready{warren_cluster="a", vhost="/", queue="mqtt-subscription-aqos1"}
        values: 7x40
      - series: warren_per_queue_consumers{warren_cluster="a", vhost="/", queue="mqtt-subscription-aqos1"}
        values: 0x40
      - series: warren_per_queue_messages_ready{warren_cluster="a", vhost="/", queue="mqtt-subscription-share-g-01"}
        values: 7x40
      - series: warren_per_queue_consumers{warren_cluster="a", vhost="/", queue="mqtt-subscription-share-g-01"}
        values: 0x40
      - series: warren_per_queue_messages_unacked{warren_cluster="a", vhost="/", queue="mqtt-subscription-bqos1"}
        values: 20x40
      - series: warren_per_queue_acked_total{warren_cluster="a", vhost="/", queue="mqtt-subscription-bqos1"}
        values: 0x40
    alert_rule_test:
      - {alertname: WarrenQueueWithoutConsumer, eval_time: 35m, exp_alerts: []}
      - alertname: WarrenQueueStalled
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, vhost: /, queue: mqtt-subscription-bqos1}
            exp_annotations:
              summary: Queue mqtt-subscription-bqos1 in Warren cluster a is stalled
              description: Consumers hold 20 messages in virtual host /, and have acknowledged none for 15 minutes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-queue-is-stalled

  - name: cluster a drops a dead letter, b drops a delayed message, and a node of c restarts
    interval: 1m
    input_series:
      - series: warren_cluster_dead_unrouted_total{warren_cluster="a", job="warren", instance="a1"}
        values: 0x4 1x20
      - series: warren_cluster_delayed_unrouted_total{warren_cluster="a", job="warren", instance="a1"}
        values: 0x25
      - series: warren_cluster_dead_unrouted_total{warren_cluster="a", job="warren", instance="a2"}
        values: 0x4 1x20
      - series: warren_cluster_delayed_unrouted_total{warren_cluster="a", job="warren", instance="a2"}
        values: 0x25
      - series: warren_cluster_dead_unrouted_total{warren_cluster="b", job="warren", instance="b1"}
        values: 0x25
      - series: warren_cluster_delayed_unrouted_total{warren_cluster="b", job="warren", instance="b1"}
        values: 0x4 1x20
      - series: warren_cluster_dead_unrouted_total{warren_cluster="c", job="warren", instance="c1"}
        values: 9x2 stale _ 9x20
      - series: warren_cluster_delayed_unrouted_total{warren_cluster="c", job="warren", instance="c1"}
        values: 9x2 stale _ 9x20
    alert_rule_test:
      - alertname: WarrenMessagesDropped
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a}
            exp_annotations:
              summary: Warren cluster a drops messages
              description: Dead letters or delayed messages matched no binding in the last 10 minutes. The trash may still have them.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#messages-are-dropped
          - exp_labels: {severity: warning, warren_cluster: b}
            exp_annotations:
              summary: Warren cluster b drops messages
              description: Dead letters or delayed messages matched no binding in the last 10 minutes. The trash may still have them.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#messages-are-dropped
      - {alertname: WarrenMessagesDropped, eval_time: 20m, exp_alerts: []}

  - name: cluster a discards a message at a delivery limit, while b and RabbitMQ are not reported
    interval: 1m
    input_series:
      - series: rabbitmq_global_messages_dead_lettered_delivery_limit_total{warren_cluster="a", job="warren", instance="a1", dead_letter_strategy="disabled"}
        values: 0x4 1x20
      - series: rabbitmq_global_messages_dead_lettered_delivery_limit_total{warren_cluster="b", job="warren", instance="b1", dead_letter_strategy="at_most_once"}
        values: 0x4 1x20
      - series: rabbitmq_global_messages_dead_lettered_delivery_limit_total{job="rabbitmq", instance="r1", dead_letter_strategy="disabled"}
        values: 0x4 1x20
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a1"}
        values: 1x25
      - series: warren_build_info{warren_cluster="b", job="warren", instance="b1"}
        values: 1x25
    alert_rule_test:
      - alertname: WarrenDeliveryLimitDiscards
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a}
            exp_annotations:
              summary: Warren cluster a discards messages at a delivery limit
              description: Messages failed too often in a queue without a dead-letter exchange. The trash may still have them.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#messages-exceed-a-delivery-limit
      - {alertname: WarrenDeliveryLimitDiscards, eval_time: 20m, exp_alerts: []}

  - name: the trash has messages that a lowered limit has evicted, until they are restored, and purged ones
    interval: 1m
    input_series:
      - series: warren_trash_reason_messages{warren_cluster="a", job="warren", instance="a1", reason="over_limit"}
        values: 40x9 0x9
      - series: warren_trash_reason_messages{warren_cluster="a", job="warren", instance="a1", reason="purged"}
        values: 7x19
    alert_rule_test:
      - alertname: WarrenTrashHasMessages
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, reason: over_limit}
            exp_annotations:
              summary: Warren cluster a has moved messages to the trash
              description: 40 messages are in the trash for the reason over_limit. Restore or delete them.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#messages-are-in-the-trash
      - {alertname: WarrenTrashHasMessages, eval_time: 12m, exp_alerts: []}

  - name: a link of cluster a keeps failing, and one of b has only just failed
    interval: 1m
    input_series:
      - series: rabbitmq_federation_links{warren_cluster="a", job="warren", instance="a1", status="error"}
        values: 1x3 0 1x5
      - series: rabbitmq_federation_links{warren_cluster="a", job="warren", instance="a1", status="starting"}
        values: 0x3 1 0x5
      - series: rabbitmq_federation_links{warren_cluster="b", job="warren", instance="b1", status="error"}
        values: 0x3 1x5
      - series: rabbitmq_federation_links{warren_cluster="b", job="warren", instance="b1", status="running"}
        values: 2x3 1x5
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a1"}
        values: 1x10
      - series: warren_build_info{warren_cluster="b", job="warren", instance="b1"}
        values: 1x10
      - series: rabbitmq_federation_links{job="rabbitmq", instance="r1", status="error"}
        values: 1x10
    alert_rule_test:
      - alertname: WarrenFederationLinkDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a}
            exp_annotations:
              summary: A federation link of Warren cluster a is down
              description: 'Links that are not running: 1. Their messages wait on the upstream.'
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-federation-link-is-down
      - {alertname: WarrenFederationLinkDown, eval_time: 3m, exp_alerts: []}

  - name: a link of cluster a keeps waiting, and one of b waits briefly
    interval: 1m
    input_series:
      - series: warren_federation_links_waiting{warren_cluster="a", job="warren", instance="a1"}
        values: 1x10
      - series: warren_federation_links_waiting{warren_cluster="b", job="warren", instance="b1"}
        values: 1x3 0 1x5
    alert_rule_test:
      - alertname: WarrenFederationLinkWaiting
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a}
            exp_annotations:
              summary: A federation link of Warren cluster a waits
              description: 'Links that wait for a full queue, an alarm or memory: 1.'
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-federation-link-waits
      - {alertname: WarrenFederationLinkWaiting, eval_time: 3m, exp_alerts: []}
