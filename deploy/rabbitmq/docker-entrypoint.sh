#!/bin/sh
# rabbitmq-server runs as the owner of its data directory. The engine creates a missing mount point for
# root, so this script gives such directories to rabbitmq. It changes none of RabbitMQ's files.
set -eu

if [ "${1-}" = rabbitmq-server ] && [ "$(id -u)" = 0 ]; then
	base=${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}
	for dir in /var/lib/rabbitmq "$base" "$base"/*@* "${RABBITMQ_MNESIA_DIR-}"; do
		[ -d "$dir" ] && [ -O "$dir" ] || continue
		# A directory without files has no data. Some file systems have no owners.
		[ -n "$(find "$dir" -type f -print -quit)" ] || chown rabbitmq:rabbitmq "$dir" || true
	done
fi
exec "$@"
