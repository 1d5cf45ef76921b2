apiVersion: v2
name: amqpd
description: A message broker that replaces RabbitMQ, as one node or a cluster
type: application
version: 0.7.0
appVersion: "0.10.0"
