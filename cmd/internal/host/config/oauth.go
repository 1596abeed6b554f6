package config

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/server"
)

const discoveryPath = "/.well-known/openid-configuration"

// OAuth holds the settings for OAuth 2 logins.
type OAuth struct {
	OAuthIssuer      string   `name:"oauth-issuer" env:"WARREN_OAUTH_ISSUER" placeholder:"URL" group:"OAuth" help:"URL of the OAuth 2 provider whose JWT access tokens are accepted as passwords and bearer tokens. A token's iss claim must be this URL, or the issuer in the provider's discovery document. Signing keys are found by OpenID Connect discovery."`
	OAuthJWKSURL     string   `name:"oauth-jwks-url" env:"WARREN_OAUTH_JWKS_URL" placeholder:"URL" group:"OAuth" help:"Fetch the token issuer's signing keys from this URL instead of using discovery."`
	OAuthAudience    string   `name:"oauth-audience" env:"WARREN_OAUTH_AUDIENCE" placeholder:"NAME" group:"OAuth" help:"Name that a token's aud claim must include (resource_server_id in RabbitMQ). Required with --oauth-issuer."`
	OAuthScopePrefix *string  `name:"oauth-scope-prefix" env:"WARREN_OAUTH_SCOPE_PREFIX" placeholder:"TEXT" group:"OAuth" help:"Prefix of the token scopes that apply to this cluster; may be empty. The default is the audience followed by a dot."`
	OAuthUserClaims  []string `name:"oauth-user-claims" env:"WARREN_OAUTH_USER_CLAIMS" sep:"," placeholder:"CLAIM" group:"OAuth" help:"Comma-separated token claims to try for the user name, before sub and client_id."`
	OAuthScopeClaims []string `name:"oauth-scope-claims" env:"WARREN_OAUTH_SCOPE_CLAIMS" sep:"," placeholder:"CLAIM" group:"OAuth" help:"Comma-separated token claims that hold scopes, in addition to scope. Dots select nested claims, as in realm_access.roles."`
	OAuthCA          string   `name:"oauth-ca" env:"WARREN_OAUTH_CA" placeholder:"FILE" group:"OAuth" help:"PEM file with the CA certificates that verify the token issuer's HTTPS server. The default is the system's certificates."`

	OAuthIssuerAliases  []string `name:"oauth-issuer-aliases" env:"WARREN_OAUTH_ISSUER_ALIASES" sep:"," placeholder:"NAME" group:"OAuth" help:"Comma-separated further values that a token's iss claim may have."`
	OAuthKeys           []string `name:"oauth-keys" env:"WARREN_OAUTH_KEYS" sep:"," placeholder:"FILE" group:"OAuth" help:"Comma-separated files with the token issuer's public keys, as PEM or JWK sets, to use instead of fetching them. --oauth-issuer is then optional."`
	OAuthOtherAudiences []string `name:"oauth-other-audiences" env:"WARREN_OAUTH_OTHER_AUDIENCES" sep:"," placeholder:"NAME" group:"OAuth" help:"Comma-separated audiences to accept besides --oauth-audience."`
	OAuthAudienceClaim  string   `name:"oauth-audience-claim" env:"WARREN_OAUTH_AUDIENCE_CLAIM" placeholder:"CLAIM" group:"OAuth" help:"Token claim that must name the audience, such as client_id; none accepts tokens for any audience or without one. The default is aud."`
	OAuthScopeAliases   []string `name:"oauth-scope-aliases" env:"WARREN_OAUTH_SCOPE_ALIASES" sep:"," commas:"" placeholder:"NAME=SCOPES" group:"OAuth" help:"Comma-separated aliases for token scopes, each as NAME=SCOPES. A token with the scope or role NAME also gets the space-separated SCOPES, which begin with --oauth-scope-prefix."`
	OAuthResourceType   string   `name:"oauth-resource-type" env:"WARREN_OAUTH_RESOURCE_TYPE" placeholder:"TYPE" group:"OAuth" help:"Grant the permissions in a token's authorization_details of this type (rich authorization requests)."`
	OAuthPermissions    string   `name:"oauth-permissions" env:"WARREN_OAUTH_PERMISSIONS" values:"scopes,stored" placeholder:"SOURCE" group:"OAuth" help:"Where a token's permissions come from: scopes (the token's own; the default) or stored (those of the Warren user that the token names)."`
	OAuthDiscoveryURL   string   `name:"oauth-discovery-url" env:"WARREN_OAUTH_DISCOVERY_URL" placeholder:"URL" group:"OAuth" help:"URL of the token issuer's discovery document. The default is --oauth-issuer followed by /.well-known/openid-configuration."`

	OAuthClient `embed:""`
}

