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
	b.loginWarning.Write(b.log, "login refused", "user", clip(user), "peer", address(peer), "reason", reason)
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
