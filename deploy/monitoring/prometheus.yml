# An example Prometheus configuration for Warren; see docs/operate/monitoring.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: warren
    static_configs:
      # List every node's --metrics-addr, not a load balancer. Add an entry for each further cluster.
      - targets: [n1:15692, n2:15692, n3:15692]
        labels:
          warren_cluster: production

    # To scrape --http-addr instead, or with --status-access login, a user with the monitoring tag:
    # basic_auth:
    #   username: prometheus
    #   password_file: /etc/prometheus/warren-password

    # With TLS, which uses the same port:
    # scheme: https
    # tls_config:
    #   ca_file: /etc/prometheus/warren-ca.crt

  # An archiver's --metrics-addr, with the cluster's name in another label:
  # - job_name: warren-archive
  #   static_configs:
  #     - targets: [archiver:15694]
  #       labels:
  #         warren_archive: production
  # The same for a standby:
  #     - targets: [standby:15695]
  #       labels:
  #         warren_standby: production
