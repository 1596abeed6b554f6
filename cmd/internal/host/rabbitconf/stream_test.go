package rabbitconf

import (
	"strings"
	"testing"
)

func TestStreamPlugin(t *testing.T) {
	const secure = "stream.listeners.ssl.1 = 5551\nssl_options.certfile = c\n"
	for text, want := range map[string]string{
		"":                                      "stream=:5552",
		"stream.heartbeat = 60":                 "advertise-streams=" + shortHostName() + "\n",
		"stream.listeners.tcp.1 = 127.0.0.1:99": "stream=127.0.0.1:99",
		secure:                                  "stream=:5552,streams=:5551",
		"stream.advertised_host = lb":           "advertise-stream=lb\n",
		"stream.advertised_host = ::1":          "advertise-streams=::1\n",
		"stream.advertised_port = 99":           "advertise-stream=" + shortHostName() + ":99\n",
		"stream.advertised_tls_host = safe":     "advertise-streams=safe\n",
		"stream.advertised_host = ::1\nstream.advertised_port = 99":    "advertise-stream=[::1]:99\n",
		"stream.advertised_host = lb\nstream.advertised_tls_port = 99": "advertise-streams=lb:99\n",
		"stream.advertised_host = lb\nstream.advertised_port = 99":     "advertise-streams=lb\n",

		"stream.advertised_host = 0.0.0.0":      "the node runs without this setting",
		"stream.advertised_port = 0":            "is not a port",
		"stream.listeners.tcp.1 = nowhere":      "must be PORT or IP:PORT; the node runs without this setting",
		"stream.listeners.ssl.1 = 5551":         "needs ssl_options.certfile; the node runs without this setting",
		"stream.proxy_protocol = true":          "WARREN_PROXY_PROTOCOL_FROM",
		"stream.heartbeat = 10":                 "ignored: stream clients are offered 60 s",
		"stream.frame_max = 2097152":            "stream-frame-max=2097152",
		"stream.max_connections = 5":            "ignored: the port accepts more connections",
		"stream.replication.port_range.min = 1": "ignored: Warren stores and replicates streams",
	} {
		expect(t, text, files{"rabbitmq.conf": text, "enabled_plugins": "[rabbitmq_stream]."}.translate(t, RabbitMQServer), want)
	}
}

func TestWhatOpensTheStreamPort(t *testing.T) {
	const plugin = "[rabbitmq_stream]."
	for name, c := range map[string]struct {
		files  files
		target Target
		want   string // "" if the port stays closed
	}{
		"the management plugin": {files{"enabled_plugins": "[rabbitmq_stream_management]."}, RabbitMQServer, "http=0.0.0.0:15672,stream=:5552"},
		"Erlang's syntax": {files{"enabled_plugins": plugin,
			"advanced.config": `[{rabbitmq_stream, [{tcp_listeners, [99]}, {advertised_host, undefined}]}].`}, RabbitMQServer, "stream=:99"},
		"no plugin":             {files{"rabbitmq.conf": "stream.listeners.tcp.1 = 5552"}, RabbitMQServer, ""},
		"no listener":           {files{"rabbitmq.conf": "stream.listeners.tcp = none", "enabled_plugins": plugin}, RabbitMQServer, ""},
		"a key of the plugin":   {files{"rabbitmq.conf": "stream.listeners.tcp.1 = 5552"}, WarrenServe, "stream-addr=:5552"},
		"a key for replication": {files{"rabbitmq.conf": "stream.replication.port_range.min = 6000"}, WarrenServe, ""},
	} {
		got := c.files.translate(t, c.target)
		expect(t, name, got, c.want)
		if c.want == "" && strings.Contains(got, ":5552") || c.target == WarrenServe && strings.Contains(got, "advertise-stream") {
			t.Errorf("%s: the port is open or advertised:\n%s", name, got)
		}
	}
}
