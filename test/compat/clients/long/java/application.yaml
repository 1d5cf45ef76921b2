logging.level.root: warn
spring.cloud.function.definition: partitioned;failing;anonymous
spring.cloud.stream:
  output-bindings: orders
  bindings:
    orders:
      producer: {partition-key-expression: "headers['customer']", partition-count: 3}
    partitioned-in-0:
      destination: orders
      group: billing
      consumer: {partitioned: true, instance-count: 3, instance-index-list: [0, 1, 2]}
    failing-in-0:
      destination: payments
      group: bank
      consumer: {back-off-initial-interval: 10}
    anonymous-in-0:
      destination: payments
  rabbit.bindings:
    partitioned-in-0.consumer: {quorum.enabled: true, single-active-consumer: true}
    failing-in-0.consumer: {auto-bind-dlq: true, quorum.enabled: true, dlq-quorum.enabled: true}
