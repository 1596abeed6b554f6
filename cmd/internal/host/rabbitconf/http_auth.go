package rabbitconf

import (
	"cmp"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const httpPrefix, httpTLSPrefix = "auth_http.", "auth_http.ssl_options."

func httpAuthRules() []rule {
	const p, tls = httpPrefix, httpTLSPrefix
	return []rule{
		{p + "user_path " + p + "vhost_path " + p + "resource_path " + p + "topic_path",
			"`--auth-http-user-url` and so on, and `--auth-http-allow-plain`; see [HTTP authentication](../secure/http-auth.md)", nil},
		{p + "http_method", "`--auth-http-method`", nil},
		duration(p+"request_timeout", "auth-http-timeout", time.Millisecond, 100*time.Millisecond, time.Minute),
		ignored(p+"connection_timeout", "request_timeout also limits the time to connect"),
		ignored(p+"authorization_failure_disclosure", "clients never see the service's reasons"),
		only(p+"ssl_options", "none", "remove the line"),
		flag(tls+"cacertfile", "auth-http-ca"),
		{tls + "certfile " + tls + "keyfile", "`--auth-http-cert`, `--auth-http-key`", nil},
		{tls + "verify", "Always `verify_peer`", func(t *translator, e entry) {
			if t.choice(e.key, "verify_peer", "verify_none") == "verify_none" {
				t.note(e, "changed to verify_peer; name a private CA in "+tls+"cacertfile")
			}
		}},
		{tls + "fail_if_no_peer_cert " + tls + "honor_*_order " + tls + "*_renegotiat* " + tls + "dh " + tls + "dhfile " +
			tls + "reuse_sessions " + tls + "log_*", "Not needed: Warren is the client, and never renegotiates or resumes a session", nil},
		ignored(tls+"versions.* "+tls+"depth "+p+"ssl_*hostname_verification",
			"Warren uses TLS 1.2 or 1.3, and accepts wildcard certificates and chains of any length"),
		only(tls+"sni", "none", "put the certificate's name in the URLs"),
		only(tls+"crl_check", "false", "use short-lived certificates"),
		refused(tls+"*", "use cacertfile, certfile and an unencrypted keyfile, or reach the service through a local proxy"),
	}
}

// httpAuth translates the keys that depend on each other, and RabbitMQ's defaults. internal is the
// entry of that backend, if there is one.
func (t *translator) httpAuth(backend, internal entry) {
	var plain entry
	for _, subject := range []string{"user", "vhost", "resource", "topic"} {
		key := httpPrefix + subject + "_path"
		e, given := t.entries[key]
		address := t.text(key, "http://localhost:8000/auth/"+subject)
		if isRemotePlainURL(address) {
			plain = cmp.Or(plain, e)
		}
		if given && t.target == WarrenServe { // the translation is printed
			address = "copy " + key + " here"
			t.note(e, "is not printed, because a URL may hold a secret; copy it to auth-http-"+subject+"-url")
		}
		t.set("auth-http-"+subject+"-url", address, cmp.Or(e, backend))
	}
	if plain.key != "" {
		t.set("auth-http-allow-plain", "true", plain)
		t.note(plain, "the service is asked without encryption; use https://")
	}
	t.set("auth-http-method", t.choice(httpPrefix+"http_method", "get", "post"), t.entries[httpPrefix+"http_method"])
	t.set("auth-http-timeout", "15s", backend)
	certificate := t.entries[httpTLSPrefix+"certfile"]
	if key := cmp.Or(t.entries[httpTLSPrefix+"keyfile"], certificate); key.key != "" {
		t.set("auth-http-cert", certificate.value, cmp.Or(certificate, key))
		t.set("auth-http-key", key.value, key)
	}
	if internal.key == "" {
		t.set("auth-http-only", "true", backend)
	} else if position(backend) < position(internal) {
		t.note(backend, "Warren checks stored users first, and never asks the service about them")
	}
	for _, e := range t.all("auth_mechanisms.* mqtt.ssl_cert_login stomp.ssl_cert_login") {
		if matches("external true", strings.ToLower(e.value)) {
			t.note(e, "a certificate login needs a stored user, and the authentication service is not asked about it")
		}
	}
}

// position returns the N of auth_backends.N, by which RabbitMQ orders the backends.
func position(backend entry) int {
	n, _ := strconv.Atoi(strings.Split(backend.key, ".")[1])
	return n
}

func isRemotePlainURL(address string) bool {
	u, err := url.Parse(address)
	if err != nil {
		return false // the node reports it
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	return u.Scheme == "http" && !ip.Unmap().IsLoopback() && !strings.EqualFold(u.Hostname(), "localhost")
}

// cacheTime translates auth_cache.cache_ttl for the backend that is cached.
func (t *translator) cacheTime(e entry) {
	name := "ldap-cache-time"
	if _, ok := t.Settings["auth-http-cache-time"]; ok {
		name = "auth-http-cache-time"
	}
	duration(e.key, name, time.Millisecond, 0, time.Hour).apply(t, e)
}
