services:
  rabbitmq:
    image: rabbitmq:3-management
    environment:
      RABBITMQ_ERLANG_COOKIE: "a cookie that nobody else has"
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: -rabbitmq_management load_definitions "/opt/definitions.json"
    volumes:
      - ./definitions.json:/opt/definitions.json
    healthcheck:
      test: rabbitmq-diagnostics -q ping
