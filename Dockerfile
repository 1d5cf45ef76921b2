# The image is based on Debian, or on Alpine with --build-arg VARIANT=alpine.
ARG VARIANT=debian
# Any Debian release works as the base.
ARG BASE=debian:stable-slim

FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o /amqpd ./cmd/amqpd && packaging/install /amqpd /programs
RUN go run ./packaging/licences >/LICENSES.txt

# Both variants include CA certificates for loading definitions over HTTPS, Python for rabbitmqadmin, and the
# programs that probes, hooks and entry points written for RabbitMQ's and Bitnami's images call. The user has
# the same UID and GID as in the matching RabbitMQ image, so that existing volumes keep working.
FROM alpine:3 AS alpine
RUN apk add --no-cache bash ca-certificates coreutils curl openssl procps python3 su-exec
RUN addgroup -S -g 101 rabbitmq && adduser -S -u 100 -G rabbitmq -h /var/lib/rabbitmq -H rabbitmq

FROM ${BASE} AS debian
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates curl gosu openssl procps python3 && rm -rf /var/lib/apt/lists/*
RUN groupadd --system --gid 999 rabbitmq \
 && useradd --system --uid 999 --gid 999 --home-dir /var/lib/rabbitmq --no-create-home rabbitmq

# The default is repeated because buildah 1.28 ignores that of ARG when it decides which stages to skip.
FROM ${VARIANT:-debian}
COPY --from=build /programs /usr/bin
COPY --from=build /LICENSES.txt /usr/share/amqpd/
COPY packaging/docker-entrypoint.sh /usr/local/bin/
COPY packaging/10-defaults.conf /etc/rabbitmq/conf.d/
COPY packaging/liblog.sh /opt/bitnami/scripts/
# The node's directories are writable by everyone, because a container may run as any user. The plugin
# directories exist for Dockerfiles that download into them and for the init container of Bitnami's chart;
# nothing reads them. The file /usr/share/amqpd/image tells amqpd's commands that they run in this image.
RUN mkdir -p /var/lib/rabbitmq /var/log/rabbitmq /data /opt/rabbitmq/plugins /opt/bitnami/rabbitmq/plugins \
 && install -D -m 644 /dev/null /usr/share/amqpd/image \
 && ln -s /opt/rabbitmq/plugins /plugins \
 && ln -s /usr/bin /opt/rabbitmq/sbin \
 && chown -R rabbitmq:rabbitmq /var/lib/rabbitmq /var/log/rabbitmq /data /etc/rabbitmq /opt/rabbitmq \
 && chmod 1777 /var/lib/rabbitmq /var/log/rabbitmq /data /etc/rabbitmq /etc/rabbitmq/conf.d
ENV HOME=/var/lib/rabbitmq LANG=C.UTF-8 RABBITMQ_HOME=/opt/rabbitmq
# Earlier images kept the data in /data. Compose hands an anonymous volume on to a new container only if the new image declares it too.
VOLUME /var/lib/rabbitmq /data
EXPOSE 5551 5552 5671 5672 15671 15672 15692 25672 25672/udp
HEALTHCHECK --interval=30s --timeout=10s --start-period=30s CMD ["rabbitmq-diagnostics", "-q", "ping"]
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["rabbitmq-server"]