// tokenSettings returns the settings without surrounding white space.
func (o *OAuth) tokenSettings() server.OAuth {
	settings := server.OAuth{
		Issuer: strings.TrimSpace(o.OAuthIssuer), JWKSURL: strings.TrimSpace(o.OAuthJWKSURL),
		Audience: strings.TrimSpace(o.OAuthAudience), CAFile: o.OAuthCA,
		UserClaims: trimEach(o.OAuthUserClaims), ScopeClaims: trimEach(o.OAuthScopeClaims),
		IssuerAliases: trimEach(o.OAuthIssuerAliases), KeyFiles: trimEach(o.OAuthKeys),
		OtherAudiences: trimEach(o.OAuthOtherAudiences), AudienceClaim: strings.TrimSpace(o.OAuthAudienceClaim),
		ResourceType: strings.TrimSpace(o.OAuthResourceType), StoredPermissions: o.OAuthPermissions == "stored",
		DiscoveryURL: strings.TrimSpace(o.OAuthDiscoveryURL), Client: o.clientSettings(),
	}
	for _, alias := range o.OAuthScopeAliases {
		if settings.ScopeAliases == nil {
			settings.ScopeAliases = map[string][]string{}
		}
		name, scopes := parseAlias(alias)
		settings.ScopeAliases[name] = append(settings.ScopeAliases[name], scopes...)
	}
	if o.OAuthScopePrefix != nil {
		settings.ScopePrefix = new(strings.TrimSpace(*o.OAuthScopePrefix))
	}
	return settings
}

// parseAlias splits at the last equals sign, since the name may be that of an LDAP group.
func parseAlias(alias string) (name string, scopes []string) {
	i := strings.LastIndexByte(alias, '=')
	return strings.TrimSpace(alias[:max(i, 0)]), strings.Fields(alias[i+1:])
}

func trimEach(items []string) (trimmed []string) {
	for _, item := range items {
		trimmed = append(trimmed, strings.TrimSpace(item))
	}
	return trimmed
}

func (s *Serve) checkOAuth(c *check) {
	if !slices.Contains([]string{"", "scopes", "stored"}, s.OAuthPermissions) {
		c.add("oauth-permissions", "%q must be one of scopes, stored", s.OAuthPermissions)
	}
	c.oneOf("oauth-console-passwords", cmp.Or(s.OAuthConsolePasswords, "allow"), "allow", "refuse")
	s.readClientSecret(c)
	o := s.tokenSettings()
	if o.Issuer == "" && len(o.KeyFiles) == 0 {
		if o.ScopePrefix != nil && *o.ScopePrefix == "" {
			o.ScopePrefix = nil
		}
		if !reflect.ValueOf(o).IsZero() {
			c.add("oauth-issuer", "is required with the other OAuth settings; give the iss claim of the tokens")
		}
		return
	}
	checkKeySource(c, o)
	s.checkClient(c, o)
	if o.Audience == "" {
		c.add("oauth-audience", "is required with the other OAuth settings; give the name that the tokens have for this cluster")
	}
	checkNames := func(flag string, names []string) {
		if slices.Contains(names, "") {
			c.add(flag, "must not contain an empty name")
		}
	}
	checkNames("oauth-user-claims", o.UserClaims)
	checkNames("oauth-scope-claims", o.ScopeClaims)
	checkNames("oauth-issuer-aliases", o.IssuerAliases)
	checkNames("oauth-other-audiences", o.OtherAudiences)
	for _, alias := range s.OAuthScopeAliases {
		if name, scopes := parseAlias(alias); name == "" || len(scopes) == 0 {
			c.add("oauth-scope-aliases", "%q must be NAME=SCOPES, with spaces between the scopes", alias)
			return
		}
	}
	if err := o.CheckAliases(); err != nil && o.Audience != "" {
		c.add("oauth-scope-aliases", "%v", err)
	}
}

func checkKeySource(c *check, o server.OAuth) {
	if isFileContents(o.CAFile) {
		c.add("oauth-ca", "give the name of a file, not its contents")
	}
	switch {
	case slices.ContainsFunc(o.KeyFiles, isFileContents):
		c.add("oauth-keys", "give the name of a file, not its contents")
	case len(o.KeyFiles) > 0 && o.JWKSURL != "":
		c.add("oauth-keys", "cannot be combined with --oauth-jwks-url")
	case len(o.KeyFiles) > 0:
	case o.JWKSURL != "":
		if err := server.CheckOAuthURL(o.JWKSURL); err != nil {
			c.add("oauth-jwks-url", "%v", err)
		}
	case strings.HasSuffix(o.Issuer, discoveryPath):
		c.add("oauth-issuer", "must be the iss claim of the tokens; remove %s", discoveryPath)
	default:
		if err := server.CheckOAuthURL(o.Issuer); err != nil {
			c.add("oauth-issuer", "%v", err)
		}
	}
}

func (s *Serve) applyOAuth(config *server.Config) { config.OAuth = s.tokenSettings() }
