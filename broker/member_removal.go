package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/internode/members"
	"github.com/warrenmq/warren/cluster"
)

// ErrMemberRunning is the cause of a refused removal that was not forced.
var ErrMemberRunning = errors.New("the node is running")

// RemoveAs is Remove for a client that has logged in, and is audited. It fails with AccessRefused
// unless the client is an administrator or has anonymous access, and with NotLeader or NoLeader if
// this node is not serving. Without force, it fails with ErrMemberRunning if the member responds.
func (b *Broker) RemoveAs(ctx context.Context, id *auth.Identity, client Client, nodeID string,
	force bool) (err error) {
	defer func() {
		b.control.audit.Action("member.remove", actorOf(id, client), err,
			slog.String("name", nodeID), slog.Bool("force", force))
	}()
	if _, err := b.permitClusterChange(ctx, id); err != nil {
		return err
	}
	if !force && b.isRunningFollower(ctx, nodeID) {
		return fmt.Errorf("remove %s: %w", nodeID, ErrMemberRunning)
	}
	return b.Remove(ctx, nodeID)
}

// permitClusterChange returns the current leadership if the client is an administrator.
func (b *Broker) permitClusterChange(ctx context.Context, id *auth.Identity) (*leadership, error) {
	// Check the local state first, so that a follower names the leader only to administrators.
	user, err := b.Principal(id)
	if err != nil {
		return nil, err
	}
	if err := permit.Require(user, auth.Administrator); err != nil {
		return nil, err
	}
	l, _, err := b.permitOnLeader(ctx, id, auth.Administrator)
	return l, err
}

// isRunningFollower leaves out the leader, whose removal is refused even with force.
func (b *Broker) isRunningFollower(ctx context.Context, nodeID string) bool {
	self := b.node.Self().Server
	return slices.ContainsFunc(members.Poll(ctx, b.node), func(m cluster.MemberStatus) bool {
		return m.NodeID == nodeID && m.Reachable && m.Server != self
	})
}
