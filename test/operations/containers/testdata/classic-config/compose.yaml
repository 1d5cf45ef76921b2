services:
  rabbit:
    image: rabbitmq:3.10.7-management
    volumes:
      - ./rabbitmq.config:/etc/rabbitmq/rabbitmq.config
      - ./rabbitmq-definitions.json:/etc/rabbitmq/rabbitmq-definitions.json
