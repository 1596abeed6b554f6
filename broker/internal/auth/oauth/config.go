package oauth

import (
	"cmp"
	"errors"
	"log/slog"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Config configures a Verifier. server.OAuth describes the fields.
type Config struct {
	Issuer, JWKSURL, CAFile string
	DiscoveryURL            string
	IssuerAliases, KeyFiles []string

	Audience, AudienceClaim string
	OtherAudiences          []string

	ScopePrefix             *string
	UserClaims, ScopeClaims []string
	ScopeAliases            map[string][]string
	ResourceType            string
	StoredPermissions       bool

	Files  vfs.FS // if not nil, the fetched keys are saved in Dir
	Dir    string
	Logger *slog.Logger // nil discards logs
}

// anyAudience is the AudienceClaim with which no audience is required.
const anyAudience = "none"

func (c *Config) audiences() []string { return append([]string{c.Audience}, c.OtherAudiences...) }

// prefix returns the prefix of the scopes in a token for the audience.
func (c *Config) prefix(audience string) string {
	if c.ScopePrefix != nil {
		return *c.ScopePrefix
	}
	return audience + "."
}

// entraIssuer matches the version 2 issuer of one tenant of Entra ID.
var entraIssuer = regexp.MustCompile(`^https?://[^/]+/([0-9a-f-]{36})/v2\.0/?$`)

// issuers returns the accepted values of the iss claim. discovered is the issuer's name in its
// discovery document, or "".
func (c *Config) issuers(discovered string) []string {
	names := append([]string{c.Issuer, discovered}, c.IssuerAliases...)
	if m := entraIssuer.FindStringSubmatch(cmp.Or(discovered, c.Issuer)); m != nil {
		names = append(names, "https://sts.windows.net/"+m[1]+"/") // the tenant's version 1 tokens
	}
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}

// CheckURL returns an error unless keys can be fetched safely from the URL: it must use https, or
// http on a loopback address. The error omits the URL, which may contain a password.
func CheckURL(text string) error {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http":
		return errors.New("must be a URL that begins with https://")
	case u.User != nil:
		return errors.New("must not contain a user name or password")
	case u.Scheme == "http" && !isLoopback(u.Hostname()):
		return errors.New("must use https; http is accepted only for localhost and loopback addresses")
	}
	return nil
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.IsLoopback()
}
