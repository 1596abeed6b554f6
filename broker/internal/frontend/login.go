package frontend

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// A node that has just started may take a moment to apply the cluster's feature level.
const (
	levelTimeout = 3 * time.Second
	levelPoll    = 20 * time.Millisecond
)

// AwaitLevel reports whether the current feature level reaches want shortly, and before ctx ends.
func AwaitLevel(ctx context.Context, current func() uint16, want uint16) bool {
	for start := time.Now(); current() < want; time.Sleep(levelPoll) {
		if time.Since(start) > levelTimeout || ctx.Err() != nil {
			return false
		}
	}
	return true
}

// PasswordOrCertificate returns the login of a protocol without mechanisms. A client without a password
// is the user in its certificate. Otherwise, one without a name is guest.
func (c *Conn) PasswordOrCertificate(user, password string) auth.Login {
	l := auth.Login{User: user, Secret: password, Mechanism: "PLAIN"}
	if password == "" && c.HasCertificateUser() {
		l.Method, l.Mechanism = auth.ByCertificate, "EXTERNAL"
	} else if user == "" {
		l.User, l.Secret, l.Unnamed = auth.Guest, cmp.Or(password, auth.Guest), password == ""
	}
	return l
}

// VhostRefusal tells whether [Conn.Open] has failed for a missing or a forbidden vhost. A limit has
// the same code.
func VhostRefusal(err error, user string) (missing, forbidden bool) {
	if err == nil || broker.AsError(err).Code != fsm.NotAllowed {
		return false, false
	}
	text := broker.AsError(err).Message
	return strings.HasSuffix(text, " not found"), strings.HasSuffix(text, "refused for user '"+user+"'")
}
