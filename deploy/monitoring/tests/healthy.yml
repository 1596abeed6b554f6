# No alert fires during normal operation.
# Run: promtool test rules FILE. Node a1 belongs to cluster a, node b1 to cluster b, and so on.
rule_files: [../alerts.yml]
evaluation_interval: 1m
tests:
  - name: an idle single node
    interval: 1m
    input_series:
      - series: up{warren_cluster="a", job="warren", instance="a1"}
        values: 1x120
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a1"}
        values: 1x120
      - series: warren_ready{warren_cluster="a", job="warren", instance="a1"}
        values: 1x120
      - series: warren_raft_voters{warren_cluster="a", job="warren", instance="a1"}
        values: 1x120
      - series: warren_raft_voters_reachable{warren_cluster="a", job="warren", instance="a1"}
        values: 1x120
      - series: warren_raft_elections_total{warren_cluster="a", job="warren", instance="a1"}
        values: 1x120
      - series: process_start_time_seconds{warren_cluster="a", job="warren", instance="a1"}
        values: 0x120
      - series: warren_queue_messages{warren_cluster="a", job="warren", instance="a1"}
        values: 0x120
      - series: warren_publishers_blocked{warren_cluster="a", job="warren", instance="a1"}
        values: 0x120
      - series: rabbitmq_disk_space_available_bytes{warren_cluster="a", job="warren", instance="a1"}
        values: 10000000000x120
      - series: rabbitmq_disk_space_available_limit_bytes{warren_cluster="a", job="warren", instance="a1"}
        values: 209715200x120
      - series: warren_raft_state{warren_cluster="a", job="warren", instance="a1", state="leader"}
        values: 1x120
      - series: warren_commit_seconds_bucket{warren_cluster="a", job="warren", instance="a1", le="0.1"}
        values: 0+0x120
      - series: warren_commit_seconds_bucket{warren_cluster="a", job="warren", instance="a1", le="1"}
        values: 0+0x120
      - series: warren_commit_seconds_bucket{warren_cluster="a", job="warren", instance="a1", le="+Inf"}
        values: 0+0x120
      - series: warren_per_queue_messages_ready{warren_cluster="a", job="warren", instance="a1", vhost="/", queue="orders"}
        values: 0x120
      - series: warren_per_queue_consumers{warren_cluster="a", job="warren", instance="a1", vhost="/", queue="orders"}
        values: 0x120
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[2h])
        eval_time: 2h
        exp_samples: []

  - name: a rolling restart that always stops the leader, for 3 minutes, and needs two elections
    interval: 1m
    input_series:
      - series: up{warren_cluster="a", job="warren", instance="a1"}
        values: 1x29 0x2 1x37
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a1"}
        values: 1x29 stale _x2 1x37
      - series: warren_raft_state{warren_cluster="a", job="warren", instance="a1", state="leader"}
        values: 1x29 stale _x2 0x5 1x31
      - series: warren_ready{warren_cluster="a", job="warren", instance="a1"}
        values: 1x29 stale _x2 0x1 1x2 0 1x31
      - series: warren_raft_voters{warren_cluster="a", job="warren", instance="a1"}
        values: 3x29 stale _x2 3x37
      - series: warren_raft_voters_reachable{warren_cluster="a", job="warren", instance="a1"}
        values: 3x29 stale _x2 2x8 3x28
      - series: warren_raft_elections_total{warren_cluster="a", job="warren", instance="a1"}
        values: 1x29 stale _x2 1 3x3 5x32
      - series: process_start_time_seconds{warren_cluster="a", job="warren", instance="a1"}
        values: 0x29 stale _x2 1980x37
      - series: warren_queue_messages{warren_cluster="a", job="warren", instance="a1"}
        values: 500000x29 stale _x2 0 500000x36
      - series: up{warren_cluster="a", job="warren", instance="a2"}
        values: 1x33 0x2 1x33
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a2"}
        values: 1x33 stale _x2 1x33
      - series: warren_raft_state{warren_cluster="a", job="warren", instance="a2", state="leader"}
        values: 0x30 1x2 stale _x2 0x33
      - series: warren_ready{warren_cluster="a", job="warren", instance="a2"}
        values: 1x29 0 1x2 stale _x2 0x1 1x31
      - series: warren_raft_voters{warren_cluster="a", job="warren", instance="a2"}
        values: 3x33 stale _x2 3x33
      - series: warren_raft_voters_reachable{warren_cluster="a", job="warren", instance="a2"}
        values: 3x29 2x3 stale _x2 2x4 3x28
      - series: warren_raft_elections_total{warren_cluster="a", job="warren", instance="a2"}
        values: 1x29 3x3 stale _x2 1 3x32
      - series: process_start_time_seconds{warren_cluster="a", job="warren", instance="a2"}
        values: 0x33 stale _x2 2220x33
      - series: warren_queue_messages{warren_cluster="a", job="warren", instance="a2"}
        values: 500000x33 stale _x2 0 500000x32
      - series: up{warren_cluster="a", job="warren", instance="a3"}
        values: 1x37 0x2 1x29
      - series: warren_build_info{warren_cluster="a", job="warren", instance="a3"}
        values: 1x37 stale _x2 1x29
      - series: warren_raft_state{warren_cluster="a", job="warren", instance="a3", state="leader"}
        values: 0x34 1x2 stale _x2 0x29
      - series: warren_ready{warren_cluster="a", job="warren", instance="a3"}
        values: 1x29 0 1x2 0 1x2 stale _x2 0 1x28
      - series: warren_raft_voters{warren_cluster="a", job="warren", instance="a3"}
        values: 3x37 stale _x2 3x29
      - series: warren_raft_voters_reachable{warren_cluster="a", job="warren", instance="a3"}
        values: 3x29 2x7 stale _x2 2 3x28
      - series: warren_raft_elections_total{warren_cluster="a", job="warren", instance="a3"}
        values: 1x29 3x3 5x3 stale _x2 1x29
      - series: process_start_time_seconds{warren_cluster="a", job="warren", instance="a3"}
        values: 0x37 stale _x2 2460x29
      - series: warren_queue_messages{warren_cluster="a", job="warren", instance="a3"}
        values: 500000x37 stale _x2 0 500000x28
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[70m])
        eval_time: 70m
        exp_samples: []
