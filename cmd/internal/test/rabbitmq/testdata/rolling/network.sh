# Creates the hosts mq1, mq2 and mq3 at 192.0.2.1 to 192.0.2.3, on a bridge with the address
# 192.0.2.254. It must run in private network and mount namespaces.
#
#   sh -e network.sh debian|translated DIRECTORY
#
# DIRECTORY/HOST/run then runs a command on a host, and DIRECTORY/HOST/python is Ansible's way there.
network=$1 site=$2
mount -t tmpfs tmpfs /run # for the names of the namespaces
ip link set lo up
ip link add lan up type bridge
ip address add 192.0.2.254/24 dev lan

# attach NAMESPACE ADDRESS configures the namespace's end of a link.
attach() {
	ip -n "$1" link set lo up
	ip -n "$1" link set eth0 up
	ip -n "$1" address add "$2/24" dev eth0
}

for n in 1 2 3; do
	host=mq$n outer=mq$n own=127.0.1.1
	[ "$network" = debian ] || outer=engine$n own=172.17.0.2
	ip netns add $outer
	ip link add $host up master lan type veth peer name eth0 netns $outer
	attach $outer 192.0.2.$n
	if [ "$network" = translated ]; then
		ip netns add $host
		ip -n $outer link add inner up type veth peer name eth0 netns $host
		ip -n $outer address add 172.17.0.1/24 dev inner
		attach $host $own
		ip -n $host route add default via 172.17.0.1
		ip netns exec $outer sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
		ip netns exec $outer nft -f - <<-END
			table ip nat {
				chain published {
					type nat hook prerouting priority dstnat
					iifname eth0 tcp dport { 4369, 5672, 15672, 25672 } dnat to $own
				}
				chain outgoing {
					type nat hook postrouting priority srcnat
					oifname eth0 masquerade
				}
			}
		END
	fi

	dir=$site/$host
	mkdir "$dir"
	printf '%s\n' '127.0.0.1 localhost' '192.0.2.1 mq1' '192.0.2.2 mq2' '192.0.2.3 mq3' |
		sed "s/.* $host/$own $host/" >"$dir/hosts"
	cat >"$dir/run" <<-END
		#!/bin/sh
		export PATH="$site/bin:\$PATH" HOME="$dir" RABBITMQ_ERLANG_COOKIE=a-cookie-of-more-than-twenty-bytes
		export RABBITMQ_MNESIA_BASE="$dir" RABBITMQ_LOG_BASE="$dir" RABBITMQ_PID_FILE="$dir/pid"
		export RABBITMQ_CONFIG_FILE="$PWD/rabbitmq.conf" RABBITMQ_ENABLED_PLUGINS_FILE="$PWD/enabled_plugins"
		export RABBITMQ_CONFIG_FILES="$dir/none" RABBITMQ_CONF_ENV_FILE="$dir/none"
		exec ip netns exec $host unshare --uts sh -ec \\
			'hostname $host; mount --bind "$dir/hosts" /etc/hosts; exec "\$@"' sh "\$@"
	END
	printf '#!/bin/sh\nexec "%s" /usr/bin/python3 "$@"\n' "$dir/run" >"$dir/python"
	chmod +x "$dir/run" "$dir/python"
done
