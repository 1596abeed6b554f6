package broker

import (
	"crypto/sha256"
	"crypto/subtle"
	"net"
	"net/netip"
	"slices"

	"github.com/warrenmq/warren/fsm"
)

// Login checks a user's name, password and address. peer may be an address forwarded by a relay.
// The reason for a refusal is logged but not revealed to the client. Login does not block.
func (b *Broker) Login(user, password string, peer net.Addr) error {
	name, secret := constantTimeEqual(user, b.config.DefaultUser), constantTimeEqual(password, b.config.DefaultPassword)
	reason := ""
	switch {
	case name&secret == 0:
		reason = "wrong user name or password"
	case slices.Contains(b.config.LoopbackUsers, user) && !isLoopback(peer):
		reason = "this user may only connect from localhost; see --loopback-users"
	default:
		return nil
	}
	b.loginWarning.Warn(b.log, "login refused", "user", clip(user), "peer", address(peer), "reason", reason)
	return errorf(fsm.AccessRefused, "ACCESS_REFUSED - Login was refused")
}

// constantTimeEqual returns 1 if the strings are equal and 0 otherwise. Its timing reveals nothing
// about the content of want.
func constantTimeEqual(given, want string) int {
	a, b := sha256.Sum256([]byte(given)), sha256.Sum256([]byte(want))
	return subtle.ConstantTimeCompare(a[:], b[:])
}

// isLoopback reports whether peer is a loopback address.
func isLoopback(peer net.Addr) bool {
	at, err := netip.ParseAddrPort(address(peer))
	return err == nil && at.Addr().Unmap().IsLoopback()
}

func address(a net.Addr) string {
	if a == nil {
		return ""
	}
	return a.String()
}

// clip truncates client-supplied text for logging.
func clip(s string) string { return s[:min(len(s), 64)] }

// Each client socket uses a file descriptor, and a node that runs out of them can neither write its
// log nor reach its peers. Config.MaxSockets therefore limits them. At the limit, pre-handshake
// connections are closed in favor of new ones.

// Enter reserves the given number of sockets for a client, until Leave is called with the same
// number. It returns false if the limit is reached, and the caller must then reject the client.
func (b *Broker) Enter(sockets int) bool {
	if b.sockets.Add(int64(sockets)) <= int64(b.config.MaxSockets) || b.preHandshake.CloseOldest() {
		// If a connection was closed to make room, its socket is released shortly.
		return true
	}
	b.Leave(sockets)
	b.Rejected()
	b.socketWarning.Warn(b.log, "rejected a client because the socket limit is reached; raise the open file limit (ulimit -n, LimitNOFILE)",
		"most", b.config.MaxSockets)
	return false
}

// Leave releases the sockets that Enter reserved.
func (b *Broker) Leave(sockets int) { b.sockets.Add(-int64(sockets)) }

// Await registers a connection that has not completed its handshake. Until Greeted is called, it
// may be closed in favor of a newer one.
func (b *Broker) Await(c net.Conn) {
	if b.preHandshake.Add(c) {
		b.Rejected()
	}
}

// Greeted records that a connection passed to Await has completed its handshake or was closed.
func (b *Broker) Greeted(c net.Conn) { b.preHandshake.Remove(c) }
