package broker

import (
	"context"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/auth/usercheck"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/internode/defaultlogin"
	"github.com/warrenmq/warren/broker/internal/stats/census"
	"github.com/warrenmq/warren/fsm"
)

// accessControl checks logins and users on any node. It outlives leaderships.
type accessControl struct {
	users        *auth.Directory
	logins       *auth.Authenticator
	open         *auth.OpenLogins // nil without a provider of logins
	audit        *auth.Audit
	totals       *census.Totals
	node         Node                 // nil before Broker.Attach
	checker      *usercheck.Checker   // nil unless the node can be left behind
	defaultLogin *defaultlogin.Storer // nil before Broker.Attach
	reportLogin  func(*auth.Login, *auth.Identity, *auth.LoginError)

	settings                        auth.Settings
	statusLogin, keepRevokedShovels bool          // see Config
	changes                         atomic.Uint64 // see ParameterWatch.AccessChanges
}

func (c *accessControl) attach(node Node, machine *fsm.Machine) {
	c.node = node
	c.users.Attach(machine)
	if n, ok := node.(usercheck.Node); ok {
		c.checker = usercheck.New(n, machine)
	}
}

func (c *accessControl) authenticate(ctx context.Context, l auth.Login) (*auth.Identity, *auth.LoginError) {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	protocol := protocols.Named(l.Protocol)
	// A node that is left behind or has not replayed its log may accept a deleted user.
	var leader string
	if !protocol.LogsInBeforeReplay() {
		leader = c.checker.Leader()
	}
	l.UsersOutdated = !protocol.LogsInBeforeReplay() && leader == "" && !c.replayed()
	id, failure := c.logins.Authenticate(ctx, l)
	if failure == nil {
		if err := c.checker.Confirm(ctx, leader, id); err != nil {
			id, failure = nil, c.logins.Withdraw(l, err)
		}
	}
	c.reportLogin(&l, id, failure)
	if l.Method != auth.Anonymously {
		c.totals.CountLogin(protocol, failure == nil)
	}
	return id, failure
}

// replayed reports whether this node's users are at least those that it knew before it started.
func (c *accessControl) replayed() bool {
	node, knows := c.node.(interface{ Replayed() bool })
	return !knows || node.Replayed()
}

func (c *accessControl) principal(id *auth.Identity) (*auth.Principal, error) {
	p, err := c.users.Resolve(id)
	if err != nil {
		return nil, errorf(fsm.AccessRefused, "ACCESS_REFUSED - %v", err)
	}
	return p, nil
}

func (c *accessControl) permitStatus(id *auth.Identity) error {
	leader := c.checker.Leader()
	if err := c.checker.Confirm(context.Background(), leader, id); err != nil {
		return errorf(NoLeader, "NO_LEADER - %v", err)
	}
	p, err := c.principal(id)
	switch {
	case err != nil || !c.statusLogin:
		return err
	case !id.IsToken() && leader == "" && !c.replayed(): // the warren command recognizes the text's beginning
		return errorf(NoLeader, "NO_LEADER - this node cannot check the login until it has found a leader; see its log")
	case id.IsAnonymous():
		return errorf(fsm.AccessRefused, "ACCESS_REFUSED - the cluster's status needs a login with the monitoring tag")
	}
	return permit.Require(p, auth.Monitoring)
}

// verifiedPrincipal is principal, but also fails if the password has changed since the login.
func (c *accessControl) verifiedPrincipal(id *auth.Identity) (*auth.Principal, error) {
	user, err := c.principal(id)
	if err != nil {
		return nil, err
	}
	if err := c.users.CheckPassword(id); err != nil {
		return nil, errorf(fsm.AccessRefused, "ACCESS_REFUSED - %v", err)
	}
	return user, nil
}
