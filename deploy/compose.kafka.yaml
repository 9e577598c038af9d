# Publishes the Kafka ports: docker compose -f deploy/compose.yaml -f deploy/compose.kafka.yaml up
# Clients on this machine use localhost:9092, and localhost:9592 for the Logger's history; KAFKA_PORT and HISTORY_PORT choose others.
services:
  node0:
    environment:
      # With a loopback address, it sends its clients to no other replica, and the others send none to it.
      CHORUS_KAFKA_ADVERTISE: 127.0.0.1:${KAFKA_PORT:-9092}
    ports: ["127.0.0.1:${KAFKA_PORT:-9092}:9092"]
  logger:
    environment:
      CHORUS_KAFKA_ADVERTISE: 127.0.0.1:${HISTORY_PORT:-9592}
    ports: ["127.0.0.1:${HISTORY_PORT:-9592}:9592"]
