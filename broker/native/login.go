package native

import (
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/protocol/native"
)

// authenticate checks the login in h. If it fails, the result is the refusal to send.
func (n *connection) authenticate(h *native.ResumingHello) (code native.Code, text string) {
	refused := "ACCESS_REFUSED - login was refused using authentication mechanism " + clip(h.Mechanism)
	login := auth.Login{Method: auth.Malformed, Mechanism: clip(h.Mechanism)}
	switch h.Mechanism {
	case "ANONYMOUS", "":
		login.Method = auth.Anonymously
	case "EXTERNAL":
		login.Method = auth.ByCertificate
	case "PLAIN":
		if user, secret, ok := plainLogin(h.Response); ok {
			login.Method, login.User, login.Secret = auth.ByPassword, user, secret
		}
	}
	if len(h.Secret) >= native.MinSecretBytes && len(h.Secret) <= native.MaxSecretBytes {
		login.Session = fmt.Sprintf("%x %s", h.Secret, h.Vhost)
	}
	var err *auth.LoginError
	switch n.identity, err = n.Login(login); {
	case err == nil:
		return native.OK, ""
	case err.Outcome == auth.Throttled:
		return native.Overloaded, "OVERLOADED - " + err.Detail
	case err.Outcome == auth.Unavailable:
		return native.NoLeader, "NO_LEADER - " + err.Detail
	case err.Detail != "":
		return native.AccessRefused, refused + ": " + err.Detail
	}
	return native.AccessRefused, refused
}

// plainLogin splits the response of the mechanism PLAIN.
func plainLogin(response []byte) (user, secret string, ok bool) {
	empty, rest, _ := strings.Cut(string(response), "\x00")
	user, secret, found := strings.Cut(rest, "\x00")
	return user, secret, empty == "" && found
}

// openAs opens the broker session for the client that has logged in.
func (n *connection) openAs(client broker.Client, r broker.Receiver) (s *broker.Session, err error) {
	err = n.ClaimSocket(n.hello.Vhost, n.identity.Name, func() (err error) {
		if n.hello.Vhost == "" {
			s, err = n.server.broker.OpenWithoutVhost(n.identity, client, r)
		} else {
			s, err = n.server.broker.OpenAs(n.identity, client, n.hello.Vhost, r)
		}
		return err
	})
	return s, err
}

// permitStatus returns an error unless the client may read the cluster's status.
func (n *connection) permitStatus() error {
	n.mu.Lock()
	s := n.current
	n.mu.Unlock()
	if s != nil {
		return s.PermitStatus()
	}
	return n.server.broker.PermitStatus(n.identity)
}
