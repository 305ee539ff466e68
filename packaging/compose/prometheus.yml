global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - /etc/prometheus/alerts.yml

scrape_configs:
  - job_name: quartet
    scheme: https
    tls_config:
      ca_file: /run/secrets/ca.crt
    basic_auth:
      username: metrics
      password_file: /run/secrets/metrics-password
    static_configs:
      - targets: ["quartet-1:7101", "quartet-2:7101", "quartet-3:7101"]
