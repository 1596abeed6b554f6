package rabbitconf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

const timestampPlugin = pluginPrefix + "message_timestamp"

// protocolRules covers what the clients of the messaging protocols can observe. Nodes have started
// with any value of the limits and keywords, so a bad one is only a warning.
func protocolRules() []rule {
	return []rule{
		bounded("heartbeat", "amqp-heartbeat", 0, math.MaxUint16, "s"),
		bounded("frame_max", "amqp-frame-max", 4<<10, 512<<10, ""),
		bounded("channel_max", "amqp-channel-max", 1, math.MaxUint16, ""),
		bounded("default_consumer_prefetch", "amqp-prefetch", 0, math.MaxUint16, ""),
		either("consumer_timeout_response", "consumer-timeout-response", "close_channel=close", "notify_consumer=cancel"),
		bounded("mqtt.prefetch", "mqtt-prefetch", 1, 1024, ""),
		bounded("mqtt.max_packet_size_authenticated", "mqtt-max-packet-size", 1, 1<<30, ""),
		bounded("stomp.max_frame_size", "stomp-max-frame-size", 1, 1<<30, ""),
		either("web_stomp.ws_frame", "stomp-websocket-frames", "binary=binary", "text=auto"),
		either("message_interceptors.incoming.set_header_timestamp.overwrite", "message-timestamps", "true=overwrite", "false=missing"),
		{"mqtt.retained_message_store", "`--mqtt-no-retained`; otherwise retained messages are stored on disk", func(t *translator, e entry) {
			t.set("mqtt-no-retained", fmt.Sprint(strings.HasSuffix(strings.ToLower(e.value), "_noop")), e)
		}},
		{"mqtt.disconnect_on_unauthorized", "`--mqtt-unauthorized`", func(t *translator, e entry) {
			if strings.EqualFold(e.value, "false") {
				t.set("mqtt-unauthorized", "drop", e)
			} else {
				t.note(e, "Warren keeps the connection open when it refuses a forbidden subscription, or an MQTT 5 publish at QoS 1 or 2")
			}
		}},

		{"anonymous_login_user anonymous_login_pass", "`--amqp10-default-user`, `--mqtt-default-user` and their password files; `none` is `--refuse-logins`", nil},
		{"amqp1_0.default_user amqp1_0.default_vhost", "`--amqp10-default-user`, `--amqp10-default-vhost`; the latter defaults to `default_vhost`", nil},
		{"mqtt.default_user mqtt.default_pass mqtt.vhost", "`--mqtt-default-user`, `--mqtt-default-password-file`, `--mqtt-default-vhost`", nil},
		{"stomp.default_user stomp.default_pass stomp.default_vhost", "`--stomp-default-user`, `--stomp-default-password-file`, `--stomp-default-vhost`", nil},

		ignored("initial_frame_max", "a frame before the login may have 36 KiB in AMQP 0-9-1, and 64 KiB in AMQP 1.0"),
		ignored("session_max_per_connection link_max_per_session", "an AMQP 1.0 connection may have 64 sessions of 256 links each"),
		ignored("channel_max_per_node", "clients can open more channels; set the limit max-channels on users"),
		ignored("consumer_max_per_channel", "a channel can have more consumers; set the limit max-consumers on virtual hosts"),
		ignored("amqp1_0.convert_*", "headers and application properties are always converted into each other"),
		ignored("amqp1_0.*", "Warren serves AMQP 1.0 as RabbitMQ 4 does, which has no such setting"),
		ignored("mqtt.max_packet_size_*", "a CONNECT packet may have 128 KiB"),
		ignored("mqtt.topic_alias_maximum", "a client may use 16 topic aliases, and receives none"),
		ignored("mqtt.mailbox_soft_limit", "a slow client loses its oldest QoS 0 messages once they exceed --mqtt-max-qos0-bytes"),
		ignored("mqtt.sparkplug", "Sparkplug topics always work, but their routing keys start with spBv1/0; change bindings and topic permissions"),
		ignored("stomp.hide_server_info", "CONNECTED names Warren and its version"),
		ignored("web_mqtt.ws_path web_stomp.ws_path", "the port accepts WebSocket on every path"),
		ignored("web_*.ws_opts.max_frame_size", "larger WebSocket messages are accepted, up to max_message_size"),
		ignored("web_*.ws_opts.idle_timeout", "an idle connection stays open unless it misses its heartbeats or its keep-alive"),
		ignored("web_*.ws_opts.compress", "WebSocket messages are not compressed"),
		ignored("message_interceptors.incoming.set_header_routing_node.*", "messages get no header x-routed-by, and keep one that their publisher sets"),
		ignored("message_interceptors.outgoing.timestamp.*", "deliveries get no annotation x-opt-rabbitmq-sent-time"),
		ignored("mqtt.message_interceptors.*", "messages get no annotation x-opt-mqtt-client-id, and keep one that their publisher sets"),
		ignored("*message_interceptors.*", "messages pass without this change"),
	}
}

