package auth

import (
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
)

// The modes of anonymous access, which give full access. Without a mode, an anonymous client on the
// node's own host has the rights of guest, as long as that user's password is guest.
const (
	AnonymousAny      = "any"
	AnonymousLoopback = "loopback"
	AnonymousNone     = "none"
)

// The reasons to refuse an anonymous client.
var (
	errAnonymousDisabled = errors.New("anonymous access is disabled; log in as a user")
	errAnonymousLoopback = errors.New("anonymous access is allowed only from the node's own host; log in as a user")
	errAnonymousRemote   = errors.New("other hosts must log in; if there is no user for them yet, restart a node with " +
		"--default-user admin --default-password-file FILE, and log in as admin with the password in FILE")
	errAnonymousNoGuest = errors.New("this cluster needs a login; log in as a user, such as the one that " +
		"--default-user and --default-password-file define")
)

// Anonymous returns the configured mode of anonymous access, or "".
func (d *Directory) Anonymous() string { return d.settings.Anonymous }

// isLocal reports whether a login counts as coming from this host. A node that listens on one address
// has no loopback port, so a client there is local too, wherever it could act as guest without a login.
func (d *Directory) isLocal(l Login) bool {
	asGuest := l.Method == Anonymously || l.User == Guest && l.administersAsGuest()
	return isLoopback(l.Peer) || asGuest && d.settings.Anonymous == "" && netio.IsOwnHost(l.Peer, l.Local)
}

// resolveAnonymous returns the user as whom an anonymous client acts. An unknown mode admits no client.
func (d *Directory) resolveAnonymous(id *Identity) (*Principal, error) {
	switch mode := d.settings.Anonymous; {
	case mode == AnonymousAny, mode == AnonymousLoopback && id.local:
		return d.unrestricted(""), nil
	case mode == AnonymousLoopback:
		return nil, errAnonymousLoopback
	case mode != "":
		return nil, errAnonymousDisabled
	case !id.local: // before the users are read, so that the refusal reveals nothing about them
		return nil, errAnonymousRemote
	case !d.hasGuestPassword(Guest) || slices.Contains(d.settings.RefusedLogins, guestPasswordLogin):
		return nil, errAnonymousNoGuest
	case d.IsDefaultUser(Guest):
		return d.unrestricted(""), nil
	}
	guest, _ := d.state.User(Guest)
	return d.principal(Guest, guest.Tags), nil
}
