services:
  rabbitmq:
    image: rabbitmq:3.12-management-alpine
    ports: ["5672"]