// bounded keeps a number within a range, and appends the flag's unit. Below the range, 0 means no limit.
func bounded(key, name string, least, most uint64, unit string) rule {
	return rule{key, fmt.Sprintf("`--%s`, at most %d", name, most), func(t *translator, e entry) {
		digits, shift := e.value, 0
		for i, suffix := range []string{"KB", "MB", "GB"} { // unlike in the watermarks, these are powers of 1024
			if rest, found := strings.CutSuffix(strings.ToUpper(e.value), suffix); found {
				digits, shift = rest, 10*(i+1)
			}
		}
		n, err := strconv.ParseUint(digits, 10, 64-shift)
		if err != nil {
			t.note(e, "is not a whole number, so the default of --"+name+" applies")
			return
		}
		limited := min(max(n<<shift, least), most)
		if n == 0 && least > 0 {
			limited = most
		}
		if limited != n<<shift {
			t.note(e, fmt.Sprint("changed to Warren's limit of ", limited))
		}
		t.set(name, fmt.Sprint(limited, unit), e)
	}}
}

// either translates two keywords, each given as RABBITMQ=WARREN.
func either(key, name, first, second string) rule {
	return rule{key, "`--" + name + "`", func(t *translator, e entry) {
		var known []string
		for _, pair := range []string{first, second} {
			from, to, _ := strings.Cut(pair, "=")
			if strings.EqualFold(e.value, from) {
				t.set(name, to, e)
				return
			}
			known = append(known, from)
		}
		t.note(e, "is not "+strings.Join(known, " or ")+", so the default of --"+name+" applies")
	}}
}

// timestamps translates the plugin that preceded the interceptor.
func (t *translator) timestamps(enabled []string) {
	if _, set := t.Settings["message-timestamps"]; !set && slices.Contains(enabled, timestampPlugin) {
		t.set("message-timestamps", "missing", entry{})
	}
}

// clientDefaults translates the logins and the vhosts of clients that name none. RabbitMQ 3.13's keys
// for one protocol override the general ones of RabbitMQ 4.
func (t *translator) clientDefaults() {
	for _, e := range t.all("anonymous_login_* *.default_user *.default_pass *.default_vhost mqtt.vhost") {
		if e.value == "" {
			t.refuse(e, "must not be empty")
		}
	}
	e := t.entries
	user, password := e["anonymous_login_user"], e["anonymous_login_pass"]
	if strings.EqualFold(user.value, "none") || strings.EqualFold(password.value, "none") {
		user, password = entry{}, entry{} // logins refuses these clients
	}
	t.setDefaults("stomp", e["stomp.default_user"], e["stomp.default_pass"], e["stomp.default_vhost"])
	t.setDefaults("mqtt", cmp.Or(e["mqtt.default_user"], user), cmp.Or(e["mqtt.default_pass"], password), e["mqtt.vhost"])

	// RabbitMQ 3.13 checks no password for this user, but Warren needs one.
	switch own := e["amqp1_0.default_user"]; {
	case own.key == "" || matches("guest none", strings.ToLower(own.value)):
	case password.key != "":
		user = own
	case own.value == e["default_user"].value:
		user, password = own, e["default_pass"]
	default:
		t.refuse(own, "Warren needs this user's password; add it as anonymous_login_pass")
	}
	t.setDefaults("amqp10", user, password, cmp.Or(e["amqp1_0.default_vhost"], e["default_vhost"]))
}

// setDefaults sets the flags of one protocol. Any entry may be zero.
func (t *translator) setDefaults(protocol string, user, password, vhost entry) {
	if user.value != "" {
		t.set(protocol+"-default-user", user.value, user)
	}
	if cmp.Or(password.value, guest) != guest {
		t.Secrets[protocol+"-default-password-file"] = password.value
	}
	if cmp.Or(vhost.value, "/") != "/" {
		t.set(protocol+"-default-vhost", vhost.value, vhost)
	}
}
