# The image is built on Debian, or with --build-arg VARIANT=alpine on Alpine.
ARG VARIANT=debian
# Any Debian will do.
ARG BASE=debian:stable-slim

FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -o /amqpd ./cmd/amqpd && packaging/install /amqpd /programs

# Both variants have CA certificates for definitions over HTTPS, Python for rabbitmqadmin, and what
# probes, hooks and entry points written for RabbitMQ's and Bitnami's images call. The user has
# the numbers that it has in the same variant of RabbitMQ's image, so that its volumes fit.
FROM alpine:3 AS alpine
RUN apk add --no-cache bash ca-certificates coreutils curl openssl procps python3 su-exec
RUN addgroup -S -g 101 rabbitmq && adduser -S -u 100 -G rabbitmq -h /var/lib/rabbitmq -H rabbitmq

FROM ${BASE} AS debian
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates curl gosu openssl procps python3 && rm -rf /var/lib/apt/lists/*
RUN groupadd --system --gid 999 rabbitmq \
 && useradd --system --uid 999 --gid 999 --home-dir /var/lib/rabbitmq --no-create-home rabbitmq

FROM ${VARIANT}
COPY --from=build /programs /usr/bin
COPY packaging/docker-entrypoint.sh /usr/local/bin/
COPY packaging/10-defaults.conf /etc/rabbitmq/conf.d/
COPY packaging/liblog.sh /opt/bitnami/scripts/
# Any user may write where a node does, because a container may be run as any. The folders for plugins are
# there for Dockerfiles that download into them, and for the init container of Bitnami's chart; nothing reads them.
RUN mkdir -p /var/lib/rabbitmq /var/log/rabbitmq /data /opt/rabbitmq/plugins /opt/bitnami/rabbitmq/plugins \
 && ln -s /opt/rabbitmq/plugins /plugins \
 && ln -s /usr/bin /opt/rabbitmq/sbin \
 && chown -R rabbitmq:rabbitmq /var/lib/rabbitmq /var/log/rabbitmq /data /etc/rabbitmq /opt/rabbitmq \
 && chmod 1777 /var/lib/rabbitmq /var/log/rabbitmq /data /etc/rabbitmq /etc/rabbitmq/conf.d
ENV HOME=/var/lib/rabbitmq LANG=C.UTF-8 RABBITMQ_HOME=/opt/rabbitmq
VOLUME /var/lib/rabbitmq /data
EXPOSE 5671 5672 15671 15672 15692 25672 25672/udp 25673
HEALTHCHECK --interval=30s --timeout=10s --start-period=30s CMD ["rabbitmq-diagnostics", "-q", "ping"]
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["rabbitmq-server"]
