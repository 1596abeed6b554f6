# Each stream alert fires, and stays quiet in a similar but harmless case.
# Run: promtool test rules FILE. Node a1 belongs to cluster a, node b1 to cluster b, and so on.
rule_files: [../alerts.yml]
evaluation_interval: 1m
tests:
  - name: one cursor stops across a leader change; one replays a day, and one keeps up
    interval: 1m
    input_series:
      - series: warren_per_cursor_lag_seconds{warren_cluster="a", job="warren", instance="a1", vhost="/", queue="events", cursor="billing"}
        values: 0+60x19 stale
      - series: warren_per_cursor_lag_seconds{warren_cluster="a", job="warren", instance="a2", vhost="/", queue="events", cursor="billing"}
        values: _x20 1200+60x20
      - series: warren_per_cursor_lag_seconds{warren_cluster="b", job="warren", instance="b1", vhost="/", queue="events", cursor="replay"}
        values: 0x4 86400-600x35
      - series: warren_per_cursor_lag_seconds{warren_cluster="b", job="warren", instance="b1", vhost="/", queue="events", cursor="billing"}
        values: 2x40
    alert_rule_test:
      - {alertname: WarrenCursorFallingBehind, eval_time: 30m, exp_alerts: []}
      - alertname: WarrenCursorFallingBehind
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, vhost: /, queue: events, cursor: billing}
            exp_annotations:
              summary: Cursor billing of stream events in Warren cluster a is falling behind
              description: The cursor is 35m 0s behind in virtual host /, and is not catching up.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-cursor-falls-behind

  - name: retention overtakes an idle cursor of a; in b, it removes a message that awaits its acknowledgement
    interval: 1m
    input_series:
      - series: warren_per_cursor_missed_messages{warren_cluster="a", job="warren", instance="a1", vhost="/", queue="events", cursor="billing"}
        values: 0x4 40x5
      - series: warren_per_cursor_missed_messages{warren_cluster="b", job="warren", instance="b1", vhost="/", queue="events", cursor="billing"}
        values: 0x6 1 0x2
    alert_rule_test:
      - {alertname: WarrenCursorOvertaken, eval_time: 6m, exp_alerts: []}
      - alertname: WarrenCursorOvertaken
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, vhost: /, queue: events, cursor: billing}
            exp_annotations:
              summary: Retention has overtaken cursor billing of stream events in Warren cluster a
              description: 40 messages in virtual host / were removed before the cursor passed them.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#retention-overtakes-a-reader

  - name: a consumer of a misses messages once; a node of b restarts long after that happened
    interval: 1m
    input_series:
      - series: warren_stream_missed_total{warren_cluster="a", job="warren", instance="a1"}
        values: 0x4 500x20
      - series: warren_stream_missed_total{warren_cluster="b", job="warren", instance="b1"}
        values: 70x4 0x20
    alert_rule_test:
      - alertname: WarrenStreamMessagesMissed
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a}
            exp_annotations:
              summary: Stream consumers in Warren cluster a miss messages
              description: In the last 10 minutes, consumers skipped messages that retention had already removed.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#retention-overtakes-a-reader
      - {alertname: WarrenStreamMessagesMissed, eval_time: 20m, exp_alerts: []}
