#!/usr/bin/env bash
# Runs three RabbitMQ nodes on one machine, each in its own network namespace, as a target for
# `warren chaos --target`. The script also implements the fault hooks. It requires root, iproute2
# and Debian's rabbitmq-server package. See docs/internals/testing.md.
#
#   rabbitmq.sh up               Start a new cluster and wait until it accepts clients.
#   rabbitmq.sh chaos [FLAG]...  Run `warren chaos` against it. Set WARREN to choose the binary.
#   rabbitmq.sh down             Stop the cluster and delete its data and namespaces.
#   rabbitmq.sh kill|stop|start|pause|resume|cut|heal NODE
#                                Inject a fault into node 1, 2 or 3, or undo it.
set -euo pipefail

dir=${RABBITMQ_CHAOS_DIR:-/tmp/rabbitmq-chaos}
bin=/usr/lib/rabbitmq/bin
nodes='1 2 3'
bridge=rabbitbr0
address() { echo "10.91.73.$1"; }
namespace() { echo "rabbit$1"; }
name() { echo "rabbit@$(address "$1")"; }

# inside NODE COMMAND... runs a command in a node's namespace, with that node's environment.
inside() {
	local node=$1
	shift
	ip netns exec "$(namespace "$node")" env HOME="$dir/$node" RABBITMQ_NODENAME="$(name "$node")" RABBITMQ_USE_LONGNAME=true \
		RABBITMQ_CONFIG_FILE="$dir/rabbitmq.conf" RABBITMQ_ENABLED_PLUGINS_FILE="$dir/plugins" RABBITMQ_CONF_ENV_FILE=/dev/null \
		RABBITMQ_MNESIA_BASE="$dir/$node/data" RABBITMQ_LOG_BASE="$dir/$node/log" RABBITMQ_PID_FILE="$dir/$node/pid" "$@"
}

start() { inside "$1" setsid "$bin/rabbitmq-server" >>"$dir/$1/output" 2>&1 </dev/null & }
signal() { kill "-$1" "$(cat "$dir/$2/pid")"; }

# blackhole_peers NODE add|del adds or deletes blackhole routes from a node to the other nodes.
blackhole_peers() {
	for other in $nodes; do
		[ "$other" = "$1" ] || ip -n "$(namespace "$1")" route "$2" blackhole "$(address "$other")"
	done
}

up() {
	mkdir -p "$dir"
	echo '[].' >"$dir/plugins"
	{ echo 'loopback_users = none'
	  echo 'cluster_partition_handling = pause_minority'
	  echo 'cluster_formation.peer_discovery_backend = classic_config'
	  for node in $nodes; do echo "cluster_formation.classic_config.nodes.$node = $(name "$node")"; done
	} >"$dir/rabbitmq.conf"
	ip link add "$bridge" type bridge
	ip addr add "$(address 254)/24" dev "$bridge"
	ip link set "$bridge" up
	for node in $nodes; do
		ip netns add "$(namespace "$node")"
		ip link add "$(namespace "$node")" type veth peer name eth0 netns "$(namespace "$node")"
		ip link set "$(namespace "$node")" master "$bridge" up
		ip -n "$(namespace "$node")" link set lo up
		ip -n "$(namespace "$node")" addr add "$(address "$node")/24" dev eth0
		ip -n "$(namespace "$node")" link set eth0 up
		mkdir -p "$dir/$node"
		(umask 077 && echo warren >"$dir/$node/.erlang.cookie")
		start "$node"
	done
	for node in $nodes; do
		until [ -s "$dir/$node/pid" ]; do sleep 0.2; done
		inside "$node" "$bin/rabbitmqctl" --longnames await_startup --timeout 120
	done
	inside 1 "$bin/rabbitmqctl" --longnames await_online_nodes 3 --timeout 60
}

down() {
	for node in $nodes; do
		ip netns pids "$(namespace "$node")" | xargs -r kill -9 || true
		ip netns del "$(namespace "$node")" || true
	done
	ip link del "$bridge" || true
	rm -rf "$dir"
}

chaos() {
	local targets=() hooks=() hook
	for node in $nodes; do targets+=(--target "amqp://guest:guest@$(address "$node"):5672/"); done
	for hook in kill stop start pause resume cut heal; do hooks+=("--hook-$hook" "$(realpath "$0") $hook {node}"); done
	"${WARREN:-warren}" chaos "${targets[@]}" "${hooks[@]}" "$@"
}

case ${1:-} in
up | down | chaos) "$@" ;;
start) start "$2" ;;
kill) signal KILL "$2" ;;
stop) inside "$2" "$bin/rabbitmqctl" --longnames stop "$dir/$2/pid" ;;
pause) signal STOP "$2" ;;
resume) signal CONT "$2" ;;
cut) blackhole_peers "$2" add ;;
heal) blackhole_peers "$2" del ;;
*) sed -n '2,/^set/s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
esac
