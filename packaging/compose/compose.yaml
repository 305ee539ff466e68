# Three Quartet nodes on one machine, with Prometheus and Grafana:
#
#   ./setup.sh && docker compose up --detach --build --wait
#
# All ports are published on 127.0.0.1 only. See docs/operations/kubernetes.md.
name: quartet

x-hardened: &hardened
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *hardened
  image: localhost/quartet
  pull_policy: never
  read_only: true
  tmpfs: [/tmp]
  mem_limit: 1g
  stop_grace_period: 60s
  command:
    - start
    - --data=/var/lib/quartet
    - --listen=0.0.0.0
    - --join=quartet-1:7201,quartet-2:7201,quartet-3:7201
    - --bootstrap-expect=3
    - --standalone-port=7379
    - --cores=2
    - --memory-limit=512Mi
    - --wait-if-left
    - --cluster-secret-file=/run/secrets/cluster-secret
    - --requirepass-file=/run/secrets/password
    - --metrics-password-file=/run/secrets/metrics-password
    - --tls-cert=/run/secrets/node.crt
    - --tls-key=/run/secrets/node.key
  secrets: [cluster-secret, password, metrics-password, ca.crt, node.crt, node.key]
  healthcheck:
    test: [CMD, quartet, wait, --requirepass-file=/run/secrets/password, --deadline=5s]
    interval: 10s
    timeout: 10s
    start_period: 60s

# For the health check, and for commands run with `docker compose exec`.
x-client: &client
  QUARTET_CACERT: /run/secrets/ca.crt

services:
  quartet-1:
    <<: *node
    # The other nodes use the image that this service builds.
    build:
      context: ../..
      dockerfile: packaging/Containerfile
    pull_policy: build
    environment:
      <<: *client
      QUARTET_ADVERTISE: quartet-1
    ports: ["127.0.0.1:7379:7379", "127.0.0.1:7101:7101"]
    volumes: ["quartet-1:/var/lib/quartet"]

  quartet-2:
    <<: *node
    environment:
      <<: *client
      QUARTET_ADVERTISE: quartet-2
    ports: ["127.0.0.1:7380:7379", "127.0.0.1:7102:7101"]
    volumes: ["quartet-2:/var/lib/quartet"]

  quartet-3:
    <<: *node
    environment:
      <<: *client
      QUARTET_ADVERTISE: quartet-3
    ports: ["127.0.0.1:7381:7379", "127.0.0.1:7103:7101"]
    volumes: ["quartet-3:/var/lib/quartet"]

  prometheus:
    <<: *hardened
    image: docker.io/prom/prometheus:v3.5.0
    secrets: [metrics-password, ca.crt]
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus

  grafana:
    <<: *hardened
    image: docker.io/grafana/grafana:12.1.0
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /run/secrets/grafana-password
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/quartet.json
      GF_ANALYTICS_REPORTING_ENABLED: "false"
    secrets: [grafana-password]
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./grafana/datasources.yml:/etc/grafana/provisioning/datasources/quartet.yml:ro
      - ./grafana/dashboards.yml:/etc/grafana/provisioning/dashboards/quartet.yml:ro
      - ../monitoring/grafana-dashboard.json:/etc/grafana/dashboards/quartet.json:ro
      - grafana:/var/lib/grafana

secrets:
  cluster-secret: {file: secrets/cluster-secret}
  password: {file: secrets/password}
  metrics-password: {file: secrets/metrics-password}
  grafana-password: {file: secrets/grafana-password}
  ca.crt: {file: secrets/ca.crt}
  node.crt: {file: secrets/node.crt}
  node.key: {file: secrets/node.key}

volumes:
  quartet-1:
  quartet-2:
  quartet-3:
  prometheus:
  grafana:
