package server

import (
	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth/oauth"
)

// OAuth configures logins with OAuth 2 access tokens in JWT form. The zero value disables them.
type OAuth struct {
	// Issuer is the required value of a token's iss claim. Unless JWKSURL is set, it is also the
	// URL for OpenID Connect discovery.
	Issuer      string
	JWKSURL     string   // URL of the signing keys; "" discovers it
	Audience    string   // required member of a token's aud claim
	ScopePrefix *string  // prefix of this cluster's scopes; nil means Audience and a dot
	UserClaims  []string // claims tried for the user name, before sub and client_id
	ScopeClaims []string // claims that hold scopes, in addition to scope
	CAFile      string   // PEM certificates that verify the issuer; "" uses the system's
}

// CheckOAuthURL returns an error unless signing keys can be fetched safely from the URL: it must
// use https, or http on a loopback address.
func CheckOAuthURL(url string) error { return oauth.CheckURL(url) }

// configure gives the broker a token verifier. It does not contact the issuer.
func (o OAuth) configure(c *broker.Config) error {
	if o.Issuer == "" && o.JWKSURL == "" && o.Audience == "" {
		return nil
	}
	prefix := o.Audience + "."
	if o.ScopePrefix != nil {
		prefix = *o.ScopePrefix
	}
	verifier, err := oauth.New(oauth.Config{Issuer: o.Issuer, JWKSURL: o.JWKSURL, Audience: o.Audience, ScopePrefix: prefix,
		UserClaims: o.UserClaims, ScopeClaims: o.ScopeClaims, CAFile: o.CAFile, Logger: c.Logger})
	if err != nil {
		return err
	}
	c.Tokens = verifier
	return nil
}
