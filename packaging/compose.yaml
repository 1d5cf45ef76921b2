# A cluster of three nodes on one Docker host. In the root of the repository:
#
#   docker build -t amqpd .
#   (umask 077; set -C; echo "AMQPD_CLUSTER_SECRET=$(openssl rand -hex 32)" >packaging/.env)    # once
#   docker compose -f packaging/compose.yaml up --wait
#
# The login is guest/guest, so the ports are published on loopback only.
# docs/reference/containers.md says how this file is tested.
name: amqpd

x-node: &node
  image: amqpd
  restart: unless-stopped
  stop_grace_period: 30s
  environment:
    AMQPD_CLUSTER_LISTEN: ":25672"
    AMQPD_CLUSTER_JOIN: node1:25672,node2:25672,node3:25672
    AMQPD_CLASSIC_QUEUE_REPLICAS: 3
    AMQPD_CLUSTER_SECRET: ${AMQPD_CLUSTER_SECRET:?set it to a random string}
  healthcheck:
    test: [CMD, rabbitmq-diagnostics, -q, check_running]
    interval: 5s
    start_period: 60s

services:
  node1:
    <<: *node
    hostname: node1
    ports: ["127.0.0.1:5672:5672", "127.0.0.1:15672:15672"]
    volumes: ["node1:/var/lib/rabbitmq"]
  node2:
    <<: *node
    hostname: node2
    ports: ["127.0.0.1:5673:5672", "127.0.0.1:15673:15672"]
    volumes: ["node2:/var/lib/rabbitmq"]
  node3:
    <<: *node
    hostname: node3
    ports: ["127.0.0.1:5674:5672", "127.0.0.1:15674:15672"]
    volumes: ["node3:/var/lib/rabbitmq"]

volumes:
  node1:
  node2:
  node3:
