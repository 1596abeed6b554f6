package rabbitconf

import (
	"strings"
	"testing"
)

const (
	onlyHTTP   = "auth_backends.1 = http\n"
	withHTTP   = "auth_backends.1 = internal\nauth_backends.2 = rabbit_auth_backend_http\n"
	cachedHTTP = "auth_backends.1 = cache\nauth_cache.cached_backend = http\n"
	serviceTLS = onlyHTTP + "auth_http.ssl_options."
)

func TestHTTPBackend(t *testing.T) {
	for _, c := range [][2]string{
		{onlyHTTP, "auth-http-topic-url=http://localhost:8000/auth/topic\n"},
		{onlyHTTP, "auth-http-method=get\n"},
		{onlyHTTP, "auth-http-timeout=15s\n"},
		{onlyHTTP, "auth-http-only=true\n"},
		{onlyHTTP + "auth_backends.2 = oauth2\nauth_oauth2.resource_server_id = mq", "auth-http-only=true\n"},
		{withHTTP + "auth_http.http_method = POST", "auth-http-method=post\n"},
		{withHTTP + "auth_http.request_timeout = 3000", "auth-http-timeout=3s\n"},
		{withHTTP + "auth_http.connection_timeout = 3000", "note: rabbitmq.conf:3: auth_http.connection_timeout: ignored"},
		{withHTTP + "auth_http.vhost_path = http://a/b", "auth-http-allow-plain=true\n"},
		{withHTTP + "auth_http.vhost_path = http://a/b", "note: rabbitmq.conf:3: auth_http.vhost_path: the service is asked without"},
		{withHTTP + "auth_cache.cache_ttl = 9000", "auth-http-cache-time=0s\n"},
		{cachedHTTP + "auth_cache.cache_module = a\nauth_cache.cache_refusals = true", "auth-http-cache-time=15s\n"},
		{cachedHTTP + "auth_backends.2 = http\nauth_cache.cache_ttl = 600000", "auth-http-cache-time=10m0s\n"},
		{"auth_backends.10 = internal\nauth_backends.9 = http", "note: rabbitmq.conf:2: auth_backends.9: Warren checks stored users first"},
		{onlyHTTP + "auth_mechanisms.1 = EXTERNAL", "note: rabbitmq.conf:2: auth_mechanisms.1: a certificate login"},
		{"auth_http.user_path = http://a", "note: rabbitmq.conf:1: auth_http.user_path: has no effect"},
		{onlyHTTP + "auth_http.ssl_options = none", "auth-http-only=true\n"},
		{serviceTLS + "cacertfile = a", "auth-http-ca=a\n"},
		{serviceTLS + "certfile = a", "auth-http-key=a\n"},
		{serviceTLS + "certfile = a\nauth_http.ssl_options.keyfile = b", "auth-http-key=b\n"},

		{onlyHTTP + "auth_http.http_method = put", "error: rabbitmq.conf:2: auth_http.http_method: must be"},
		{onlyHTTP + "auth_http.user_path https://a/?hunter2=1", "error: rabbitmq.conf:2: the line must"},
		{onlyHTTP + "auth_http.user_path:https://a/hunter2?a=1", "error: rabbitmq.conf:2: the line must"},
		{"auth_backends.1.authn = http\nauth_backends.1.authz = internal", "error: rabbitmq.conf:1: auth_backends.1.authn: not supported"},
		{"auth_backends.1.authn = internal\nauth_backends.1.authz = http", "error: rabbitmq.conf:1: auth_backends.1.authn: not supported"},
		{withLDAP + "auth_backends.3 = http", "error: rabbitmq.conf:5: auth_backends.3: not supported"},
		{onlyHTTP + "auth_backends.2 = ldap", "error: rabbitmq.conf:2: auth_backends.2: not supported"},
	} {
		for _, target := range []Target{RabbitMQServer, WarrenServe} {
			expect(t, c[0], files{"rabbitmq.conf": c[0]}.translate(t, target), c[1])
		}
	}
}

func TestUsualHTTPBackendNeedsNoWarning(t *testing.T) {
	got := files{"enabled_plugins": "[rabbitmq_auth_backend_http,rabbitmq_auth_backend_cache].", "rabbitmq.conf": withHTTP +
		"auth_http.user_path = https://a/user\nauth_http.topic_path = http://[::1]/topic\nauth_http.ssl_options.verify = verify_peer",
	}.translate(t, RabbitMQServer)
	for _, unwanted := range []string{"note: ", "error: ", "auth-http-only", "auth-http-allow-plain", "ldap"} {
		if strings.Contains(got, unwanted) {
			t.Errorf("got %q in:\n%s", unwanted, got)
		}
	}
}

func TestTLSOptionsOfTheHTTPBackend(t *testing.T) {
	for want, options := range map[string]string{
		"": "fail_if_no_peer_cert=true client_renegotiation=false secure_renegotiate=true honor_cipher_order=true " +
			"honor_ecc_order=true dh=a dhfile=a reuse_sessions=false log_alert=true sni=none crl_check=false",
		"note":  "verify=verify_none versions.1=tlsv1.3 depth=1 hostname_verification=none",
		"error": "verify=peer crl_check=peer sni=a password=hunter2 cert=a cacerts.1=a key.RSAPrivateKey=hunter2 psk_identity=a",
	} {
		for option := range strings.FieldsSeq(options) {
			got := files{"rabbitmq.conf": serviceTLS + option}.translate(t, RabbitMQServer)
			if want != "" {
				expect(t, option, got, want+": rabbitmq.conf:2: ")
			} else if strings.Contains(got, "rabbitmq.conf:2") {
				t.Errorf("%s is reported:\n%s", option, got)
			}
		}
	}
}

func TestPrintedTranslationOmitsServiceURLs(t *testing.T) {
	const line = "auth_http.user_path = http://u:hunter2@a/hunter2?hunter2"
	expect(t, line, files{"rabbitmq.conf": onlyHTTP + line}.translate(t, WarrenServe), "auth-http-user-url=copy auth_http.user_path here\n")
}

func TestHTTPBackendInErlang(t *testing.T) {
	const text = `[{rabbit, [{auth_backends, [rabbit_auth_backend_internal, rabbit_auth_backend_cache]}]},
		{rabbitmq_auth_backend_cache, [{cached_backend, rabbit_auth_backend_http}, {cache_ttl, 5000}, {cache_module_args, [100]}]},
		{rabbitmq_auth_backend_http, [{http_method, post}, {user_path, "https://a/user"}, {request_timeout, infinity},
			{ssl_hostname_verification, wildcard}, {ssl_options, [{cacertfile, "ca"}, {verify, verify_peer}]}]}].`
	got := files{"advanced.config": text}.translate(t, RabbitMQServer)
	for _, want := range []string{"user-url=https://a/user", "cache-time=5s", "method=post", "timeout=1m0s", "ca=ca"} {
		expect(t, text, got, "auth-http-"+want+"\n")
	}
}
