# Common set-ups of RabbitMQ's image, for TestRabbitMQImage. Each example runs in an empty directory.

mq=10.78.0.10 image=warren-rabbitmq
login=(-e RABBITMQ_DEFAULT_USER=app -e RABBITMQ_DEFAULT_PASS=secret)
guest=amqp://guest:guest@$mq app=amqp://app:secret@$mq

start() { options=("$@"); podman run -d --name mq --cgroup-parent "$CGROUP" --network examples --ip $mq --mac-address 02:00:00:00:00:10 "$@" $image; }
remove() { podman rm --force --time=0 --volumes mq; }
finish() { podman logs --tail 20 mq || true; remove; }
inside() { podman exec mq "$@"; }
client() { podman exec client /client "$@"; }
logged() { podman logs mq 2>&1 | grep -F "$1"; }
await() { local end=$((SECONDS + 120)); until "$@"; do [ $SECONDS -lt $end ]; sleep 0.2; done; }
started() { await logged 'Server startup complete'; }
works() { client send "$1"; client receive "$1"; }
derive() { image=derived; podman build --pull=never --layers=false --isolation=chroot --format=docker -t $image .; }

# fails TEXT COMMAND… requires a command to fail and to print the text.
fails() { if "${@:2}" >output 2>&1; then return 1; fi; grep -F "$1" output; }

# survives URL kills the container after a message is sent, and finds the message in a new one.
survives() { client send "$1"; remove; start "${options[@]}"; started; client receive "$1"; }

tls_options() { printf "$1.%s\n" 'cacertfile = /tls/ca.pem' 'certfile = /tls/cert.pem' 'keyfile = /tls/key.pem'; }

example_01_guest_and_volume() {
	start -v one:/var/lib/rabbitmq
	started
	logged 'guest can log in from other hosts'
	inside grep -P '^Uid:\t999\t' /proc/1/status
	inside test -s /var/lib/rabbitmq/warren/identity
	survives $guest
}

example_02_variables() {
	mkdir data
	start "${login[@]}" -e RABBITMQ_DEFAULT_VHOST=shop -e RABBITMQ_ERLANG_COOKIE=cookie -v "$PWD/data:/var/lib/rabbitmq/mnesia"
	started
	fails 403 client send $guest
	survives $app/shop
}

example_03_health_check() {
	start "${login[@]}" --health-cmd '["rabbitmqctl","status"]' --health-interval disable
	await podman healthcheck run mq
	works $app
}

example_04_node_name_and_tuning() {
	printf 'max_message_size = 536870912\r\nconsumer_timeout = 86400000\r\n' >rabbitmq.conf
	start "${login[@]}" -e RABBITMQ_NODENAME=bus@localhost -v four:/var/lib/rabbitmq -v "$PWD/rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro"
	await inside sh -c 'rabbitmq-diagnostics -q ping'
	logged 'rabbitmq.conf:1: max_message_size: changed'
	survives $app
}

example_05_only_ports() {
	start --user 1234 --read-only
	await client fetch http://guest:guest@$mq:15672/api/overview
	client fetch http://$mq:15692/metrics
	works $guest
}

example_06_status_in_a_shell() {
	touch definitions.json
	start "${login[@]}" -v "$PWD/definitions.json:/definitions.json"
	await inside sh -c 'rabbitmqctl status'
	inside rabbitmqctl export_definitions /definitions.json
	grep '"app"' definitions.json
	works $app
}

example_07_plain_and_tls_ports() {
	mkdir etc
	echo '[rabbitmq_management,rabbitmq_top,rabbitmq_auth_mechanism_ssl].' >etc/enabled_plugins
	{
		printf '%s\n' 'log.console = false' 'log.file.level = debug' 'loopback_users = none' 'loopback_users.guest = true' \
			'listeners.tcp.default = 5000' 'listeners.tcp.default = 5672' 'listeners.ssl.default = 5671' \
			'management.tcp.port = 15672' 'management.ssl.port = 15671' 'ssl_options.verify = verify_peer' \
			'ssl_options.fail_if_no_peer_cert = false' 'auth_mechanisms.1 = PLAIN' 'auth_mechanisms.2 = EXTERNAL'
		tls_options ssl_options
		tls_options management.ssl
	} >etc/rabbitmq.conf
	start -v "$PWD/etc:/etc/rabbitmq:ro" -v "$CERTS:/tls:ro"
	inside rabbitmqctl await_startup --timeout 120
	works $guest
	works amqps://guest:guest@$mq
	client fetch http://guest:guest@$mq:15672/api/overview
	client fetch https://guest:guest@$mq:15671/api/overview
	fails 'requires TLS' client fetch http://guest:guest@$mq:15671/api/overview
}

example_08_testcontainers_go() {
	{
		printf '%s\n' 'default_user = app' 'default_pass = secret' 'listeners.tcp = none' 'listeners.ssl.default = 5671' \
			'ssl_options.depth = 1' 'ssl_options.verify = verify_none'
		tls_options ssl_options
	} >own.conf
	start -e RABBITMQ_CONFIG_FILE=/etc/rabbitmq/own.conf -v "$PWD/own.conf:/etc/rabbitmq/own.conf" -v "$CERTS:/tls:ro"
	started
	logged 'started TLS (SSL) listener on [::]:5671'
	works amqps://app:secret@$mq
	fails refused client send $app
}

example_09_testcontainers_java() {
	start -e RABBITMQ_DEFAULT_USER=guest -e RABBITMQ_DEFAULT_PASS=guest
	started
	works $guest
	[ "$(logged 'Server startup complete' | wc -l)" = 1 ]
	inside rabbitmqadmin declare queue name=jobs durable=true
	inside rabbitmqctl list_queues | grep ^jobs
}

