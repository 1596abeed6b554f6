#!/bin/sh
# Without RABBITMQ_KEEP_USER, rabbitmq-server runs as the owner of its data directory. The engine creates
# a missing mount point for root, and a node that a script of root has started leaves root's files. This
# script gives both away. It changes none of RabbitMQ's files.
set -eu

# reown DIRECTORY gives root's files in a data directory to the owner of that directory, or of its parent.
reown() {
	[ -d "$1" ] || return 0
	model=$1
	[ ! -O "$1" ] || model=$1/..
	chown -hR --from=0 --reference="$model" "$1/" || true
}

if [ "${1-}" = rabbitmq-server ] && [ "$(id -u)" = 0 ]; then
	unset RABBITMQ_KEEP_USER
	base=${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}
	for dir in /var/lib/rabbitmq "$base" "$base"/*@* "${RABBITMQ_MNESIA_DIR-}" \
		/bitnami /bitnami/rabbitmq /bitnami/rabbitmq/mnesia /bitnami/rabbitmq/mnesia/*@*; do
		[ -d "$dir" ] || continue
		[ ! -O "$dir" ] || chown rabbitmq:rabbitmq "$dir" || true # some file systems have no owners
		reown "$dir/warren"
	done
	reown "${WARREN_DATA_DIR-}"
	# Often only root can read a mounted cookie. It applies unless a variable gives one.
	cookie=/var/lib/rabbitmq/.erlang.cookie
	if [ -f $cookie ] && [ ! -L $cookie ] && ! env | grep -q '^RABBITMQ_SERVER_.*-setcookie'; then
		export RABBITMQ_ERLANG_COOKIE="${RABBITMQ_ERLANG_COOKIE:-$(cat $cookie || true)}"
	fi
fi
exec "$@"
