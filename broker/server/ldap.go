package server

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/ldap"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
)

// LDAP configures logins against a directory; see docs/secure/ldap.md. The zero value disables them.
type LDAP struct {
	Servers   []string // ldaps:// or ldap:// URLs
	Plaintext bool     // omit StartTLS for ldap://
	CAFile    string   // PEM certificates that verify the servers; "" uses the system's

	BindDN       string // the service account; without it, searches run as UserDN or anonymously
	BindPassword string `json:"-"`

	UserDN        string // the name with which a user binds, with {username}
	UserBase      string // where to search for users; "" reads the entry UserDN
	UserFilter    string // with {username}; "" compares NameAttribute
	NameAttribute string // holds the user's name; "" means the one compared with {username}, or uid

	// Domains are accepted in login names, as DOMAIN\NAME or NAME@DOMAIN.
	Domains []string `json:",omitempty"` // omitted, so that the digest equals that of older releases

	GroupBase    string   // only groups below it count
	GroupFilter  string   // with {dn} or {username}; "" reads memberOf
	NestedGroups bool     // include the groups of groups
	Grants       []string // each as GROUP => RIGHTS

	Timeout   time.Duration // for one login on one server; 3 s by default
	CacheTime time.Duration // how long a successful login is remembered; zero disables the cache
}

// LDAPUser is what the directory and the grants say about a user.
type LDAPUser struct {
	Name, DN       string
	Groups, Rights []string
}

// LDAPFindings lists the DNs in the settings that an anonymous client cannot read.
type LDAPFindings struct {
	Missing   []string // the server shows an entry above them, so they are probably wrong
	Unchecked []string // the server reveals nothing
}

// Enabled reports whether a directory checks logins.
func (l LDAP) Enabled() bool { return len(l.Servers) > 0 }

// Problems returns an error for each invalid setting. It reads no file and contacts no server.
func (l LDAP) Problems() []error { return ldap.Config(l).Problems() }

// Check returns an error unless a server accepts the service account and has the entries that the
// settings name. If users search as themselves, it reads anonymously, and returns findings instead.
func (l LDAP) Check(ctx context.Context) (LDAPFindings, error) {
	client, err := l.open(slog.New(slog.DiscardHandler))
	if err != nil {
		return LDAPFindings{}, err
	}
	defer client.Close()
	f, err := client.Check(ctx)
	return LDAPFindings(f), err
}

// Explain looks up a user. It checks no password if password is "", so it must not serve as a login.
func (l LDAP) Explain(ctx context.Context, name, password string) (LDAPUser, error) {
	client, err := l.open(slog.New(slog.DiscardHandler))
	if err != nil {
		return LDAPUser{}, err
	}
	defer client.Close()
	e, err := client.Explain(ctx, name, password)
	return LDAPUser{Name: e.Name, DN: e.DN, Groups: e.Groups, Rights: e.Scopes}, err
}

func (l LDAP) open(log *slog.Logger) (*ldap.Client, error) {
	return ldap.New(ldap.Config(l), new(net.Dialer).DialContext, log)
}

// openLDAP gives the broker a directory client. It follows openTokens, and contacts no server.
func (s *Server) openLDAP(c *broker.Config) (err error) {
	if s.config.LDAP.Enabled() {
		s.ldap, err = s.config.LDAP.open(c.Logger)
		c.Tokens = auth.Providers{TokenVerifier: c.Tokens, LDAP: s.ldap}
	}
	return err
}

func (s *Server) ldapFailures() uint64 {
	if s.ldap == nil {
		return 0
	}
	return s.ldap.Failures()
}

func (s *Server) ldapProblems() []nodeinfo.Problem {
	if s.ldap == nil {
		return nil
	}
	if retry, refused := s.ldap.ServiceRetry(); refused {
		return []nodeinfo.Problem{{Runbook: "the-ldap-directory-refuses-the-service-account",
			Summary: "the LDAP directory refuses the service account",
			Advice: "check --ldap-bind-dn and its password, and restart the node; to avoid a lockout, " +
				"it does not try again before " + retry.UTC().Format(time.RFC3339)}}
	}
	if !s.ldap.Unavailable() {
		return nil
	}
	return []nodeinfo.Problem{{Runbook: "the-ldap-directory-is-unavailable",
		Summary: "no LDAP server could check the last login",
		Advice:  "see the node's log for the cause"}}
}
