package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/server"
	raft "github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/host/recall"
)

const (
	// leaderTimeout limits the wait for a leader, once the nodes that a removal needs have opened their data.
	leaderTimeout = 30 * time.Second
	// recallTimeout limits how long a stopped node runs for one removal, including loading its data.
	recallTimeout = 10 * time.Minute

	rejoinAdvice   = "to discard its data and join, run rabbitmqctl stop_app, reset and start_app"
	majorityAdvice = "start a majority of the members; if they are lost, use warren recover"
)

// memberStatus returns the members' reports. Those that send none in time are unreachable.
func memberStatus(ctx context.Context, node *raft.Node) []raft.MemberStatus {
	ctx, cancel := context.WithTimeout(ctx, 2*peerProbeTimeout)
	defer cancel()
	return node.Status(ctx)
}

// canRemove reports whether the reachable voters form a majority, both with and without the member
// that has the given node ID.
func canRemove(members []raft.MemberStatus, nodeID string) bool {
	var before, after int // the reachable voters minus the others
	for _, m := range members {
		vote := map[bool]int{true: 1, false: -1}[m.Reachable]
		if m.Voter {
			before += vote
		}
		if m.Voter && m.NodeID != nodeID {
			after += vote
		}
	}
	return before > 0 && after > 0
}

// recallPeers runs the stopped nodes of the list until ctx ends, and returns their node IDs.
func (s *clusterSettings) recallPeers(ctx context.Context) []string {
	if s == nil {
		return nil
	}
	ids := make([]string, len(s.Peers()))
	var calls sync.WaitGroup
	for i, address := range s.Peers() {
		calls.Go(func() { ids[i], _ = recall.Start(ctx, address, s.credentials) }) // fails if the node runs or is down
	}
	calls.Wait()
	return slices.DeleteFunc(ids, func(id string) bool { return id == "" })
}

// forget removes a member that does not run, and passes the leader's response to w.
func (s *clusterSettings) forget(ctx context.Context, node *server.Server, name string, w http.ResponseWriter, account string) error {
	ctx, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	var recalled []string
	if members := memberStatus(ctx, node.Node()); !canRemove(members, "") {
		if recalled = s.recallPeers(ctx); len(recalled) == 0 {
			return errors.New("the cluster has no majority; " + majorityAdvice)
		}
	}
	waiting, stop := context.WithTimeout(ctx, leaderTimeout)
	defer stop()
	if err := poll.Until(waiting, 50*time.Millisecond, func() error { return node.Ready(waiting) }); err != nil {
		return fmt.Errorf("%w; %s", err, majorityAdvice)
	}
	id := "" // a replaced node may have left a member of the same name
	for _, m := range memberStatus(ctx, node.Node()) {
		if strings.EqualFold(node.Broker().NodeName(m.NodeID), name) && (id == "" || !m.Reachable) {
			id = m.NodeID
		}
	}
	if id == "" {
		return errors.New("the node " + name + " is not in the cluster; see cluster_status")
	}
	path := "/v1/cluster/members/" + url.PathEscape(id)
	if slices.Contains(recalled, id) {
		path += "?force=true"
	}
	// A recalled node is drained, so it gives up the leadership if it has won it. Otherwise the leader
	// explains its refusal.
	_ = poll.Until(waiting, 50*time.Millisecond, func() error {
		if leader := node.Node().Leadership().Leader.NodeID; leader == "" || slices.Contains(recalled, leader) {
			return raft.ErrNoLeader
		}
		return node.Ready(waiting)
	})
	request, err := http.NewRequestWithContext(ctx, http.MethodDelete, path, http.NoBody)
	if err == nil {
		node.Administer(w, request, account)
	}
	return err
}

// leave removes a running node from its cluster.
func (s *clusterSettings) leave(ctx context.Context, node *raft.Node) error {
	ctx, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	if !canRemove(memberStatus(ctx, node), node.Self().NodeID) {
		s.recallPeers(ctx)
	}
	ctx, stop := context.WithTimeout(ctx, leaderTimeout)
	defer stop()
	err := node.Leave(ctx)
	if errors.Is(err, raft.ErrNoLeader) {
		return fmt.Errorf("the other members have not confirmed this node's removal: %w; %s", err, majorityAdvice)
	}
	return err
}

