package config

import (
	"net/url"
	"reflect"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/server"
)

func TestOAuthSettings(t *testing.T) {
	s := parse(t, "--oauth-issuer", "https://id.example/realm\n", "--oauth-audience", "mq", "--oauth-ca", "ca.pem",
		"--oauth-jwks-url", "http://[::1]:1/keys", "--oauth-user-claims", "name, email", "--oauth-scope-claims", "a.b")
	want := server.OAuth{Issuer: "https://id.example/realm", JWKSURL: "http://[::1]:1/keys", Audience: "mq", CAFile: "ca.pem",
		UserClaims: []string{"name", "email"}, ScopeClaims: []string{"a.b"}}
	if got := s.Config(nil, "v").OAuth; len(s.Problems()) > 0 || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v with problems %q, want %+v", got, s.Problems(), want)
	}
}

func TestOAuthClientSettings(t *testing.T) {
	s := parse(t, "--oauth-issuer", "https://id.example", "--oauth-audience", "mq", "--oauth-client-id", "c",
		"--oauth-client-secret-file", write(t, "secret", "hunter2\n"), "--oauth-client-scopes", "openid a, b",
		"--oauth-authorization-params", "a=b=c", "--oauth-console-passwords", "refuse")
	want := server.OAuthClient{ID: "c", Secret: "hunter2", Scopes: []string{"openid", "a", "b"},
		AuthorizationParams: url.Values{"a": {"b=c"}}, Required: true}
	if problems, got := s.Problems(), s.Config(nil, "v").OAuth.Client; len(problems) > 0 || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v with problems %q, want %+v", got, problems, want)
	}
}

func TestOAuthScopePrefixMayBeEmpty(t *testing.T) {
	expectEmpty := func(source string, args ...string) {
		t.Helper()
		s := parse(t, append(args, "--oauth-issuer", "https://id.example", "--oauth-audience", "mq")...)
		if prefix := s.Config(nil, "v").OAuth.ScopePrefix; len(s.Problems()) > 0 || prefix == nil || *prefix != "" {
			t.Errorf("%s: prefix %v, problems %q", source, prefix, s.Problems())
		}
	}
	expectEmpty("flag", "--oauth-scope-prefix", "")
	expectEmpty("flag with =", "--oauth-scope-prefix=")
	expectEmpty("TOML", "--config", write(t, "a.toml", "oauth-scope-prefix = ''\n"))
	expectEmpty("YAML", "--config", write(t, "a.yaml", "oauth-scope-prefix: ''\n"))
	t.Setenv("WARREN_OAUTH_SCOPE_PREFIX", "")
	expectEmpty("environment")
}

func TestOAuthProblems(t *testing.T) {
	const valid = "--oauth-audience=mq --oauth-issuer=https://id.example "
	for args, want := range map[string]string{
		valid + "--oauth-ca=-----BEGIN":                                                          "--oauth-ca: give the name of a file",
		"--oauth-audience=mq":                                                                    "--oauth-issuer: is required",
		"--oauth-jwks-url=https://id.example/keys":                                               "--oauth-issuer: is required",
		"--oauth-issuer=https://id.example":                                                      "--oauth-audience: is required",
		"--oauth-audience=mq --oauth-issuer=id.example":                                          "--oauth-issuer: must be a URL",
		"--oauth-audience=mq --oauth-issuer=http://id.example":                                   "--oauth-issuer: must use https",
		strings.TrimSpace(valid) + discoveryPath:                                                 "remove /.well-known",
		valid + "--oauth-jwks-url=http://id.example/keys":                                        "--oauth-jwks-url: must use https",
		valid + "--oauth-jwks-url=https://a:hunter2@id.example/k":                                "--oauth-jwks-url: must not contain",
		valid + "--oauth-user-claims=a,,b":                                                       "--oauth-user-claims: must not contain",
		valid + "--oauth-scope-claims=a,,b":                                                      "--oauth-scope-claims: must not contain",
		valid + "--oauth-scope-aliases=admin":                                                    "must be NAME=SCOPES",
		valid + "--oauth-scope-aliases=a=read:*/*":                                               "write it like mq.read:VHOST/NAME",
		valid + "--oauth-scope-aliases=a=mq.read:*":                                              `invalid scope "mq.read:*"`,
		valid + "--oauth-keys=k --oauth-jwks-url=https://a":                                      "cannot be combined",
		valid + "--oauth-client-secret=hunter2":                                                  "--oauth-client-id: is required",
		valid + "--oauth-console-passwords=refuse":                                               "--oauth-client-id: is required",
		valid + "--oauth-client-id=c --oauth-console-passwords=no":                               "--oauth-console-passwords:",
		valid + "--oauth-client-id=c --oauth-token-url=http://id.example":                        "--oauth-token-url: must use https",
		valid + "--oauth-client-id=c --oauth-token-params=client_secret=hunter2":                 "must not set client_secret",
		valid + "--oauth-client-id=c --oauth-authorization-params=a":                             "must be NAME=VALUE",
		valid + "--oauth-client-id=c --oauth-client-secret=hunter2 --oauth-client-secret-file=f": "cannot be combined",
		"--oauth-audience=mq --oauth-keys=k --oauth-client-id=c":                                 "needs the provider's https URL",
		"--oauth-permissions=stored":                                                             "--oauth-issuer: is required",
	} {
		got := parse(t, strings.Fields(args)...).Problems()
		if len(got) != 1 || !strings.Contains(got[0], want) || strings.Contains(got[0], "hunter2") {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
}
