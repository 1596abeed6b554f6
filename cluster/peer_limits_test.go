package cluster

import (
	"fmt"
	"net"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/transport"
)

// A node that loses its data directory at every start, such as a container without a volume, is a
// new server each time. These tests check that the records about such servers stay bounded.

// The identity file must not grow with every server ever seen. Above 1 MiB it would be treated as
// corrupt, on all nodes at once.
func TestIdentityDropsNonMembers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leaderOf(t, nodes)
		n := nodes[0]
		eventually(t, "the node to record both peers", func() bool { return len(n.identity.Get().Peers) == 2 })
		for i := range 3 * peer.MaxBootRecords {
			if _, err := n.identity.ObserveBoot(fmt.Sprintf("lost@%d", i), 1, [16]byte{1}); err != nil {
				t.Fatal(err)
			}
		}
		peers := n.identity.Get().Peers
		if len(peers) > peer.MaxBootRecords {
			t.Errorf("got %d peer records, want at most MaxBootRecords", len(peers))
		}
		for _, s := range n.Voters() {
			if _, known := peers[s]; !known && s != n.server {
				t.Errorf("the record of member %s was dropped", s)
			}
		}
	})
}

// A full address book must evict departed servers, or the cluster could never add another node.
func TestFullAddressBookAdmitsNewServer(t *testing.T) {
	configs := threeConfigs(t)
	nodes := startThree(t, configs)
	leader := leaderOf(t, nodes)
	for _, n := range nodes {
		eventually(t, "the node to know all boot IDs", func() bool { return len(n.Boots()) == 3 })
		for i := range peer.MaxServers {
			n.book.Learn(peer.Member{NodeID: "lost", Server: fmt.Sprintf("lost@%d", i), Raft: "127.0.0.1:1", Boots: 1})
		}
	}
	fourth := start(t, joining(t, "n4", configs[0]))
	eventually(t, "four voters", func() bool { return len(leader.Voters()) == 4 })
	for _, n := range nodes {
		eventually(t, "the fourth node's boot ID to be known", func() bool { return n.Boots()[fourth.server] == fourth.boot })
		boots := n.Boots()
		for _, other := range nodes {
			if boots[other.server] != other.boot {
				t.Errorf("%s lost the boot ID of %s", n.static.NodeID, other.static.NodeID)
			}
		}
	}
}

// A node that loses its data directory before each promotion must not leave one non-voter behind
// per restart.
func TestRepeatedlyEmptiedNodeIsOneMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		for i := range 3 {
			lost := fmt.Sprintf("n4@%d", i)
			must(t, leader.raft.AddNonvoter(raft.ServerID(lost), raft.ServerAddress(lost), 0, testTimeout).Error())
		}
		fourth := start(t, joining(t, "n4", configs[0]))
		eventually(t, "the fourth node to be added", func() bool { return leader.isMember(fourth.server) })
		if members := leader.Members(); len(members) != 4 {
			t.Errorf("got %d members, want 4: %v", len(members), members)
		}
	})
}

// Idle connections must not lock peers out of the Raft port, which would prevent elections.
func TestIdleConnectionsDoNotBlockPeers(t *testing.T) {
	nodes := startThree(t, threeConfigs(t))
	leaderOf(t, nodes)
	eventually(t, "a node to get through", func() bool { // succeeds at once unless the machine is busy
		for range 2 * transport.MaxHandshakes {
			c, err := net.Dial("tcp", nodes[0].static.Raft)
			must(t, err)
			defer c.Close()
		}
		return nodes[1].streams.Probe(nodes[0].server) == nil
	})
}
