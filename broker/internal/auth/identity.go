package auth

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
)

// Identity is the result of a login. It is immutable, except that the login of a web service
// collects its answers.
type Identity struct {
	Name string // "" for an anonymous client

	kind   identityKind
	local  bool         // the client connected from this host; see Directory.isLocal
	number uint64       // of a stored user; a later user of the same name has another. See also grantedByLDAP and builtInLogin.
	hash   string       // the stored password hash that the login was checked against, if any
	alias  string       // the name with which an LDAP user logged in, if that differs from Name
	token  *oauth.Token // of a login with a token; its permissions apply only to a tokenUser

	service *webservice.User // of a serviceUser
	session *loginSession    // nil unless OpenLogins may remember the identity; not encoded
	console uint64           // the digest of Login.Session for a request of the console, or 0; not encoded
}

// identityKind is part of the encoding, so its numbers must not change.
type identityKind uint8

const (
	anonymousClient identityKind = iota
	defaultUser
	storedUser
	tokenUser
	embeddingProgram
	serviceUser
)

// grantedByLDAP is the number of a tokenUser whose token holds the rights of its LDAP groups. Older
// releases ignore the number, whereas they would refuse another kind.
const grantedByLDAP = 1

func (id *Identity) hasLDAPRights() bool { return id.kind == tokenUser && id.number == grantedByLDAP }

// Embedded returns the identity of a program that embeds the broker and opens sessions without a
// login. It has full access.
func Embedded(name string) *Identity { return &Identity{Name: name, kind: embeddingProgram} }

// LocalAdministrator is like Embedded, for a person whom the program has authenticated.
func LocalAdministrator(name string) *Identity {
	return &Identity{Name: name, kind: embeddingProgram, local: true}
}

type identityKey struct{}

// NewContext returns a context that carries the identity of a request's client.
func NewContext(ctx context.Context, id *Identity) context.Context {
	return context.WithValue(ctx, identityKey{}, id)
}

// FromContext returns the identity from NewContext.
func FromContext(ctx context.Context) (id *Identity, ok bool) {
	id, ok = ctx.Value(identityKey{}).(*Identity)
	return id, ok
}

// IsAudited reports whether the identity's administrative actions go into the audit log.
func IsAudited(id *Identity) bool { return id.kind != embeddingProgram || id.local }

// Current returns the identity that a login of the named user would have now. It checks no
// credentials, so it must not open a session.
func Current(d *Directory, name string) *Identity {
	if d.IsDefaultUser(name) {
		return &Identity{Name: name, kind: defaultUser}
	}
	user, _ := d.state.User(name)
	return &Identity{Name: name, kind: storedUser, number: user.Number}
}

// StoredNumber returns the number of the stored user that has logged in, or 0 for any other identity.
func StoredNumber(id *Identity) uint64 {
	if id.kind != storedUser {
		return 0
	}
	return id.number
}

// IsAlias reports whether the user has logged in with this name, for which LDAP has another.
func IsAlias(id *Identity, name []byte) bool { return id.alias != "" && id.alias == string(name) }

// IsEmbedded reports whether the identity comes from Embedded.
func (id *Identity) IsEmbedded() bool { return id.kind == embeddingProgram }

// IsAnonymous reports whether the client gave no credentials.
func (id *Identity) IsAnonymous() bool { return id.kind == anonymousClient }

// IsToken reports whether an OAuth 2 token, LDAP or the web service alone defines the user, which is
// not stored.
func (id *Identity) IsToken() bool { return id.kind == tokenUser || id.kind == serviceUser }

// HasToken reports whether the client logged in with a token, which may be for a stored user.
func HasToken(id *Identity) bool { return id.token != nil && !id.hasLDAPRights() }

// WithScopes adds the permissions of a token user to the refusal of a vhost, for the log.
func WithScopes(refusal error, id *Identity) error {
	switch {
	case !id.IsToken():
		return refusal
	case id.kind == serviceUser:
		return fmt.Errorf("%w: %w", refusal, webservice.ErrDenied)
	case id.hasLDAPRights():
		return fmt.Errorf("%w: none of the user's --ldap-grants names it: %v", refusal, oauth.Permissions(id.token))
	}
	return fmt.Errorf("%w: no scope of the token names it: %v", refusal, oauth.Permissions(id.token))
}

// Expired reports whether the identity comes from a token that has expired.
func (id *Identity) Expired(now time.Time) bool {
	return id.token != nil && !now.Before(id.token.Expires)
}

// isLoopback reports whether peer, as HOST:PORT, is a loopback address. Any other text is not.
func isLoopback(peer string) bool {
	at, err := netip.ParseAddrPort(peer)
	return err == nil && at.Addr().Unmap().IsLoopback()
}
