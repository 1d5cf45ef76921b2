services:
  rabbitmq:
    image: rabbitmq:3-management
    hostname: rabbit
    volumes:
      - data:/var/lib/rabbitmq
      - logs:/var/log/rabbitmq
volumes:
  data:
  logs:
