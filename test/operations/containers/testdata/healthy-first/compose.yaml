services:
  rabbitmq:
    image: rabbitmq:3-management
    environment:
      RABBITMQ_DEFAULT_USER: ${RABBIT_USER:-user}
      RABBITMQ_DEFAULT_PASS: ${RABBIT_PASS:-bitnami}
    healthcheck:
      test: rabbitmq-diagnostics check_port_connectivity
      interval: 5s
  worker:
    image: worker
    depends_on:
      rabbitmq:
        condition: service_healthy
