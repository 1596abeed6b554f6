package server

import (
	"context"
	"net/url"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
)

// OAuth configures logins with OAuth 2 access tokens in JWT form. The zero value disables them.
type OAuth struct {
	// Issuer is the value of a token's iss claim. Without JWKSURL and KeyFiles, it is also the URL for
	// OpenID Connect discovery, and the name in the discovery document is accepted too.
	Issuer      string
	JWKSURL     string   // URL of the signing keys; "" discovers it
	Audience    string   // required member of a token's aud claim
	ScopePrefix *string  // prefix of this cluster's scopes; nil means Audience and a dot
	UserClaims  []string // claims tried for the user name, before sub and client_id
	ScopeClaims []string // claims that hold scopes, in addition to scope
	CAFile      string   // PEM certificates that verify the issuer; "" uses the system's

	IssuerAliases []string // further accepted values of the iss claim
	// KeyFiles hold the signing keys, as PEM or as JWK sets. The issuer is then not contacted, and
	// Issuer may be "", which accepts any iss claim.
	KeyFiles       []string
	OtherAudiences []string // accepted like Audience; each has its own default ScopePrefix
	AudienceClaim  string   // the claim that names the audience; "" means aud, and "none" requires none
	// ScopeAliases maps a scope or role in a token to further scopes, which have the prefix.
	ScopeAliases map[string][]string
	ResourceType string // type of the rich authorization requests that apply; "" for none
	// StoredPermissions makes a token log in as the stored user of its name. Of its scopes, only the
	// tags apply.
	StoredPermissions bool

	// DiscoveryURL is the URL of the discovery document; "" derives it from Issuer.
	DiscoveryURL string      `json:"-"`
	Client       OAuthClient `json:"-"` // the console's login button
}

// OAuthClient lets the console's users log in at the issuer. The zero value disables that.
type OAuthClient struct {
	ID     string
	Secret string   // "" for a public client
	Scopes []string // to request; none means openid and profile
	// AuthorizationParams are added to the URL of the login page, and TokenParams to the requests that
	// redeem the code and renew the session.
	AuthorizationParams, TokenParams url.Values
	// DiscoveryURL replaces that of OAuth for the console. AuthorizationURL and TokenURL replace the
	// discovered endpoints.
	DiscoveryURL, AuthorizationURL, TokenURL string
	Required                                 bool // the console accepts no passwords; the management API still does
}

// CheckOAuthURL returns an error unless signing keys can be fetched safely from the URL: it must
// use https, or http on a loopback address.
func CheckOAuthURL(url string) error { return oauth.CheckURL(url) }

// Enabled reports whether tokens are accepted.
func (o OAuth) Enabled() bool {
	return o.Issuer != "" || o.JWKSURL != "" || o.Audience != "" || len(o.KeyFiles) > 0
}

// CheckAliases returns an error if ScopeAliases has an invalid scope.
func (o OAuth) CheckAliases() error { return o.config().CheckAliases() }

// CheckKeys fetches the signing keys, and returns an error unless one of them is usable.
func (o OAuth) CheckKeys(ctx context.Context) error {
	verifier, err := oauth.New(*o.config())
	if err != nil {
		return err
	}
	return verifier.Refresh(ctx)
}

func (o OAuth) config() *oauth.Config {
	return &oauth.Config{Issuer: o.Issuer, JWKSURL: o.JWKSURL, CAFile: o.CAFile, IssuerAliases: o.IssuerAliases,
		KeyFiles: o.KeyFiles, Audience: o.Audience, AudienceClaim: o.AudienceClaim, OtherAudiences: o.OtherAudiences,
		ScopePrefix: o.ScopePrefix, UserClaims: o.UserClaims, ScopeClaims: o.ScopeClaims, ScopeAliases: o.ScopeAliases,
		ResourceType: o.ResourceType, StoredPermissions: o.StoredPermissions, DiscoveryURL: o.DiscoveryURL}
}

// openTokens gives the broker a token verifier, and the console its client. It does not contact the
// issuer.
func (s *Server) openTokens(c *broker.Config) (err error) {
	if !s.config.OAuth.Enabled() {
		return nil
	}
	config := s.config.OAuth.config()
	config.Files, config.Dir, config.Logger = s.watch, s.config.Cluster.DataDir, c.Logger
	if config.StoredPermissions && strings.EqualFold(config.AudienceClaim, "none") {
		c.Logger.Warn("tokens for any other service can log in as stored users; set --oauth-audience-claim")
	}
	s.tokens, err = oauth.New(*config)
	c.Tokens = s.tokens
	if client := s.config.OAuth.Client; err == nil && client.ID != "" {
		s.provider, err = oauth.NewClient(*config, oauth.ClientConfig(client))
	}
	return err
}

// tokenProblems reports a failure to fetch the signing keys.
func (s *Server) tokenProblems() []nodeinfo.Problem {
	if s.tokens == nil {
		return nil
	}
	err := s.tokens.Problem()
	if err == nil {
		return nil
	}
	return []nodeinfo.Problem{{Runbook: "signing-keys-are-unavailable",
		Summary: "cannot fetch the OAuth signing keys: " + err.Error(),
		Advice:  "check the issuer, --oauth-issuer and --oauth-ca; tokens may be refused"}}
}
