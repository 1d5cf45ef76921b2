services:
  broker:
    image: rabbitmq:3.12-management-alpine
    hostname: broker
    environment:
      - RABBITMQ_DEFAULT_USER=shop
      - RABBITMQ_DEFAULT_PASS=shop
      - RABBITMQ_DEFAULT_VHOST=shop
      - TZ=Europe/Berlin
    healthcheck:
      test: ["CMD", "rabbitmqctl", "status"]
