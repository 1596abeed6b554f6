package cluster

import (
	"fmt"
	"net"
	"testing"

	"github.com/hashicorp/raft"
)

// A node whose data directory is lost at each start, as in a container without a volume, is another server each time.

// TestTheIdentityForgetsWhoIsNoMember: beyond 1 MiB it would count as damaged, on all nodes alike.
func TestTheIdentityForgetsWhoIsNoMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leaderOf(t, nodes)
		n := nodes[0]
		eventually(t, "it to know the others", func() bool { return len(n.identity.get().Peers) == 2 })
		for i := range 3 * maxPeers {
			if _, err := n.identity.seenStart(fmt.Sprintf("lost@%d", i), 1, [16]byte{1}); err != nil {
				t.Fatal(err)
			}
		}
		peers := n.identity.get().Peers
		if len(peers) > maxPeers {
			t.Errorf("it knows %d servers", len(peers))
		}
		for _, s := range n.Voters() {
			if _, known := peers[s]; !known && s != n.server {
				t.Errorf("it has forgotten %s, which is a member", s)
			}
		}
	})
}

// TestThereIsRoomForANewServerInPlaceOfThoseThatAreGone: else the cluster would take in no node any more.
func TestThereIsRoomForANewServerInPlaceOfThoseThatAreGone(t *testing.T) {
	configs := threeConfigs(t)
	nodes := startThree(t, configs)
	leader := leaderOf(t, nodes)
	for _, n := range nodes {
		eventually(t, "it to know the others", func() bool { return len(n.Boots()) == 3 })
		for i := range maxBook {
			n.streams.met(Member{NodeID: "lost", Server: fmt.Sprintf("lost@%d", i), Raft: "127.0.0.1:1", Boots: 1}, [16]byte{1}, 1)
		}
	}
	fourth := start(t, joining(t, "n4", configs[0]))
	eventually(t, "four voters", func() bool { return len(leader.Voters()) == 4 })
	for _, n := range nodes {
		eventually(t, "its process to be known", func() bool { return n.Boots()[fourth.server] == fourth.boot })
		boots := n.Boots()
		for _, other := range nodes {
			if boots[other.server] != other.boot {
				t.Errorf("%s has forgotten %s", n.fixed.NodeID, other.fixed.NodeID)
			}
		}
	}
}

// TestANodeThatStartsEmptyAgainAndAgainIsOneMember also if it never gets as far as to vote.
func TestANodeThatStartsEmptyAgainAndAgainIsOneMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		for i := range 3 {
			lost := fmt.Sprintf("n4@%d", i)
			if err := leader.raft.AddNonvoter(raft.ServerID(lost), raft.ServerAddress(lost), 0, patience).Error(); err != nil {
				t.Fatal(err)
			}
		}
		fourth := start(t, joining(t, "n4", configs[0]))
		eventually(t, "it to be taken in", func() bool { return leader.isMember(fourth.server) })
		if members := leader.Members(); len(members) != 4 {
			t.Errorf("%d members: %v", len(members), members)
		}
	})
}

// TestWhoIsSilentKeepsNoNodeOut of the Raft port: without a leader nobody could be elected.
func TestWhoIsSilentKeepsNoNodeOut(t *testing.T) {
	nodes := startThree(t, threeConfigs(t))
	leaderOf(t, nodes)
	eventually(t, "a node to get through", func() bool { // at once, unless the machine is busy
		for range 2 * maxUnknown {
			c, err := net.Dial("tcp", nodes[0].fixed.Raft)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
		}
		return nodes[1].streams.reach(nodes[0].server) == nil
	})
}
