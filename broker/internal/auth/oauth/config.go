package oauth

import (
	"errors"
	"log/slog"
	"net/netip"
	"net/url"
	"strings"
)

// Config configures a Verifier.
type Config struct {
	// Issuer is the required value of the iss claim. Unless JWKSURL is set, it is also the URL for
	// OpenID Connect discovery.
	Issuer      string
	JWKSURL     string       // URL of the signing keys; "" discovers it
	Audience    string       // required member of the aud claim
	ScopePrefix string       // scopes without this prefix are ignored; may be ""
	UserClaims  []string     // claims tried for the user name, before sub and client_id
	ScopeClaims []string     // claims that hold scopes, in addition to scope
	CAFile      string       // PEM certificates that replace the system's roots; may be ""
	Logger      *slog.Logger // nil discards logs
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
