package rabbitconf

import (
	"strings"
	"testing"
)

func TestBothTargetsKeepTheMeaningOfKeys(t *testing.T) {
	const policy = "default_policies.operator.a."
	cached := "auth_backends.1 = internal\nauth_backends.2 = cache\nauth_cache.cached_backend.authn = ldap\n" +
		"auth_cache.cached_backend.authz = internal\nauth_ldap.servers.1 = dc\n"
	for _, c := range [][2]string{
		{"default_queue_type = Quorum", "default-queue-type=quorum\n"},
		{policy + "expires = 1d1s\n" + policy + "max_length_bytes = 1MB", `{"expires":86401000,"max-length-bytes":1048576}`},
		{"default_limits.vhosts.a.pattern = ^t\ndefault_limits.vhosts.a.max_queues = 2", `[{"vhosts":"^t","limits":{"max-queues":2}}]`},
		{"listeners.tcp.1 = 0.0.0.0:1", "amqp-addr=0.0.0.0:1\n"},
		{"listeners.tcp.1 = 0.0.0.0:1\nlisteners.tcp.2 = :::1", "amqp-addr=:1\n"},
		{"load_definitions = d\ndefault_user = admin\ndefault_pass = admin", " admin "},
		{withLDAP + "auth_cache.cache_ttl = 9000", "ldap-cache-time=0s\n"},
		{cached, "ldap-cache-time=15s\n"},
		{cached + "auth_cache.cache_ttl = 9000", "ldap-cache-time=9s\n"},
		{"mqtt.retained_message_store = rabbit_mqtt_retained_msg_store_noop", "mqtt-no-retained=true\n"},
	} {
		for _, target := range []Target{RabbitMQServer, WarrenServe} {
			expect(t, c[0], files{"rabbitmq.conf": c[0]}.translate(t, target), c[1])
		}
	}
}

func TestInvalidValuesOfFormerlyIgnoredKeysOnlyWarn(t *testing.T) {
	for text, flag := range map[string]string{
		"management.cors.max_age = soon":               "cors-max-age",
		"prometheus.return_per_object_metrics = maybe": "metrics-per-object",
		"connection_max = many":                        "amqp-max-connections",
		"default_policies.operator.a.queue_pattern = (\ndefault_policies.operator.a.max_length = 1": "vhost-defaults",
	} {
		got := files{"rabbitmq.conf": text}.translate(t, RabbitMQServer)
		expect(t, text, got, "the node runs without this setting")
		if strings.Contains(got, flag+"=") {
			t.Errorf("%q sets --%s", text, flag)
		}
	}
}

func TestGuestAdministersOnlyIfAnotherPortAcceptsItsPassword(t *testing.T) {
	onlyTLS := withTLS + "listeners.tcp = none\n"
	for _, c := range []struct {
		text, plugins string
		refused       bool
	}{
		{"", "", false},
		{onlyTLS, "", false},
		{onlyTLS + "ssl_options.verify = verify_peer", "", true},
		{"auth_mechanisms.1 = EXTERNAL", "rabbitmq_prometheus", true},
		{"auth_mechanisms.1 = EXTERNAL", "rabbitmq_mqtt", false},
		{"auth_mechanisms.1 = EXTERNAL", "rabbitmq_management", false},
		{"listeners.tcp.1 = 10.0.0.1:1", "", true},
		{"listeners.tcp.1 = 10.0.0.1:1\nloopback_users = none", "", false},
	} {
		got := files{"rabbitmq.conf": c.text, "enabled_plugins": "[" + c.plugins + "]."}.translate(t, RabbitMQServer)
		if strings.Contains(got, "guest-password") != c.refused {
			t.Errorf("%+v gives:\n%s", c, got)
		}
	}
}
