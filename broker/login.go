package broker

import (
	"context"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/protocols"
	"github.com/warrenmq/warren/fsm"
)

const (
	loginTimeout   = 8 * time.Second // for a slow hash or the token issuer's keys
	catchUpTimeout = time.Second
)

// Authenticate checks a login on any node, and logs why it failed. It is for the front ends, which
// pass the identity to OpenAs, OperateAs or InspectAs. It may block for a few seconds.
func (b *Broker) Authenticate(ctx context.Context, l auth.Login) (*auth.Identity, *auth.LoginError) {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	protocol := protocols.Named(l.Protocol)
	// A node that has not replayed its log may accept a deleted user.
	l.UsersOutdated = !protocol.LogsInBeforeReplay() && !b.replayed()
	id, failure := b.logins.Authenticate(ctx, l)
	b.reportLogin(&l, id, failure)
	if l.Method != auth.Anonymously {
		b.stats.totals.CountLogin(protocol, failure == nil)
	}
	return id, failure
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
		return errNotLeader()
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	err := b.node.Barrier(ctx)
	if err != nil && !b.replayed() {
		return auth.ErrOutdated
	}
	return err
}

// replayed reports whether this node's users are at least those that it knew before it started.
func (b *Broker) replayed() bool {
	node, knows := b.node.(interface{ Replayed() bool })
	return !knows || node.Replayed()
}

// Principal returns the user behind an identity according to this node's state, which may lag on a
// follower. It fails with AccessRefused if the identity is no longer valid.
func (b *Broker) Principal(id *auth.Identity) (*auth.Principal, error) {
	p, err := b.users.Resolve(id)
	if err != nil {
		return nil, errorf(fsm.AccessRefused, "ACCESS_REFUSED - %v", err)
	}
	return p, nil
}

// StatusNeedsLogin reports whether metrics and the cluster's state are only for users with the
// monitoring tag.
func (b *Broker) StatusNeedsLogin() bool { return b.config.StatusLogin }

// PermitStatus returns an AccessRefused error unless a client that has logged in may read metrics
// and the cluster's state. It fails with NoLeader if that needs a tag and the users are outdated.
func (b *Broker) PermitStatus(id *auth.Identity) error {
	p, err := b.Principal(id)
	switch {
	case err != nil || !b.config.StatusLogin:
		return err
	case !id.IsToken() && !b.replayed():
		return errorf(NoLeader, "NO_LEADER - this node cannot check the login until it has found a leader; see its log")
	case id.IsAnonymous():
		return errorf(fsm.AccessRefused, "ACCESS_REFUSED - the cluster's status needs a login with the monitoring tag")
	}
	return require(p, auth.Monitoring)
}

// AnonymousAccess returns the mode of Config.Anonymous that is in effect: "any", "loopback" or
// "none". Without a setting, it can change while the node runs.
func (b *Broker) AnonymousAccess() string { return b.users.Anonymous() }

// GuestExposed reports whether other hosts can log in as the default user with the password
// "guest".
func (b *Broker) GuestExposed() bool { return b.users.GuestExposed() }

// AnonymousBypassesPasswords reports whether any client has full access without a login only because
// Config.Anonymous is unset, although the password "guest" no longer gives that access.
func (b *Broker) AnonymousBypassesPasswords() bool {
	return b.config.Anonymous == "" && b.machine.ClusterID() != "" && b.replayed() &&
		b.users.Anonymous() == auth.AnonymousAny && !b.users.HasGuestPassword()
}

// markNewCluster records that the cluster was formed by a release with access control, which
// restricts anonymous access by default. It does nothing until the feature level allows that.
func (l *leadership) markNewCluster(ctx context.Context) error {
	b, mark := l.broker, fsm.MarkNewCluster{}
	if !b.users.IsFounder() || b.machine.AccessDefaults().NewCluster || b.machine.CheckFeatureLevel(mark).Code != fsm.OK {
		return nil
	}
	_, err := l.system.Call(ctx, mark)
	return err
}
