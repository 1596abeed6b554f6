package rabbitconf

import (
	"cmp"
	"strings"
)

func loginRules() []rule {
	return []rule{
		{"default_user default_pass", "The first user, or `--default-user` and `--default-password-file`", nil},
		{firstStartKeys, "Applied at the first start of `rabbitmq-server`; for `warren serve`, use definitions", nil},
		refused("default_users.*", "create the users with load_definitions"),
		{"loopback_users loopback_users.*", "`--loopback-users`", nil},
		{"auth_mechanisms.* mqtt.allow_anonymous mqtt.ssl_cert_login stomp.ssl_cert_login", "`--refuse-logins`", nil},
		only("mqtt.exchange", "amq.topic", "bind that exchange to amq.topic"),
		only("stomp.default_topic_exchange", "amq.topic", "let the clients use /exchange/NAME/KEY in place of /topic/KEY"),
		only("stomp.default_nack_requeue", "true", "let the clients send requeue:false with NACK"),
		only("stomp.implicit_connect web_stomp.use_http_auth", "false", "let the clients log in with a CONNECT frame"),
		{"ssl_cert_login_from ssl_cert_login_san_type ssl_cert_login_san_index", "`--tls-user-from`, `--tls-user-index`", nil},
		refused("mqtt.ssl_cert_*", "restrict client IDs with permissions on their queues"),
		{"auth_backends.* auth_cache.cached_backend*", "`internal`, and optionally `oauth2` and either `ldap` or `http`, also through `cache`; `http` without `internal` sets `--auth-http-only`", nil},
		{"auth_cache.cache_ttl", "`--ldap-cache-time` or `--auth-http-cache-time`", (*translator).cacheTime},
		ignored("auth_cache.cache_module* auth_cache.cache_refusals", "Warren manages its cache itself"),
		{"password_hashing_module", "Not needed: Warren checks all of RabbitMQ's hashes, and stores new passwords with Argon2", nil},
		{"prometheus.authentication.enabled", "`--status-access`", nil},
		only("management.disable_basic_auth management.restrictions.operator_policy_changes.disabled",
			"false", "control access to the console with user tags"),
		refused("management.login_session_timeout", "remove the line, and use the console's own login"),
		refused("credential_validator.*", "check passwords where users are created"),
		refused("http_dispatch.* trust_store.*", "use stored users, LDAP, OAuth 2, HTTP authentication or a client CA"),
	}
}

func (t *translator) logins() {
	t.set("anonymous", "none", entry{})
	t.loopbackUsers()
	t.clientDefaults()
	mechanisms, given := map[string]bool{}, t.all("auth_mechanisms.*")
	for _, e := range given {
		mechanisms[t.choice(e.key, "plain", "amqplain", "external", "anonymous")] = true
	}
	isNone := func(key string) bool { return strings.EqualFold(t.text(key, ""), "none") }
	noAnonymous := isNone("anonymous_login_user") || isNone("anonymous_login_pass")
	refuseIf := func(kind string, refused bool) {
		if refused {
			t.add("refuse-logins", kind, entry{})
		}
	}
	refuseIf("password", given != nil && !mechanisms["plain"] && !mechanisms["amqplain"])
	refuseIf("certificate", !mechanisms["external"])
	refuseIf("anonymous", given != nil && !mechanisms["anonymous"] || noAnonymous || isNone("amqp1_0.default_user"))
	refuseIf("mqtt-certificate", !t.isTrue("mqtt.ssl_cert_login"))
	refuseIf("mqtt-anonymous", t.isFalse("mqtt.allow_anonymous") || noAnonymous)
	refuseIf("stomp-certificate", !t.isTrue("stomp.ssl_cert_login"))
	if half := t.all("stomp.default_user stomp.default_pass"); len(half) == 1 { // it replaces both of RabbitMQ's defaults
		refuseIf("stomp-anonymous", true)
		t.note(half[0], "STOMP clients without credentials are refused; set both stomp.default_user and stomp.default_pass")
	}

	from := t.choice("ssl_cert_login_from", "distinguished_name", "common_name", "subject_alternative_name", "subject_alt_name")
	if t.tlsGroups == nil {
		return
	}
	if strings.HasPrefix(from, "subject_alt") {
		from = t.choice("ssl_cert_login_san_type", "dns", "email", "uri", "other_name")
		if e, ok := t.entries["ssl_cert_login_san_index"]; ok {
			t.set("tls-user-index", e.value, e)
		}
	}
	t.set("tls-user-from", strings.ReplaceAll(from, "_", "-"), t.entries["ssl_cert_login_from"])
}

// loopbackUsers translates the list. As in RabbitMQ, any of its keys replaces the default, guest.
func (t *translator) loopbackUsers() {
	const key = "loopback_users"
	for _, e := range t.members(key) {
		if name := e.key[len(key)+1:]; !t.isTrue(e.key) {
			continue
		} else if name == "none" {
			t.refuse(e, "Warren cannot confine a user called none; rename the user")
		} else {
			t.add("loopback-users", name, e)
		}
	}
	if e := cmp.Or(t.all(key + "*")...); e.key != "" && t.Settings["loopback-users"].Values == nil {
		t.add("loopback-users", "none", e)
	}
}
