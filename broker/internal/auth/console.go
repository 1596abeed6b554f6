package auth

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/fsm"
)

// A ticket takes the place of the password in a session of the console. It is the identity of the
// login and an expiry time, encrypted with the cluster's key by AES-256-GCM and bound to one
// Login.Session. Like a connection, it is valid while its user exists and has the same password.

const (
	// SessionLifetime is how long a session of the console lasts.
	SessionLifetime = 8 * time.Hour
	// logoutMargin keeps a logout for nodes whose clocks differ.
	logoutMargin = time.Hour

	consoleKeyBytes = 32
	expiryBytes     = 8 // Unix seconds, big-endian, before the identity

	sessionEnded = "the session has ended; log in again"
)

// NewConsoleKey returns the command that gives the cluster its key for tickets.
func NewConsoleKey() fsm.PutConsoleKey {
	key := make([]byte, consoleKeyBytes)
	rand.Read(key) // never fails
	return fsm.PutConsoleKey{Key: string(key)}
}

// ticketCipher fails until the cluster has a key.
func (d *Directory) ticketCipher() (cipher.AEAD, error) {
	block, err := aes.NewCipher([]byte(d.state.ConsoleKey()))
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// Ticket returns a ticket for a login. It returns "" if the cluster has no key yet, or if a provider
// has checked the login, which then needs the credentials again.
func (d *Directory) Ticket(id *Identity, session string, expires time.Time) string {
	if id.token != nil || id.kind != defaultUser && (id.kind != storedUser || id.hash == "") {
		return ""
	}
	aead, err := d.ticketCipher()
	if err != nil {
		return ""
	}
	identity, err := id.MarshalBinary()
	if err != nil {
		return ""
	}
	plain := append(binary.BigEndian.AppendUint64(nil, uint64(expires.Unix())), identity...)
	return base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, plain, []byte(session)))
}

// openTicket returns the identity in a ticket, or nil if the ticket is invalid or has expired.
func (d *Directory) openTicket(ticket, session string) *Identity {
	sealed, err := base64.RawURLEncoding.DecodeString(ticket)
	aead, noKey := d.ticketCipher()
	if err != nil || noKey != nil {
		return nil
	}
	plain, err := aead.Open(nil, nil, sealed, []byte(session))
	id := new(Identity)
	if err != nil || len(plain) < expiryBytes || time.Now().Unix() >= int64(binary.BigEndian.Uint64(plain)) ||
		id.UnmarshalBinary(plain[expiryBytes:]) != nil {
		return nil
	}
	return id
}

// checkTicket checks a login with a ticket against the local state.
func (d *Directory) checkTicket(l Login) (*Identity, *LoginError) {
	id := d.openTicket(l.Secret, l.Session)
	if id == nil || d.service.ChecksAllPasswords() {
		return nil, explain(Refused, sessionEnded)
	}
	id.console = digest(l.Session)
	if _, err := d.Resolve(id); err != nil || d.CheckPassword(id) != nil {
		return nil, explain(Refused, sessionEnded)
	}
	// The ticket's flag is that of the login, which isLocal may have granted to guest without loopback.
	id.local = isLoopback(l.Peer) || id.local && id.Name == Guest && netio.IsOwnHost(l.Peer, l.Local)
	if !id.local && slices.Contains(d.settings.LoopbackUsers, id.Name) {
		return nil, refuse(onlyLoopback)
	}
	return id, nil
}

// checkConsole is checkSession, but also accepts tickets, and refuses a session that was logged out.
func (a *Authenticator) checkConsole(ctx context.Context, l Login) (*Identity, *LoginError) {
	d := a.directory
	switch {
	case l.Method != ByTicket && (l.Session == "" || !protocols.Named(l.Protocol).LogsInPerRequest()):
		return a.checkSession(ctx, l)
	case l.UsersOutdated && errors.Is(a.catchUp(ctx), ErrOutdated): // the log may have the logout
		return nil, explain(Unavailable, noLeader)
	case d.LoggedOut(l.Session):
		return nil, explain(Refused, sessionEnded)
	case l.Method == ByTicket: // not throttled, because a ticket cannot be guessed
		check := func() (*Identity, *LoginError) { return d.checkTicket(l) }
		id, refusal := check()
		if refusal != nil {
			return a.recheckUser(ctx, l, check, refusal)
		}
		return id, nil
	}
	id, failure := a.checkSession(ctx, l)
	if failure == nil {
		id.console = digest(l.Session)
	}
	return id, failure
}

// LoggedOut reports whether a logout has ended the session, according to this node's state.
func (d *Directory) LoggedOut(session string) bool { return d.state.LoggedOut(digest(session)) }

// LogOut returns the command that ends the session of a login. ok is false if the login has none.
func LogOut(id *Identity) (c fsm.LogOut, ok bool) {
	now := time.Now()
	return fsm.LogOut{Session: id.console, User: digest(id.Name), Now: now.Unix(),
		Until: now.Add(SessionLifetime + logoutMargin).Unix()}, id.console != 0
}

// OnlyLoopback reports whether the login was refused because of the client's address.
func (e *LoginError) OnlyLoopback() bool { return e.reason == onlyLoopback }

func digest(s string) uint64 {
	sum := sha256.Sum256([]byte(s))
	return binary.BigEndian.Uint64(sum[:])
}
