apiVersion: v2
name: amqpd
description: A message broker that replaces RabbitMQ, as one node or a cluster
type: application
version: 0.6.0
appVersion: "0.9.0"
