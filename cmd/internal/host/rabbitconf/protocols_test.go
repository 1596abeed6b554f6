package rabbitconf

import (
	"maps"
	"testing"
)

func TestProtocolSettings(t *testing.T) {
	const timestamps = "message_interceptors.incoming.set_header_timestamp.overwrite = "
	for text, want := range map[string]string{
		"heartbeat = 600":    "amqp-heartbeat=600s\n",
		"heartbeat = 0":      "amqp-heartbeat=0s\n",
		"heartbeat = 99999":  "amqp-heartbeat=65535s\n",
		"heartbeat = often":  "note: rabbitmq.conf:1: heartbeat: is not a whole number",
		"frame_max = 16KB":   "amqp-frame-max=16384\n",
		"frame_max = 1":      "amqp-frame-max=4096\n",
		"frame_max = 0":      "frame_max: changed to Warren's limit",
		"channel_max = 10":   "amqp-channel-max=10\n",
		"channel_max = 0":    "amqp-channel-max=65535\n",
		"mqtt.prefetch = 10": "mqtt-prefetch=10\n",
		"mqtt.prefetch = -1": "mqtt.prefetch: is not a whole number",

		"mqtt.max_packet_size_authenticated = 2000":   "mqtt-max-packet-size=2000\n",
		"consumer_timeout_response = close_channel":   "consumer-timeout-response=close\n",
		"consumer_timeout_response = notify_consumer": "consumer-timeout-response=cancel\n",
		"mqtt.disconnect_on_unauthorized = false":     "mqtt-unauthorized=drop\n",
		"mqtt.disconnect_on_unauthorized = true":      "keeps the connection open",
		"mqtt.sparkplug = true":                       "spBv1/0",
		"stomp.max_frame_size = 2000":                 "stomp-max-frame-size=2000\n",
		"web_stomp.ws_frame = binary":                 "stomp-websocket-frames=binary\n",
		"web_stomp.ws_frame = other":                  "web_stomp.ws_frame: is not binary or text",
		timestamps + "false":                          "message-timestamps=missing\n",
		timestamps + "true":                           "message-timestamps=overwrite\n",

		"stomp.default_user = page\nstomp.default_pass = hunter2": "stomp-default-user=page\n",
		"stomp.default_user = page":                               "stomp-anonymous",
		"stomp.default_pass = hunter2":                            "stomp-anonymous",
		"stomp.default_vhost = web":                               "stomp-default-vhost=web\n",
		"mqtt.vhost = plant":                                      "mqtt-default-vhost=plant\n",
		"mqtt.vhost = ''":                                         "error: rabbitmq.conf:1: mqtt.vhost: must not be empty",
		"anonymous_login_user = a":                                "mqtt-default-user=a\n",
		"anonymous_login_user = b":                                "amqp10-default-user=b\n",
		"anonymous_login_user = a\nmqtt.default_user = b":         "mqtt-default-user=b\n",
		"mqtt.default_user = a\nmqtt.allow_anonymous = false":     "mqtt-anonymous",
		"default_vhost = a":                                       "amqp10-default-vhost=a\n",
		"default_vhost = a\namqp1_0.default_vhost = b":            "amqp10-default-vhost=b\n",
		"amqp1_0.default_user = a\ndefault_user = a":              "amqp10-default-user=a\n",
		"amqp1_0.default_user = a":                                "error: rabbitmq.conf:1: amqp1_0.default_user",
	} {
		for _, target := range []Target{RabbitMQServer, WarrenServe} {
			expect(t, text, files{"rabbitmq.conf": text}.translate(t, target), want)
		}
	}
	expect(t, "the plugin", files{"enabled_plugins": "[rabbitmq_message_timestamp]."}.translate(t, RabbitMQServer), "message-timestamps=missing\n")
}

func TestPasswordsOfDefaultLoginsAreSecrets(t *testing.T) {
	const amqp, mqtt, stomp = "amqp10-default-password-file", "mqtt-default-password-file", "stomp-default-password-file"
	for text, want := range map[string]map[string]string{
		"anonymous_login_pass = a":                                     {amqp: "a", mqtt: "a"},
		"anonymous_login_pass = none":                                  {},
		"mqtt.default_pass = a\nstomp.default_pass = b":                {mqtt: "a", stomp: "b"},
		"default_pass = a":                                             {},
		"default_pass = a\namqp1_0.default_user = guest":               {},
		"default_user = u\ndefault_pass = a\namqp1_0.default_user = u": {amqp: "a"},
	} {
		site, err := Beside(files{"rabbitmq.conf": text}.write(t), nil)
		must(t, err)
		c, err := site.ReadConfig()
		must(t, err)
		if got := c.Translate(RabbitMQServer, nil, 0).Secrets; !maps.Equal(got, want) {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
}
