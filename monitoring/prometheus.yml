# Prometheus for a cluster on this machine: three servers with -http :18000, :18001 and :18002.
global:
  scrape_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: chorus
    static_configs:
      - targets: ["127.0.0.1:18000", "127.0.0.1:18001", "127.0.0.1:18002"]
      # The Logger of Client cluster up. Remove these lines if you have none.
      - targets: ["127.0.0.1:18500"]
        labels: {role: logger}
