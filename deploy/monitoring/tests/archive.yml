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

  - name: the store of a refuses bases, and that of b deletions; the base of c is cold; the standby of d stalls
    interval: 1m
    input_series:
      - {series: 'warren_archive_base_age_seconds{warren_archive="a"}', values: 600+60x20}
      - {series: 'warren_archive_prune_age_seconds{warren_archive="a"}', values: 590+60x20}
      - {series: 'warren_archive_base_interval_seconds{warren_archive="a"}', values: 600x20}
      - {series: 'warren_archive_base_age_seconds{warren_archive="b"}', values: 0+60x9 0+60x10}
      - {series: 'warren_archive_prune_age_seconds{warren_archive="b"}', values: 600+60x20}
      - {series: 'warren_archive_base_interval_seconds{warren_archive="b"}', values: 600x20}
      - {series: 'warren_archive_ready{warren_archive="c"}', values: 0x2 1x7 0x10}
      - {series: 'warren_standby_age_seconds{warren_standby="d"}', values: 5+60x20}
    alert_rule_test:
      - {alertname: WarrenArchiveBaseOverdue, eval_time: 8m, exp_alerts: []}
      - alertname: WarrenArchiveBaseOverdue
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a}
            exp_annotations:
              summary: The archive of Warren cluster a gets no new base
              description: The archive and the time of a restore keep growing.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#the-archive-is-behind
      - {alertname: WarrenArchiveNotPruned, eval_time: 8m, exp_alerts: []}
      - alertname: WarrenArchiveNotPruned
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: b}
            exp_annotations:
              summary: The archive of Warren cluster b is not pruned
              description: The archive keeps growing.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#the-archive-is-behind
      - {alertname: WarrenStandbyBehind, eval_time: 8m, exp_alerts: []}
      - alertname: WarrenStandbyBehind
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: d}
            exp_annotations:
              summary: The standby of Warren cluster d is behind
              description: A promotion would be slow or refused, or would lack recent changes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#the-archive-is-behind
      - {alertname: WarrenArchiveBehind, eval_time: 8m, exp_alerts: []}
      - alertname: WarrenArchiveBehind
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: c}
            exp_annotations:
              summary: The archive of Warren cluster c is behind
              description: A restore would lack the changes of more than 5 minutes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#the-archive-is-behind
