# Warren with the commands, user and paths of RabbitMQ's image. Build it from the repository root:
#   docker build -f deploy/rabbitmq/Dockerfile -t warren-rabbitmq .
# See docs/start/replacing-rabbitmq.md for how to run it.
ARG BASE=docker.io/library/debian:bookworm-slim

FROM docker.io/library/golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN deploy/licenses >/THIRD-PARTY-LICENSES.txt
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w" -o /warren ./cmd/warren

FROM ${BASE}
COPY --from=build /warren /usr/local/bin/warren
COPY --from=build /THIRD-PARTY-LICENSES.txt /usr/share/warren/
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY deploy/rabbitmq/docker-entrypoint.sh /usr/local/bin/
# The directories are writable for all, because a container may run as any user.
RUN groupadd --system --non-unique --gid 999 rabbitmq \
 && useradd --system --non-unique --uid 999 --gid rabbitmq --home-dir /var/lib/rabbitmq rabbitmq \
 && install -d -o rabbitmq -g rabbitmq -m 1777 /var/lib/rabbitmq /var/log/rabbitmq /etc/rabbitmq /etc/rabbitmq/conf.d \
      /bitnami /bitnami/rabbitmq /bitnami/rabbitmq/mnesia \
 && echo 'loopback_users.guest = false' >/etc/rabbitmq/conf.d/10-defaults.conf \
 && echo '[rabbitmq_management,rabbitmq_prometheus].' >/etc/rabbitmq/enabled_plugins \
 && chown -R rabbitmq:rabbitmq /etc/rabbitmq \
 && mkdir -p /opt/rabbitmq/sbin /opt/rabbitmq/plugins \
 && ln -s /opt/rabbitmq/plugins /plugins \
 && for name in rabbitmq-server rabbitmqctl rabbitmq-diagnostics rabbitmq-plugins rabbitmq-queues rabbitmq-upgrade rabbitmqadmin; do \
      ln -s warren /usr/local/bin/$name && ln -s /usr/local/bin/warren /opt/rabbitmq/sbin/$name || exit; \
    done
ENV HOME=/var/lib/rabbitmq RABBITMQ_HOME=/opt/rabbitmq LANG=C.UTF-8 \
    PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# As in RabbitMQ's image, only the entry point changes the user.
ENV RABBITMQ_KEEP_USER=true
VOLUME /var/lib/rabbitmq
EXPOSE 4369 5671 5672 15671 15672 15691 15692 25672
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["rabbitmq-server"]
