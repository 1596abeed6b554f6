package broker

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// handOverNode is a Node that can choose its successor.
type handOverNode interface {
	HandOverTo(ctx context.Context, nodeID string, pause func() (resume func())) (cluster.Leadership, error)
	HandOverIfSlow(ctx context.Context, pause func(context.Context) (resume func()))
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
	ctx = cluster.WithTransferReason(ctx, "requested by an operator at "+client.Peer)
	now, err := l.handOverTo(ctx, nodeID)
	if err != nil {
		return result, err
	}
	return LeaderTransfer{Leader: now.Leader.NodeID, Previous: b.node.Self().NodeID, Term: now.Term}, nil
}

// HandOver transfers leadership to another node if this node is the leader. Entries in flight are
// applied first. Later commands are refused as not written, so clients resend them to the new
// leader. The only voter remains the leader, and writes what its next start needs.
func (b *Broker) HandOver(ctx context.Context) error {
	if !b.node.Leadership().Local {
		return nil
	}
	if l := b.current.Load(); l != nil {
		defer l.pause(ctx)()
	}
	if len(b.node.Voters()) < 2 {
		return nil
	}
	return b.node.TransferLeadership(ctx)
}

// HandOverTo is like HandOver with a given successor. It fails unless this node serves clients.
func (b *Broker) HandOverTo(ctx context.Context, nodeID string) error {
	l := b.serving()
	if l == nil {
		return b.Refusal()
	}
	_, err := l.handOverTo(ctx, nodeID)
	return err
}

func (l *leadership) handOverTo(ctx context.Context, nodeID string) (cluster.Leadership, error) {
	node, ok := l.node.(handOverNode)
	if !ok {
		return cluster.Leadership{}, errors.New("this node cannot choose its successor")
	}
	return node.HandOverTo(ctx, nodeID, func() func() { return l.pause(ctx) })
}

// deliveryFlushTimeout is how long a transfer waits for deliveries to reach a node that is slow or down.
const deliveryFlushTimeout = 500 * time.Millisecond

// pause stops first deliveries and proposals until resume is called. The next leader then flags only
// messages that clients have received as redelivered, and no command's outcome is unknown.
func (l *leadership) pause(ctx context.Context) (resume func()) {
	resumeDeliveries := l.dispatchEnv.WithdrawMarks(ctx, l.allDispatchers)
	if l.ready.Load() {
		_ = l.duties.RecordClock(ctx) // the transfer goes ahead without it
	}
	flushing, cancel := context.WithTimeout(ctx, deliveryFlushTimeout)
	defer cancel()
	var flushes sync.WaitGroup
	for _, k := range l.links.currentLinks() {
		if k.stream != nil && len(k.list()) > 0 && l.machine.FeatureLevel() >= fsm.LevelMarkRuns {
			flushes.Go(func() { k.stream.Flush(flushing) })
		}
	}
	flushes.Wait()
	l.proposer.Pause(ctx)
	return func() {
		l.proposer.Resume()
		resumeDeliveries()
	}
}
