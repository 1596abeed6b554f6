package config

import (
	"cmp"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/server"
)

// OAuthClient holds the settings for the console's login at the OAuth 2 provider.
type OAuthClient struct {
	OAuthClientID            string   `name:"oauth-client-id" env:"WARREN_OAUTH_CLIENT_ID" placeholder:"ID" group:"OAuth" help:"Client ID of the console at the OAuth 2 provider. The console then offers a button to log in there. Register the console's URL followed by js/oidc-oauth/login-callback.html as the redirect URI."`
	OAuthClientSecret        string   `name:"oauth-client-secret" env:"WARREN_OAUTH_CLIENT_SECRET" binary:"" placeholder:"TEXT" group:"OAuth" help:"Secret of the console's OAuth 2 client, unless that is a public client. Prefer --oauth-client-secret-file or the environment, since every process on the host can read flags."`
	OAuthClientSecretFile    string   `name:"oauth-client-secret-file" env:"WARREN_OAUTH_CLIENT_SECRET_FILE" placeholder:"FILE" group:"OAuth" help:"File that holds the secret of the console's OAuth 2 client. It is read at startup."`
	OAuthClientScopes        []string `name:"oauth-client-scopes" env:"WARREN_OAUTH_CLIENT_SCOPES" sep:"," placeholder:"SCOPE" group:"OAuth" help:"Comma-separated scopes that the console requests from the OAuth 2 provider. The default is openid,profile. Some providers renew a session only with offline_access."`
	OAuthAuthorizationParams []string `name:"oauth-authorization-params" env:"WARREN_OAUTH_AUTHORIZATION_PARAMS" sep:"," commas:"" placeholder:"NAME=VALUE" group:"OAuth" help:"Comma-separated parameters that the console adds to the URL of the OAuth 2 provider's login page, such as audience=warren."`
	OAuthTokenParams         []string `name:"oauth-token-params" env:"WARREN_OAUTH_TOKEN_PARAMS" sep:"," commas:"" placeholder:"NAME=VALUE" group:"OAuth" help:"Comma-separated parameters to add to the requests that redeem a console login's authorization code and renew its session."`
	OAuthClientDiscoveryURL  string   `name:"oauth-client-discovery-url" env:"WARREN_OAUTH_CLIENT_DISCOVERY_URL" placeholder:"URL" group:"OAuth" help:"URL of the discovery document for console logins, if it differs from that of the token issuer."`
	OAuthAuthorizationURL    string   `name:"oauth-authorization-url" env:"WARREN_OAUTH_AUTHORIZATION_URL" placeholder:"URL" group:"OAuth" help:"URL of the OAuth 2 provider's login page, in place of the discovered authorization_endpoint."`
	OAuthTokenURL            string   `name:"oauth-token-url" env:"WARREN_OAUTH_TOKEN_URL" placeholder:"URL" group:"OAuth" help:"URL at which nodes get the tokens for console logins, in place of the discovered token_endpoint."`
	OAuthConsolePasswords    string   `name:"oauth-console-passwords" env:"WARREN_OAUTH_CONSOLE_PASSWORDS" values:"allow,refuse" placeholder:"CHOICE" group:"OAuth" help:"Whether the console keeps its password form beside the OAuth 2 provider's login: allow (the default) or refuse. The management API accepts passwords in both cases."`

	fileSecret string // the content of OAuthClientSecretFile, once checked
}

// flowParams are the parameters that a login sets itself, or that would change its flow.
var flowParams = []string{"client_id", "client_secret", "code", "code_challenge", "code_challenge_method", "code_verifier",
	"grant_type", "redirect_uri", "response_mode", "response_type", "state"}

func (o *OAuthClient) clientSettings() server.OAuthClient {
	trim := strings.TrimSpace
	settings := server.OAuthClient{ID: trim(o.OAuthClientID), Secret: cmp.Or(o.fileSecret, o.OAuthClientSecret),
		AuthorizationParams: parseParams(o.OAuthAuthorizationParams), TokenParams: parseParams(o.OAuthTokenParams),
		DiscoveryURL: trim(o.OAuthClientDiscoveryURL), AuthorizationURL: trim(o.OAuthAuthorizationURL),
		TokenURL: trim(o.OAuthTokenURL), Required: o.OAuthConsolePasswords == "refuse"}
	for _, scopes := range o.OAuthClientScopes {
		settings.Scopes = append(settings.Scopes, strings.Fields(scopes)...)
	}
	return settings
}

func parseParams(items []string) (params url.Values) {
	for _, item := range items {
		if params == nil {
			params = url.Values{}
		}
		name, value, _ := strings.Cut(strings.TrimSpace(item), "=")
		params.Set(name, value)
	}
	return params
}

func (o *OAuthClient) readClientSecret(c *check) {
	switch {
	case o.OAuthClientSecretFile == "" || o.fileSecret != "": // a pipe can be read only once
	case o.OAuthClientSecret != "":
		c.add("oauth-client-secret-file", "cannot be combined with --oauth-client-secret; remove one of them")
	default:
		o.fileSecret = c.passwordFile("oauth-client-secret-file", o.OAuthClientSecretFile)
	}
}

func (o *OAuthClient) checkClient(c *check, tokens server.OAuth) {
	client := tokens.Client
	checkURL := func(flag, text string) {
		if err := server.CheckOAuthURL(text); text != "" && err != nil {
			c.add(flag, "%v", err)
		}
	}
	checkURL("oauth-discovery-url", tokens.DiscoveryURL)
	checkURL("oauth-client-discovery-url", client.DiscoveryURL)
	checkURL("oauth-authorization-url", client.AuthorizationURL)
	checkURL("oauth-token-url", client.TokenURL)
	checkParams := func(flag string, items []string) {
		for _, item := range trimEach(items) {
			if name, _, ok := strings.Cut(item, "="); !ok || name == "" {
				c.add(flag, "each item must be NAME=VALUE")
			} else if slices.Contains(flowParams, name) {
				c.add(flag, "must not set %s, which Warren chooses itself", name)
			}
		}
	}
	checkParams("oauth-authorization-params", o.OAuthAuthorizationParams)
	checkParams("oauth-token-params", o.OAuthTokenParams)

	source := cmp.Or(client.DiscoveryURL, tokens.DiscoveryURL, tokens.Issuer)
	switch {
	case client.ID == "" && !reflect.ValueOf(client).IsZero():
		c.add("oauth-client-id", "is required with the other settings for the console's login at the provider")
	case client.ID != "" && server.CheckOAuthURL(source) != nil && (client.AuthorizationURL == "" || client.TokenURL == ""):
		c.add("oauth-client-id", "needs the provider's https URL in --oauth-issuer or --oauth-client-discovery-url, "+
			"or both --oauth-authorization-url and --oauth-token-url")
	}
}
