package cli

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/server"
	raft "github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cmd/internal/host/pki"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
	"github.com/warrenmq/warren/cmd/internal/host/recall"
)

const (
	// peerProbeTimeout limits resolving a node's host, and connecting to it.
	peerProbeTimeout = time.Second
	// gossipSettleTime is how long after its start a node takes gossip to know the running members.
	gossipSettleTime = 5 * time.Second
)

// clusterSettings is what a node of rabbitmq-server needs to form a cluster.
type clusterSettings struct {
	*rabbitconf.Cluster
	credentials raft.TLS
	opened      time.Time                     // set before node
	node        atomic.Pointer[server.Server] // nil until the node has opened
}

// newClusterSettings returns nil if list is nil.
func newClusterSettings(site rabbitconf.Site, list *rabbitconf.Cluster) (*clusterSettings, error) {
	if list == nil {
		return nil, nil
	}
	cookie, err := site.Cookie()
	if err != nil {
		return nil, err
	}
	isRemote := func(n rabbitconf.NodeName) bool { return n != list.Self && !n.IsLoopback() }
	if (list.Self.IsLoopback() || strings.EqualFold(list.Self.Host(), "localhost")) && slices.ContainsFunc(list.Nodes, isRemote) {
		return nil, fmt.Errorf("the host of %s resolves only to the loopback address, which other nodes cannot reach; "+
			"set RABBITMQ_NODENAME to the name by which they know this host", list.Self)
	}
	credentials, err := pki.FromCookie(cookie, list.Domain)
	return &clusterSettings{Cluster: list, credentials: credentials}, err
}

// apply makes the node form its cluster. With WARREN_TLS_DIR, the server replaces the cookie's
// credentials.
func (s *clusterSettings) apply(c *server.Config) {
	c.Cluster.Join, c.Cluster.BootstrapExpect, c.Cluster.TLS = s.Peers(), len(s.Nodes), s.credentials
	c.ListenWhenReady, c.Broker.PeerName = true, s.peerName
	c.Cluster.ListedAs = func(m raft.Member) string {
		host, _, _ := net.SplitHostPort(m.Raft)
		return string(s.Listed(m.NodeID, host))
	}
}

func (s *clusterSettings) peerName(id string) string {
	host, node := "", s.node.Load()
	if node != nil && s.Listed(id, "") == "" {
		for _, m := range node.Node().Members() {
			if m.NodeID == id {
				host, _, _ = net.SplitHostPort(m.Raft)
			}
		}
	}
	return string(s.NameOf(id, host))
}

// missingPeers returns why too few nodes run for this one to become ready, or "" if enough do. It asks
// the peers' ports: gossip knows no peer in a node's first moments, nor one with another cookie.
func (s *clusterSettings) missingPeers(ctx context.Context) string {
	if s == nil || s.node.Load() == nil {
		return ""
	}
	node := s.node.Load().Node()
	need, task, electing := len(s.Nodes), "form a cluster", false
	switch voters := len(node.Voters()); {
	case node.IsMinorityOfList(): // it grows only when all listed nodes run
	case node.Leadership().Server != "":
		return ""
	case voters > 0:
		need, task, electing = voters/2+1, "elect a leader", true
	}
	var present atomic.Int32
	var dials sync.WaitGroup
	for _, address := range s.Peers() {
		dials.Go(func() {
			if c, err := (&net.Dialer{Timeout: peerProbeTimeout}).DialContext(ctx, "tcp", address); err == nil {
				_ = c.Close()
				if !recall.IsStopped(ctx, address, s.credentials) {
					present.Add(1)
				}
			}
		})
	}
	dials.Wait()
	running := int(present.Load()) + 1
	if p := node.Presence(); electing && running < len(s.Nodes) && time.Since(s.opened) > gossipSettleTime {
		running = min(running, p.Voters-p.AbsentVoters) // a node that has lost its volume runs, but cannot vote
	}
	if running < need {
		return fmt.Sprintf("it takes %d nodes to %s, and it has found %d", need, task, running)
	}
	return ""
}
