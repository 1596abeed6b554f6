package rabbitconf

import (
	"cmp"
	"net"
	"strconv"
	"strings"
)

// streamPluginKeys tell the plugin's keys from those of RabbitMQ's core, which also begin with "stream.".
const streamPluginKeys = "stream.listeners.* stream.advertised_*"

// streamRules covers the stream protocol. Released versions ignore all of these keys, so none of them
// stops a node.
func streamRules() []rule {
	return []rule{
		{"stream.listeners.tcp stream.listeners.tcp.* stream.listeners.ssl stream.listeners.ssl.*", "`--stream-addr`, `--streams-addr`, `--listen`", nil},
		{"stream.advertised_host stream.advertised_port", "`--advertise-stream`; with `rabbitmq-server`, the host defaults to that of the node's name", nil},
		{"stream.advertised_tls_host stream.advertised_tls_port", "`--advertise-streams`; the host defaults to `stream.advertised_host`", nil},
		optional(proxyRule("stream.proxy_protocol")),
		ignored("stream.heartbeat", "stream clients are offered 60 s, and may choose another interval"),
		bounded("stream.frame_max", "stream-frame-max", 4<<10, 8<<20, ""),
		ignored("stream.initial_frame_max", "a frame of the stream protocol may have 64 KiB during the handshake"),
		ignored("stream.max_super_stream_partitions", "a super stream may have 1,000 partitions"),
		ignored("stream.max_uncompressed_sub_entry_batch_size", "a sub-batch may have 8 MiB when it is unpacked"),
		ignored("stream.ssl_cert_login", "stream clients can log in with a certificate if auth_mechanisms has EXTERNAL"),
	}
}

// streamListeners opens the plugin's ports.
func (t *translator) streamListeners() {
	listen := func(protocol, tlsPrefix, key string, defaults ...entry) {
		ports, groups := t.ports, t.tlsGroups
		if !t.try(func(t *translator) { t.listen(protocol, tlsPrefix, t.members(key, defaults...)...) }) {
			t.ports, t.tlsGroups = ports, groups
		}
	}
	if t.isActiveBy("stream", streamPluginKeys) {
		listen("stream", "", "stream.listeners.tcp", entry{value: "5552"})
		listen("streams", "ssl_options.", "stream.listeners.ssl")
	}
}

// streamAddresses sets the advertised addresses, even without the plugin, which may be enabled while the
// node runs. It follows cluster, which may complete the node's name.
func (t *translator) streamAddresses() {
	host, self := t.advertisedHost("stream.advertised_host"), NodeName(t.site.NodeName())
	if t.Cluster != nil {
		self = t.Cluster.Self
	}
	if host.value == "" && t.target == RabbitMQServer && t.site.env["WARREN_ADVERTISE"] == "" {
		host = entry{where: "RABBITMQ_NODENAME", value: self.Host()}
	}
	t.advertise("advertise-stream", host, t.advertisedPort("stream.advertised_port"))
	t.advertise("advertise-streams", cmp.Or(t.advertisedHost("stream.advertised_tls_host"), host), t.advertisedPort("stream.advertised_tls_port"))
}

// advertisedHost returns the entry of a key, or the zero entry unless it is valid.
func (t *translator) advertisedHost(key string) entry {
	return t.advertised(key, "a host that clients can connect to", func(host string) bool {
		if ip := net.ParseIP(strings.Trim(host, "[]")); ip != nil {
			return !ip.IsUnspecified()
		}
		return isWord(host, ".-")
	})
}

// advertisedPort is like advertisedHost, for a port.
func (t *translator) advertisedPort(key string) entry {
	return t.advertised(key, "a port from 1 to 65535", func(port string) bool {
		n, err := strconv.ParseUint(port, 10, 16)
		return err == nil && n > 0
	})
}

func (t *translator) advertised(key, expected string, valid func(string) bool) entry {
	e, given := t.entries[key]
	if !given || e.value == "undefined" { // Erlang's default
		return entry{}
	}
	if !valid(e.value) {
		t.note(e, "is not "+expected+"; the node runs without this setting")
		return entry{}
	}
	return e
}

// advertise sets a flag to HOST:PORT, HOST or :PORT. Either entry may be zero.
func (t *translator) advertise(flag string, host, port entry) {
	address := strings.Trim(host.value, "[]")
	if port.value != "" {
		address = net.JoinHostPort(address, port.value)
	}
	if address != "" {
		t.set(flag, address, cmp.Or(host, port))
	}
}
