package rabbitconf

import (
	"strings"
	"testing"
)

const withButton = `auth_backends.1 = internal
auth_backends.2 = oauth2
auth_oauth2.resource_server_id = MQ
auth_oauth2.issuer = https://id/
management.oauth_enabled = true
management.oauth_client_id = c
`

func TestConsoleLogin(t *testing.T) {
	const refusal = "error: rabbitmq.conf:7"
	for lines, want := range map[string]string{
		"":                                                                  "note: rabbitmq.conf:5: management.oauth_enabled: the console keeps its password form",
		"@enabled = false":                                                  "management.oauth_client_id: has no effect",
		"@scopes = openid MQ.tag:a":                                         "oauth-client-scopes=openid,MQ.tag:a\n",
		"@provider_url = https://other":                                     "oauth-client-discovery-url=https://other/.well-known/openid-configuration\n",
		"@metadata_url = https://id/m":                                      "oauth-client-discovery-url=https://id/m\n",
		"@disable_basic_auth = true":                                        "oauth-console-passwords=refuse\n",
		"@disable_basic_auth = yes":                                         refusal,
		"@response_type = token":                                            refusal,
		"@initiated_logon_type = idp_initiated":                             refusal,
		"@unknown = 1":                                                      refusal,
		"@authorization_endpoint_params.idpHint = a":                        "oauth-authorization-params=idpHint=a\n",
		"@token_endpoint_params.audience = a":                               "oauth-token-params=audience=a\n",
		"@resource_servers.MQ.oauth_client_id = d":                          "oauth-client-id=d\n",
		"@resource_servers.MQ.disabled = true":                              refusal,
		"@resource_servers.MQ.unknown = 1":                                  refusal,
		"@resource_servers.other.oauth_client_id = d":                       refusal,
		"@resource_servers.other.disabled = true":                           "oauth-client-id=c\n",
		"auth_oauth2.token_endpoint = https://id/t":                         "oauth-token-url=https://id/t\n",
		"auth_oauth2.end_session_endpoint = https://e":                      "note: rabbitmq.conf:7",
		"auth_oauth2.discovery_endpoint_params.appid = 1":                   "oauth-discovery-url=https://id/.well-known/openid-configuration?appid=1\n",
		"@resource_servers.1.id = MQ\n@resource_servers.1.oauth_scopes = a": "oauth-client-scopes=a\n",
	} {
		text := withButton + strings.ReplaceAll(lines, "@", "management.oauth_")
		expect(t, lines, files{"rabbitmq.conf": text}.translate(t, RabbitMQServer), want)
	}
	expect(t, "no backend", files{"rabbitmq.conf": "management.oauth_enabled = true"}.translate(t, RabbitMQServer), "error: rabbitmq.conf:1")
}

func TestProviderThatOnlyBrowsersMayReachIsNoted(t *testing.T) {
	for lines, want := range map[string]bool{
		"": false,
		"management.oauth_provider_url = https://id/other":                                          false,
		"management.oauth_provider_url = https://public":                                            true,
		"management.oauth_metadata_url = https://public/m":                                          true,
		"auth_oauth2.jwks_uri = https://internal/keys":                                              true,
		"management.oauth_provider_url = https://public\nauth_oauth2.token_endpoint = https://id/t": false,
	} {
		got := files{"rabbitmq.conf": withButton + lines}.translate(t, RabbitMQServer)
		if strings.Contains(got, "WARREN_OAUTH_TOKEN_URL") != want {
			t.Errorf("%q: want a note: %v; got\n%s", lines, want, got)
		}
	}
}
