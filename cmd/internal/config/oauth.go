package config

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/server"
)

const discoveryPath = "/.well-known/openid-configuration"

// OAuth holds the settings for OAuth 2 logins.
type OAuth struct {
	OAuthIssuer      string   `name:"oauth-issuer" env:"WARREN_OAUTH_ISSUER" placeholder:"URL" group:"OAuth" help:"Accept JWT access tokens from this issuer as passwords and bearer tokens. It must equal their iss claim. Signing keys are found by OpenID Connect discovery."`
	OAuthJWKSURL     string   `name:"oauth-jwks-url" env:"WARREN_OAUTH_JWKS_URL" placeholder:"URL" group:"OAuth" help:"Fetch the token issuer's signing keys from this URL instead of using discovery."`
	OAuthAudience    string   `name:"oauth-audience" env:"WARREN_OAUTH_AUDIENCE" placeholder:"NAME" group:"OAuth" help:"Name that a token's aud claim must include (resource_server_id in RabbitMQ). Required with --oauth-issuer."`
	OAuthScopePrefix *string  `name:"oauth-scope-prefix" env:"WARREN_OAUTH_SCOPE_PREFIX" placeholder:"TEXT" group:"OAuth" help:"Prefix of the token scopes that apply to this cluster; may be empty. The default is the audience followed by a dot."`
	OAuthUserClaims  []string `name:"oauth-user-claims" env:"WARREN_OAUTH_USER_CLAIMS" sep:"," placeholder:"CLAIM" group:"OAuth" help:"Comma-separated token claims to try for the user name, before sub and client_id."`
	OAuthScopeClaims []string `name:"oauth-scope-claims" env:"WARREN_OAUTH_SCOPE_CLAIMS" sep:"," placeholder:"CLAIM" group:"OAuth" help:"Comma-separated token claims that hold scopes, in addition to scope. Dots select nested claims, as in realm_access.roles."`
	OAuthCA          string   `name:"oauth-ca" env:"WARREN_OAUTH_CA" placeholder:"FILE" group:"OAuth" help:"PEM file with the CA certificates that verify the token issuer's HTTPS server. The default is the system's certificates."`
}

// tokenSettings returns the settings without surrounding white space.
func (o *OAuth) tokenSettings() server.OAuth {
	settings := server.OAuth{
		Issuer: strings.TrimSpace(o.OAuthIssuer), JWKSURL: strings.TrimSpace(o.OAuthJWKSURL),
		Audience: strings.TrimSpace(o.OAuthAudience), CAFile: o.OAuthCA,
		UserClaims: trimClaims(o.OAuthUserClaims), ScopeClaims: trimClaims(o.OAuthScopeClaims),
	}
	if o.OAuthScopePrefix != nil {
		settings.ScopePrefix = new(strings.TrimSpace(*o.OAuthScopePrefix))
	}
	return settings
}

func trimClaims(claims []string) (trimmed []string) {
	for _, claim := range claims {
		trimmed = append(trimmed, strings.TrimSpace(claim))
	}
	return trimmed
}

func (s *Serve) checkOAuth(c *check) {
	o := s.tokenSettings()
	if o.Issuer == "" {
		if o.JWKSURL != "" || o.Audience != "" || o.CAFile != "" || len(o.UserClaims)+len(o.ScopeClaims) > 0 ||
			o.ScopePrefix != nil && *o.ScopePrefix != "" {
			c.add("oauth-issuer", "is required with the other OAuth settings; give the iss claim of the tokens")
		}
		return
	}
	if o.JWKSURL != "" {
		if err := server.CheckOAuthURL(o.JWKSURL); err != nil {
			c.add("oauth-jwks-url", "%v", err)
		}
	} else if err := server.CheckOAuthURL(o.Issuer); err != nil {
		c.add("oauth-issuer", "%v", err)
	} else if strings.HasSuffix(o.Issuer, discoveryPath) {
		c.add("oauth-issuer", "must be the iss claim of the tokens; remove %s", discoveryPath)
	}
	if o.Audience == "" {
		c.add("oauth-audience", "is required with --oauth-issuer; give the name that the tokens' aud claim has for this cluster")
	}
	if isFileContents(o.CAFile) {
		c.add("oauth-ca", "give the name of a file, not its contents")
	}
	if slices.Contains(o.UserClaims, "") {
		c.add("oauth-user-claims", "must not contain an empty name")
	}
	if slices.Contains(o.ScopeClaims, "") {
		c.add("oauth-scope-claims", "must not contain an empty name")
	}
}

func (s *Serve) applyOAuth(config *server.Config) { config.OAuth = s.tokenSettings() }
