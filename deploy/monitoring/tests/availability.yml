# Each availability alert fires, and stays quiet in a similar but harmless case.
# Run: promtool test rules FILE. Node a1 belongs to cluster a, node b1 to cluster b, and so on.
rule_files: [../alerts.yml]
evaluation_interval: 1m
tests:
  - name: cluster a loses its leader, b holds an election, and the targets of c disappear
    interval: 1m
    input_series:
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a1"}
        values: 1x20
      - series: warren_raft_state{warren_cluster="a", job="warren", instance="a1", state="leader"}
        values: 1x4 0x15
      - series: warren_build_info{warren_cluster="b", job="warren", instance="b1"}
        values: 1x20
      - series: warren_raft_state{warren_cluster="b", job="warren", instance="b1", state="leader"}
        values: 1x4 0 1x14
      - series: warren_build_info{warren_cluster="c", job="warren", instance="c1"}
        values: 1x4 stale
      - series: warren_raft_state{warren_cluster="c", job="warren", instance="c1", state="leader"}
        values: 1x4 stale
    alert_rule_test:
      - {alertname: WarrenNoLeader, eval_time: 5m, exp_alerts: []}
      - alertname: WarrenNoLeader
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, warren_cluster: a}
            exp_annotations:
              summary: Warren cluster a has no leader
              description: No node that Prometheus reaches is the leader. Clients cannot publish or consume without one.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#no-leader
          - exp_labels: {severity: critical, warren_cluster: c}
            exp_annotations:
              summary: Warren cluster c has no leader
              description: No node that Prometheus reaches is the leader. Clients cannot publish or consume without one.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#no-leader

  - name: nodes are down, with and without the cluster label; other targets are ignored
    interval: 1m
    input_series:
      - series: up{warren_cluster="a", job="warren", instance="a1"}
        values: 0x10
      - series: up{warren_cluster="a", job="warren", instance="a2"}
        values: 1 0x2 1x6
      - series: up{job="warren", instance="old"}
        values: 1 0x9
      - series: warren_build_info{job="warren", instance="old"}
        values: 1 stale
      - series: up{job="other", instance="database"}
        values: 0x10
    alert_rule_test:
      - {alertname: WarrenNodeDown, eval_time: 4m, exp_alerts: []}
      - alertname: WarrenNodeDown
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, job: warren, instance: a1}
            exp_annotations:
              summary: Warren node a1 is down
              description: Prometheus has been unable to scrape a1 for 5 minutes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-node-is-down
          - exp_labels: {severity: warning, job: warren, instance: old}
            exp_annotations:
              summary: Warren node old is down
              description: Prometheus has been unable to scrape old for 5 minutes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-node-is-down

  - name: a voter of cluster a has no target
    interval: 1m
    input_series:
      - series: up{warren_cluster="a", job="warren", instance="a1"}
        values: 1x20
      - series: up{warren_cluster="a", job="warren", instance="a2"}
        values: 1x20
      - series: warren_raft_state{warren_cluster="a", job="warren", instance="a1", state="leader"}
        values: 1x20
      - series: warren_raft_voters{warren_cluster="a", job="warren", instance="a1"}
        values: 3x20
      - series: up{warren_cluster="b", job="warren", instance="b1"}
        values: 1x20
      - series: warren_raft_state{warren_cluster="b", job="warren", instance="b1", state="leader"}
        values: 1x20
      - series: warren_raft_voters{warren_cluster="b", job="warren", instance="b1"}
        values: 1x20
    alert_rule_test:
      - {alertname: WarrenNodeMissing, eval_time: 14m, exp_alerts: []}
      - alertname: WarrenNodeMissing
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a}
            exp_annotations:
              summary: Warren cluster a has a voter that is not monitored
              description: The cluster has 1 more voters than Prometheus has targets for it.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-node-is-down

  - name: a1 stays unready, and a2 catches up
    interval: 1m
    input_series:
      - series: warren_ready{warren_cluster="a", job="warren", instance="a1"}
        values: 0x10
      - series: warren_ready{warren_cluster="a", job="warren", instance="a2"}
        values: 0x3 1x6
    alert_rule_test:
      - {alertname: WarrenNodeNotReady, eval_time: 4m, exp_alerts: []}
      - alertname: WarrenNodeNotReady
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, job: warren, instance: a1}
            exp_annotations:
              summary: Warren node a1 is not ready
              description: a1 is running, but has failed its readiness check for 5 minutes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-node-is-not-ready

  - name: a1 restarts four times, and a2 once
    interval: 1m
    input_series:
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a1"}
        values: 1x10
      - series: process_start_time_seconds{warren_cluster="a", job="warren", instance="a1"}
        values: 0+60x4 240x5
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a2"}
        values: 1x10
      - series: process_start_time_seconds{warren_cluster="a", job="warren", instance="a2"}
        values: 0 60x9
      - series: process_start_time_seconds{job="other", instance="database"}
        values: 0+60x10
    alert_rule_test:
      - {alertname: WarrenNodeRestarting, eval_time: 3m, exp_alerts: []}
      - alertname: WarrenNodeRestarting
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, job: warren, instance: a1}
            exp_annotations:
              summary: Warren node a1 keeps restarting
              description: a1 has started 4 times in 30 minutes.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-node-keeps-restarting

  - name: the leaders reach 2 of 3, 4 of 5, 3 of 5 and 2 of 2 voters; b2 is disconnected
    interval: 1m
    input_series:
      - series: warren_raft_state{warren_cluster="a", job="warren", instance="a1", state="leader"}
        values: 1x20
      - series: warren_raft_voters_reachable{warren_cluster="a", job="warren", instance="a1"}
        values: 2x20
      - series: warren_raft_voters{warren_cluster="a", job="warren", instance="a1"}
        values: 3x20
      - series: warren_raft_state{warren_cluster="b", job="warren", instance="b1", state="leader"}
        values: 1x20
      - series: warren_raft_voters_reachable{warren_cluster="b", job="warren", instance="b1"}
        values: 4x20
      - series: warren_raft_voters{warren_cluster="b", job="warren", instance="b1"}
        values: 5x20
      - series: warren_raft_state{warren_cluster="b", job="warren", instance="b2", state="leader"}
        values: 0x20
      - series: warren_raft_voters_reachable{warren_cluster="b", job="warren", instance="b2"}
        values: 1x20
      - series: warren_raft_voters{warren_cluster="b", job="warren", instance="b2"}
        values: 5x20
      - series: warren_raft_state{warren_cluster="c", job="warren", instance="c1", state="leader"}
        values: 1x20
      - series: warren_raft_voters_reachable{warren_cluster="c", job="warren", instance="c1"}
        values: 3x20
      - series: warren_raft_voters{warren_cluster="c", job="warren", instance="c1"}
        values: 5x20
      - series: warren_raft_state{warren_cluster="d", job="warren", instance="d1", state="leader"}
        values: 1x20
      - series: warren_raft_voters_reachable{warren_cluster="d", job="warren", instance="d1"}
        values: 2x20
      - series: warren_raft_voters{warren_cluster="d", job="warren", instance="d1"}
        values: 2x20
    alert_rule_test:
      - {alertname: WarrenRedundancyLost, eval_time: 14m, exp_alerts: []}
      - alertname: WarrenRedundancyLost
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, warren_cluster: a}
            exp_annotations:
              summary: Warren cluster a cannot survive another failure
              description: The leader reaches only 2 voters, including itself. Losing one more stops the cluster.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#redundancy-is-lost
          - exp_labels: {severity: critical, warren_cluster: c}
            exp_annotations:
              summary: Warren cluster c cannot survive another failure
              description: The leader reaches only 3 voters, including itself. Losing one more stops the cluster.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#redundancy-is-lost

  - name: a1 stays quarantined, and a2 repairs itself
    interval: 1m
    input_series:
      - series: warren_raft_quarantined{warren_cluster="a", job="warren", instance="a1"}
        values: 1x5
      - series: warren_raft_quarantined{warren_cluster="a", job="warren", instance="a2"}
        values: 1 0x4
    alert_rule_test:
      - {alertname: WarrenNodeQuarantined, eval_time: 1m, exp_alerts: []}
      - alertname: WarrenNodeQuarantined
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a, job: warren, instance: a1}
            exp_annotations:
              summary: Warren node a1 is quarantined
              description: a1 cannot lead until it has repaired its data from a peer. Do not stop another node.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#a-node-is-quarantined

  - name: cluster a holds an election every minute, and b holds two
    interval: 1m
    input_series:
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a1"}
        values: 1x51
      - series: process_start_time_seconds{warren_cluster="a", job="warren", instance="a1"}
        values: 0x51
      - series: warren_raft_elections_total{warren_cluster="a", job="warren", instance="a1"}
        values: 1x30 2+1x20
      - series: warren_build_info{warren_cluster="b", job="warren", instance="b1"}
        values: 1x51
      - series: process_start_time_seconds{warren_cluster="b", job="warren", instance="b1"}
        values: 0x51
      - series: warren_raft_elections_total{warren_cluster="b", job="warren", instance="b1"}
        values: 1x30 2 3x19
    alert_rule_test:
      - {alertname: WarrenFrequentElections, eval_time: 33m, exp_alerts: []}
      - alertname: WarrenFrequentElections
        eval_time: 50m
        exp_alerts:
          - exp_labels: {severity: warning, warren_cluster: a}
            exp_annotations:
              summary: Warren cluster a keeps changing its leader
              description: There were 15 elections in 15 minutes, more than restarts explain.
              runbook_url: https://github.com/warrenmq/warren/blob/main/docs/runbook.md#frequent-elections
