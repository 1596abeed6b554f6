# Each archive alert fires, and stays quiet in a similar but harmless case.
# Run: promtool test rules FILE.
rule_files: [../alerts.yml]
evaluation_interval: 1m
tests:
  - name: the store of a fails, which causes a gap; the archiver of b stops; c has only daily bases
    interval: 1m
    input_series:
      - {series: 'warren_archive_age_seconds{warren_archive="a"}', values: 3+60x10 3x10}
      - {series: 'warren_archive_interval_seconds{warren_archive="a"}', values: 5x21}
      - {series: 'warren_archive_gaps_total{warren_archive="a"}', values: 0x10 1x10}
      - {series: 'up{warren_archive="b"}', values: 1x10 0x10}
      - {series: 'warren_archive_age_seconds{warren_archive="c"}', values: 86000+60x21}
      - {series: 'warren_archive_interval_seconds{warren_archive="c"}', values: 86400x21}
    alert_rule_test:
      - {alertname: WarrenArchiveBehind, eval_time: 5m, exp_alerts: []}
      - {alertname: WarrenArchiveGap, eval_time: 9m, exp_alerts: []}
      - {alertname: WarrenNodeDown, eval_time: 20m, exp_alerts: []}
      - alertname: WarrenArchiveBehind
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a}
            exp_annotations:
              summary: The archive of Warren cluster a is behind
              description: A restore would lack the changes of more than 5 minutes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#the-archive-is-behind
      - alertname: WarrenArchiveBehind
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: b}
            exp_annotations:
              summary: The archive of Warren cluster b is behind
              description: A restore would lack the changes of more than 5 minutes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#the-archive-is-behind
      - alertname: WarrenArchiveGap
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a}
            exp_annotations:
              summary: The archive of Warren cluster a has a gap
              description: A recent period cannot be restored.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#the-archive-is-behind
