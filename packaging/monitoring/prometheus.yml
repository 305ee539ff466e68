# An example configuration for three nodes with TLS and users; see docs/operations/monitoring.md.
# Relative paths start at the directory of this file.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
  # For links in the alerts, enter the address of your copy of docs/operations/monitoring.md.
  # external_labels:
  #   runbook_base_url:

rule_files:
  - alerts.yml

scrape_configs:
  # The alerts and the Grafana dashboard select this job name.
  - job_name: quartet
    # Remove `scheme` and `tls_config` if the nodes have no TLS.
    scheme: https
    tls_config:
      ca_file: quartet-ca.crt
    # Remove `basic_auth` if the nodes need no login.
    basic_auth:
      username: prometheus
      password_file: quartet-password
    static_configs:
      - targets: ["10.0.0.1:7101", "10.0.0.2:7101", "10.0.0.3:7101"]
        # Needed only to monitor several clusters: add an entry with another name for each.
        labels:
          cluster: main
