apiVersion: 1
providers:
  - name: quartet
    type: file
    options:
      path: /etc/grafana/dashboards
