package broker

import (
	"context"
	"errors"
	"log/slog"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/cluster"
)

// handOverNode is a Node that can choose its successor.
type handOverNode interface {
	HandOverTo(ctx context.Context, nodeID string, pause func() (resume func())) (cluster.Leadership, error)
}

var _ handOverNode = (*cluster.Node)(nil)

// LeaderTransfer is the result of TransferLeaderAs. Leader equals Previous if nothing changed.
type LeaderTransfer struct {
	Leader   string `json:"leader"`   // node ID
	Previous string `json:"previous"` // node ID
	Term     uint64 `json:"term"`
}

// TransferLeaderAs makes the node with the given ID the leader, or the most up-to-date follower if
// nodeID is "". Like HandOver, it leaves no command's outcome unknown. It is audited, and checks
// the client as RemoveAs does.
func (b *Broker) TransferLeaderAs(ctx context.Context, id *auth.Identity, client Client,
	nodeID string) (result LeaderTransfer, err error) {
	defer func() {
		b.control.audit.Action("leader.transfer", actorOf(id, client), err,
			slog.String("name", nodeID), slog.String("leader", result.Leader))
	}()
	l, err := b.permitClusterChange(ctx, id)
	if err != nil {
		return result, err
	}
	node, ok := b.node.(handOverNode)
	if !ok {
		return result, errors.New("this node cannot choose its successor")
	}
	ctx = cluster.WithTransferReason(ctx, "requested by an operator at "+client.Peer)
	now, err := node.HandOverTo(ctx, nodeID, func() func() {
		l.proposer.Pause(ctx)
		return l.proposer.Resume
	})
	if err != nil {
		return result, err
	}
	return LeaderTransfer{Leader: now.Leader.NodeID, Previous: b.node.Self().NodeID, Term: now.Term}, nil
}
