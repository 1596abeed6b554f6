package server

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
)

// HTTPAuth lets a web service decide logins and permissions; see docs/secure/http-auth.md. The zero
// value disables that. It cannot be combined with LDAP.
type HTTPAuth struct {
	// The URLs for the four kinds of questions. All are required, and they may hold secrets.
	UserURL, VhostURL, ResourceURL, TopicURL string `json:"-"`

	Get       bool          // send the fields in the query, instead of with POST
	Timeout   time.Duration // for one question; 5 s by default
	CacheTime time.Duration // of an answer; zero asks about every login, and keeps permissions for 5 s

	CAFile            string // PEM certificates that verify the service; "" uses the system's
	CertFile, KeyFile string // the client certificate, if the service needs one

	AllowPlain bool // accept http:// URLs for other hosts than this one
	Only       bool // also send the logins of stored users to the service
}

// Enabled reports whether a web service checks logins.
func (h HTTPAuth) Enabled() bool {
	return cmp.Or(h.UserURL, h.VhostURL, h.ResourceURL, h.TopicURL) != ""
}

// Problems returns an error for each invalid setting. It reads no file and contacts no server.
func (h HTTPAuth) Problems() []error { return webservice.Config(h).Problems() }

// Check asks each URL about a user that does not exist, and returns an error unless all answer.
func (h HTTPAuth) Check(ctx context.Context) error {
	client, err := webservice.New(webservice.Config(h), new(net.Dialer).DialContext, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer client.Close()
	return client.Check(ctx)
}

// digest extends accessDigests. It omits the URLs, because each node may have its own copy of the service.
func (h HTTPAuth) digest() uint16 {
	switch {
	case !h.Enabled():
		return 0
	case h.Only:
		return 2
	}
	return 1
}

// openHTTPAuth gives the broker a client for the service. It follows openTokens, and makes no request.
func (s *Server) openHTTPAuth(c *broker.Config) error {
	if settings := s.config.HTTPAuth; settings.Enabled() {
		if s.config.LDAP.Enabled() {
			return errors.New("HTTP authentication cannot be combined with LDAP; unset the --auth-http or the --ldap settings")
		}
		client, err := webservice.New(webservice.Config(settings), new(net.Dialer).DialContext, c.Logger)
		if err != nil {
			return err
		}
		c.Tokens = auth.Providers{TokenVerifier: c.Tokens, Service: client}
	}
	if providers, _ := c.Tokens.(auth.Providers); providers.Service != nil {
		s.service = providers.Service
		c.Anonymous = cmp.Or(c.Anonymous, auth.AnonymousNone) // any other default would bypass the service
	}
	return nil
}

// shareOpenLogins gives the broker the table that the node's holder must get too. It returns nil if no
// provider of logins is configured.
func shareOpenLogins(c *broker.Config) *auth.OpenLogins {
	if c.Tokens == nil {
		return nil
	}
	providers, ok := c.Tokens.(auth.Providers)
	if !ok {
		providers.TokenVerifier = c.Tokens
	}
	providers.Open = new(auth.OpenLogins)
	c.Tokens = providers
	return providers.Open
}

func (s *Server) httpAuthProblems() []nodeinfo.Problem {
	failing := s.service.Failing()
	if failing == nil {
		return nil
	}
	return []nodeinfo.Problem{{Runbook: "the-authentication-service-is-unavailable",
		Summary: "the authentication service did not decide the last question at these URLs: " + strings.Join(failing, ", "),
		Advice:  "see the node's log for the cause"}}
}
