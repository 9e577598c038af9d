# Three replicas, a Logger, Prometheus and Grafana: docker compose -f deploy/compose.yaml up
# Clients at localhost:11000, the cluster's page at http://localhost:18000, Grafana at http://localhost:3000.
# Kafka's clients in containers of this network use node1:9092,node2:9092; those on this machine need compose.kafka.yaml.
name: chorus

x-node: &node
  image: chorus:0.13.0
  # node0 builds the image for all; no registry has it.
  pull_policy: never
  # With on-failure, the servers would stay down after a restart of the engine.
  restart: unless-stopped
  # Time to hand the leadership over.
  stop_grace_period: 30s
  read_only: true
  tmpfs: [/tmp]

x-replica: &replica
  <<: *node
  # One line for all, and for every start.
  command:
    - Kvstore
    - -data=/data/node
    - -peer=node0=node0:12000
    - -peer=node1=node1:12000
    - -peer=node2=node2:12000
    - -join=node0:13000

x-environment: &environment
  CHORUS_PORT: 0.0.0.0:11000
  CHORUS_RAFT: 0.0.0.0:12000
  CHORUS_HJOIN: 0.0.0.0:13000
  CHORUS_HTTP: 0.0.0.0:18000
  CHORUS_KAFKA: 0.0.0.0:9092
  # With true, Kafka's clients and HTTP readers that begin at the start also get the Logger's trimmed messages.
  CHORUS_HISTORY: ${CHORUS_HISTORY:-false}
  # No keys: only these containers are in the network, and only this machine reaches the ports below.
  CHORUS_INSECURE: "true"

services:
  node0:
    <<: *replica
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    environment:
      <<: *environment
      CHORUS_ID: node0
      CHORUS_ADVERTISE: node0
    volumes: ["node0:/data"]
    ports: ["127.0.0.1:11000:11000", "127.0.0.1:18000:18000"]
  node1:
    <<: *replica
    environment: {<<: *environment, CHORUS_ID: node1, CHORUS_ADVERTISE: node1}
    volumes: ["node1:/data"]
  node2:
    <<: *replica
    environment: {<<: *environment, CHORUS_ID: node2, CHORUS_ADVERTISE: node2}
    volumes: ["node2:/data"]

  logger:
    <<: *node
    command: [Logger]
    environment:
      CHORUS_ID: log0
      CHORUS_ADVERTISE: logger
      CHORUS_RAFT: 0.0.0.0:12000
      CHORUS_JOIN: node0:13000
      CHORUS_HTTP: 0.0.0.0:18000
      CHORUS_KAFKA: 0.0.0.0:9592
      CHORUS_INSECURE: "true"
      CHORUS_LOGFOLDER: /data
    volumes: ["logger:/data"]
    depends_on: [node0]

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus
    ports: ["127.0.0.1:9090:9090"]

  grafana:
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
    volumes:
      - ./grafana/sources.yml:/etc/grafana/provisioning/datasources/chorus.yml:ro
      - ./grafana/dashboards.yml:/etc/grafana/provisioning/dashboards/chorus.yml:ro
      - ../monitoring/dashboard.json:/var/lib/grafana/dashboards/chorus.json:ro
    ports: ["127.0.0.1:3000:3000"]

volumes:
  node0:
  node1:
  node2:
  logger:
  prometheus:
