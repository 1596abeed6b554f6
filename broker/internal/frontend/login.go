package frontend

import (
	"cmp"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
)

// Defaults are the login and the vhost of clients that name none. Empty fields select guest and "/".
type Defaults struct {
	User, Password, Vhost string
	// IgnoresCertificate applies the login also to a client whose certificate names a user.
	IgnoresCertificate bool
}

// Defaults returns the server's defaults. The protocol decides when they apply.
func (c *Conn) Defaults() Defaults {
	o := c.options
	return Defaults{o.DefaultUser, o.DefaultPassword, o.DefaultVhost, o.DefaultIgnoresCertificate}
}

// Login returns the login of a client without credentials.
func (d Defaults) Login(mechanism string) auth.Login {
	return auth.Login{User: cmp.Or(d.User, auth.Guest), Secret: cmp.Or(d.Password, auth.Guest), Unnamed: true, Mechanism: mechanism}
}

// VhostName returns the default vhost.
func (d Defaults) VhostName() string { return cmp.Or(d.Vhost, "/") }

// PasswordOrCertificate returns the login of a protocol without mechanisms. A client without a password
// is the user in its certificate. Otherwise, one without a name is the user of d.
func (c *Conn) PasswordOrCertificate(user, password string, d Defaults) auth.Login {
	l := auth.Login{User: user, Secret: password, Mechanism: "PLAIN"}
	switch {
	case password == "" && c.HasCertificateUser() && !d.IgnoresCertificate:
		l.Method, l.Mechanism = auth.ByCertificate, "EXTERNAL"
	case user == "" && password == "":
		l = d.Login(l.Mechanism)
	case user == "":
		l.User = cmp.Or(d.User, auth.Guest)
	}
	return l
}

// VhostRefusal tells whether [Conn.Open] has failed for a missing or a forbidden vhost. A limit has
// the same code.
func VhostRefusal(err error, user string) (missing, forbidden bool) {
	text := broker.AsError(err).Message
	return strings.HasPrefix(text, "NOT_ALLOWED - vhost ") && strings.HasSuffix(text, " not found"),
		strings.HasPrefix(text, "NOT_ALLOWED - access to vhost ") && strings.HasSuffix(text, " for user '"+user+"'")
}