// whileReopened runs the stopped member without clients during a call of use. It keeps the settings with
// which the node last ran.
func (a *appRunner) whileReopened(ctx context.Context, use func(context.Context, *server.Server) error) error {
	a.stopListening()
	defer a.listenForRecalls()
	local, settings := a.member.local, a.member.settings
	node, err := settings.openLocalNode(local, a.log)
	if err != nil {
		return err
	}
	local.attach(node, a.log)
	drained := node.Drain(ctx)
	running, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		defer stop()
		ended <- run(running, node)
	}()
	if err = drained; err == nil {
		err = use(running, node)
	}
	stop()
	return errors.Join(err, <-ended)
}

// stoppedNode is a node with data that was listed with others, or had other members, when it stopped.
type stoppedNode struct {
	local    *localNode
	settings *serve
	hadPeers bool
}

func hasOtherMembers(node *raft.Node) bool {
	return slices.ContainsFunc(node.Members(), func(m raft.Member) bool { return m.Server != node.Self().Server })
}

func (a *appRunner) listenForRecalls() {
	if a.member == nil || !a.member.hadPeers || a.member.local.cluster == nil || a.listening != nil {
		return
	}
	var err error
	a.listening, err = recall.Listen(a.member.settings.GossipAddr, a.member.local.cluster.credentials, a.recalls)
	if err != nil {
		a.log.Warn("the other members cannot ask this stopped node to take part in a removal", "error", err)
	}
}

func (a *appRunner) stopListening() {
	if a.listening != nil {
		a.listening()
		a.listening = nil
	}
}

// answer runs the stopped member for as long as another one needs its vote.
func (a *appRunner) answer(ctx context.Context, call recall.Call) {
	defer call.Close()
	a.log.Info("opening the stopped node without clients, to take part in the removal of a member", "peer", call.From())
	ctx, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	err := a.whileReopened(ctx, func(ctx context.Context, node *server.Server) error {
		call.Answer(ctx, node.Node().Self().NodeID)
		return nil
	})
	if err != nil {
		a.log.Error("failed to take part in the removal of a member", "error", err)
	}
}

// reset deletes the stopped node's data. A member's data stays until the others have committed its removal.
func (a *appRunner) reset(ctx context.Context, force bool) (err error) {
	switch m := a.member; {
	case m == nil, force && !m.hadPeers:
	case m.local.cluster == nil:
		err = errors.New("it belongs to a cluster with other nodes, and the settings list none; " + majorityAdvice)
	default:
		err = a.whileReopened(ctx, func(ctx context.Context, node *server.Server) error {
			if hasOtherMembers(node.Node()) {
				return m.local.cluster.leave(ctx, node.Node())
			}
			return checkLastCopy(ctx, node, force)
		})
	}
	if err != nil {
		return fmt.Errorf("the data in %s was kept: %w", a.dataDir, err)
	}
	a.stopListening()
	a.member, a.separate = nil, false
	return resetData(a.dataDir)
}

// checkLastCopy fails unless the only member of a cluster may lose its data. Scripts reset listed nodes in
// the belief that others have it, so only a node that ran alone and has no messages passes without force.
func checkLastCopy(ctx context.Context, node *server.Server, force bool) error {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	replayed := func() bool {
		return poll.Until(ctx, 10*time.Millisecond, func() error { return node.Node().Barrier(ctx) }) == nil
	}
	if force || node.Node().IsMinorityOfList() && replayed() && node.Machine().Totals().Messages == 0 {
		return nil
	}
	return errors.New("this node has the only copy of it; run rabbitmqctl start_app to keep it, or force_reset to delete it")
}

// wasRemoved reports whether the leader says that a node is no longer a member.
func wasRemoved(ctx context.Context, node *raft.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, gossipSettleTime)
	defer cancel()
	for !node.Removed() && node.Leadership().Server == "" && poll.Sleep(ctx, 10*time.Millisecond) {
	}
	return node.Removed()
}
