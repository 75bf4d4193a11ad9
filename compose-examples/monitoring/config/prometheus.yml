global:
  scrape_interval: 5s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: hoist
    authorization: {credentials_file: /run/secrets/metrics_token}
    static_configs:
      - targets: ["hoist-controller:9464"]
  - job_name: node
    # This name has one address for each replica, so new hosts appear without a change here.
    dns_sd_configs:
      - names: [tasks.node-exporter]
        type: A
        port: 9100
        refresh_interval: 5s