example_10_testcontainers_dotnet() {
	start "${login[@]}"
	started
	works $app
}

example_11_testcontainers_python() {
	start "${login[@]}" -e RABBITMQ_DEFAULT_VHOST=tests -e RABBITMQ_NODE_PORT=5700
	await client send $app:5700/tests
	client receive $app:5700/tests
}

example_12_plugins_and_definitions() {
	printf '%s\n' 'management.load_definitions = /etc/rabbitmq/definitions.json' 'loopback_users.guest = false' >rabbitmq.conf
	cat >definitions.json <<-'END'
		{"users": [{"name": "guest", "password": "guest", "tags": "administrator"}], "vhosts": [{"name": "shop"}],
		"permissions": [{"user": "guest", "vhost": "shop", "configure": ".*", "write": ".*", "read": ".*"}]}
	END
	cat >Dockerfile <<-END
		FROM $image
		RUN rabbitmq-plugins enable --offline rabbitmq_mqtt rabbitmq_federation_management rabbitmq_stomp
		COPY rabbitmq.conf definitions.json /etc/rabbitmq/
	END
	derive
	start
	started
	logged 'started STOMP TCP listener'
	works $guest/shop
	# An MQTT CONNECT for shop:guest, and the CONNACK that accepts it.
	podman exec client bash -c "exec 3<>/dev/tcp/$mq/1883
		printf '\x10\x20\0\4MQTT\4\xc2\0\0\0\1a\0\x0ashop:guest\0\5guest' >&3; od -An -N4 -tx1 <&3" | grep '20 02 00 00'
	podman exec client bash -c "exec 3<>/dev/tcp/$mq/61613
		printf 'CONNECT\nhost:shop\nlogin:guest\npasscode:guest\n\n\0' >&3; head -n1 <&3" | grep -x CONNECTED
}

example_13_server_in_the_background() {
	cat >init <<-'END'
		rabbitmq-server &
		until rabbitmqctl list_users -sq | grep -q guest; do sleep 0.1; done
		rabbitmqctl add_user app secret && rabbitmqctl set_permissions app '.*' '.*' '.*' && echo provisioned
		wait
	END
	printf '%s\n' "FROM $image" 'RUN apt-get check' 'COPY init /' 'CMD ["bash", "/init"]' >Dockerfile
	derive
	start
	await logged provisioned
	inside rabbitmq-diagnostics check_port_connectivity | grep 'Successfully connected to ports 5672, 15672, 15692'
	works $app
}

example_14_devstack() {
	start
	started
	inside sh -ec 'rabbitmqctl list_users | grep ^guest; rabbitmqctl list_vhosts | grep -x /; rabbitmqctl add_user app old
		rabbitmqctl change_password app secret; rabbitmqctl set_permissions app ".*" ".*" ".*"; rabbitmqctl delete_user guest'
	podman restart mq
	await inside rabbitmqctl ping
	works $app
	fails 403 client send $guest
}

example_15_ansible() {
	start "${login[@]}"
	started
	inside rabbitmqctl -q -n rabbit status | grep -E '^RabbitMQ version: [0-9.]+$'
	inside rabbitmqctl -q -n rabbit status --formatter json | grep '"rabbitmq_version":"'
	inside rabbitmqctl -q -n rabbit authenticate_user app secret
	inside rabbitmq-plugins list -E -m | grep -x rabbitmq_management
	works $app
}

example_16_puppet_without_eval() {
	start "${login[@]}"
	started
	[ "$(inside rabbitmqctl list_users -q --no-table-headers)" = $'app\t[administrator]' ]
	fails authenticate_user inside rabbitmqctl eval 'ok.'
	works $app
}

example_17_bitnami() {
	mkdir inner outer
	for volume in seventeen:/bitnami/rabbitmq/mnesia "$PWD/inner:/bitnami/rabbitmq/mnesia" "$PWD/outer:/bitnami"; do
		start -e RABBITMQ_USERNAME=app -e RABBITMQ_PASSWORD=secret -v "$volume"
		started
		fails 403 client send $guest
		survives $app
		inside grep -P '^Uid:\t999\t' /proc/1/status
		inside rabbitmqctl ping
		remove
	done
	start -e RABBITMQ_USERNAME=app -e RABBITMQ_PASSWORD=secret
	started
	logged 'creates no user'
}

example_18_root_without_the_entry_point() {
	echo 'rabbitmq-server & wait' >init
	start -v eighteen:/var/lib/rabbitmq -v "$PWD/init:/init" --entrypoint '["sh", "/init"]' -e RABBITMQ_PID_FILE=/tmp/pid
	started
	inside sh -c 'readlink /proc/$(cat /tmp/pid)/fd/1'
	client send $guest
	remove
	start -v eighteen:/var/lib/rabbitmq
	started
	inside grep -P '^Uid:\t999\t' /proc/1/status
	client receive $guest
}

example_19_directory_of_root_with_files() {
	mkdir -m 700 data
	touch data/.gitkeep data/.erlang.cookie
	start -v "$PWD/data:/var/lib/rabbitmq"
	started
	inside grep -P '^Uid:\t999\t' /proc/1/status
	[ -O data/.erlang.cookie ]
	client send $guest
	remove
	chown -R 0:0 data # as a node that ran as root leaves it
	start "${options[@]}"
	started
	inside grep -P '^Uid:\t999\t' /proc/1/status
	client receive $guest
}

example_20_hooks_and_resets() {
	start
	started
	client send $guest
	inside sh -ec 'rabbitmq-queues check_if_node_is_quorum_critical; rabbitmq-upgrade await_online_quorum_plus_one
		rabbitmqctl stop_app; rabbitmqctl reset; rabbitmqctl start_app'
	fails 404 client receive $guest
	works $guest
}
