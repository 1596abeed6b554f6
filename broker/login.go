package broker

import (
	"context"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

const (
	loginTimeout   = 8 * time.Second // for a slow hash or the token issuer's keys
	catchUpTimeout = time.Second
)

// Authenticate checks a login on any node, and logs why it failed. It is for the front ends, which
// pass the identity to OpenAs, OperateAs or InspectAs. It may block for a few seconds.
func (b *Broker) Authenticate(ctx context.Context, l auth.Login) (*auth.Identity, *auth.LoginError) {
	return b.control.authenticate(ctx, l)
}

// Login checks a user's name, password and address. peer may be an address forwarded by a relay.
// The reason for a refusal is logged but not revealed to the client. Login does not block for the
// default user's correct password.
func (b *Broker) Login(user, password string, peer net.Addr) error {
	l := auth.Login{User: user, Secret: password}
	if peer != nil {
		l.Peer = peer.String()
	}
	if _, err := b.Authenticate(context.Background(), l); err != nil {
		return errorf(fsm.AccessRefused, "ACCESS_REFUSED - Login was refused")
	}
	return nil
}

// catchUp waits until this node's state includes every confirmed change.
func (b *Broker) catchUp(ctx context.Context) error {
	if b.serving() != nil {
		return nil
	}
	if b.node == nil { // before Attach
		return proposer.NotLeaderError()
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	err := b.node.Barrier(ctx)
	if err != nil && !b.control.replayed() {
		return auth.ErrOutdated
	}
	return err
}

// Principal returns the user behind an identity according to this node's state, which may lag on a
// follower. It fails with AccessRefused if the identity is no longer valid.
func (b *Broker) Principal(id *auth.Identity) (*auth.Principal, error) {
	return b.control.principal(id)
}

// StatusNeedsLogin reports whether metrics and the cluster's state are only for users with the
// monitoring tag.
func (b *Broker) StatusNeedsLogin() bool { return b.config.StatusLogin }

// PermitStatus returns an AccessRefused error unless a client that has logged in may read metrics
// and the cluster's state. It fails with NoLeader if that needs a tag and the users are outdated.
func (b *Broker) PermitStatus(id *auth.Identity) error {
	return b.control.permitStatus(id)
}

// StatusIsOpen reports whether other hosts may read metrics and the cluster's state without a login.
func (b *Broker) StatusIsOpen() bool { return b.config.StatusOpen && !b.config.StatusLogin }

// AnonymousAccess returns Config.Anonymous.
func (b *Broker) AnonymousAccess() string { return b.config.Anonymous }

// GuestLogins reports whether guest or the default user can log in with the password "guest" on this
// host, and from other hosts.
func (b *Broker) GuestLogins() (local, remote bool) { return b.control.users.GuestLogins() }

// propose applies a command that no client has asked for, if this node serves as the leader.
func (b *Broker) propose(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	l := b.serving()
	if l == nil {
		return fsm.Result{}, proposer.NotLeaderError()
	}
	return l.system.Call(ctx, c)
}
