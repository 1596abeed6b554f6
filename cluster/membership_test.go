package cluster

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/internal/transport"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

func TestRule04NodesRestartAtNewAddresses(t *testing.T) {
	configs := threeConfigs(t)
	nodes := startThree(t, configs)
	leader := leaderOf(t, nodes)
	must(t, leader.propose(t, "kept"))
	cluster := leader.ClusterID()
	eventually(t, "all nodes to apply the entry", func() bool {
		return !slices.ContainsFunc(nodes, func(n *testNode) bool { return len(n.fsm.all()) != 1 })
	})
	for _, n := range nodes {
		n.stop(t)
	}
	gossip := freeAddresses(t, 3)
	nodes = nil
	for i := range 3 {
		c := configs[2-i]
		c.GossipAddr, c.Join = gossip[i], gossip
		nodes = append(nodes, start(t, c))
	}
	began := time.Now()
	leaderOf(t, nodes)
	t.Logf("leader elected after %v", time.Since(began))
	for _, n := range nodes {
		if err := n.Barrier(t.Context()); err != nil || !slices.Equal(n.fsm.all(), []string{"kept"}) || n.ClusterID() != cluster {
			t.Errorf("%s after the restart: entries %v, barrier error %v, cluster %s", n.static.NodeID, n.fsm.all(), err, n.ClusterID())
		}
	}
}

func TestRule23OnlyTheCompleteSetBootstraps(t *testing.T) {
	configs := threeConfigs(t)
	a, b := start(t, configs[2]), start(t, configs[1])
	eventually(t, "the two nodes to discover each other", func() bool { return len(a.book.Alive()) == 2 && len(b.book.Alive()) == 2 })
	for range 4 {
		<-time.After(membershipTick)
		if a.ClusterID() != "" || b.ClusterID() != "" {
			t.Fatal("two of three expected nodes formed a cluster")
		}
	}
	c := start(t, configs[0])
	leaderOf(t, []*testNode{a, b, c})
	if a.ClusterID() == "" || a.ClusterID() != b.ClusterID() || b.ClusterID() != c.ClusterID() {
		t.Error("the nodes do not share one cluster ID")
	}
	if len(c.identity.Get().Founders) != 3 || len(a.identity.Get().Founders) != 0 || len(b.identity.Get().Founders) != 0 {
		t.Error("want only the node with the smallest ID to bootstrap")
	}
}

func TestTwoClustersNeverMerge(t *testing.T) {
	t.Parallel()
	gossip := freeAddresses(t, 2)
	a := start(t, Config{NodeID: "a", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: gossip[0], BootstrapExpect: 1})
	c := Config{NodeID: "b", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: gossip[1], BootstrapExpect: 1}
	b := start(t, c)
	eventually(t, "both nodes to lead", func() bool { return a.Leadership().Local && b.Leadership().Local })
	b.stop(t)
	c.Join = gossip
	b = start(t, c)
	eventually(t, "the two nodes to discover each other", func() bool { return len(a.book.Alive()) == 2 && len(b.book.Alive()) == 2 })
	eventually(t, "b to lead its own cluster", func() bool { return b.Leadership().Local })
	if foreign := a.logForeignNodes(""); foreign != "b" {
		t.Errorf("got foreign nodes %q, want b", foreign)
	}
	_, err := b.DialStream(t.Context(), a.server, StreamKind(transport.KindRequest))
	var refused *RefusedError
	if !errors.As(err, &refused) || refused.Server != a.server || !strings.Contains(err.Error(), "never merge") {
		t.Errorf("dial from another cluster: got %v, want a refusal", err)
	}
	if len(a.Members()) != 1 || len(b.Members()) != 1 || a.ClusterID() == b.ClusterID() {
		t.Errorf("got members %v and %v, want two separate clusters", a.Members(), b.Members())
	}
}

func TestEmptiedNodeReplacesItsOldServer(t *testing.T) {
	configs := threeConfigs(t)
	nodes := startThree(t, configs)
	leader := leaderOf(t, nodes)
	for i := range 10 {
		must(t, leader.propose(t, fmt.Sprint(i)))
	}
	var lost *testNode
	for _, n := range nodes {
		if n != leader {
			lost = n
		}
	}
	former := lost.server
	lost.stop(t)
	c := lost.config
	c.DataDir = t.TempDir()
	restarted := start(t, c)
	eventually(t, "the new server to replace the old one as a voter", func() bool {
		v := leader.Voters()
		return len(v) == 3 && slices.Contains(v, restarted.server) && !slices.Contains(v, former)
	})
	if err := restarted.Barrier(t.Context()); err != nil || len(restarted.fsm.all()) != 10 {
		t.Errorf("barrier error %v; got %d entries, want 10", err, len(restarted.fsm.all()))
	}
	c = lost.config
	c.RaftAddr = restarted.Self().Raft // the address at which peers dial the replacement
	restarted.stop(t)
	var log logBuffer
	c.Logger = slog.New(slog.NewTextHandler(&log, nil))
	start(t, c)
	eventually(t, "the node with the replaced data directory to log advice", func() bool {
		return log.has("start it with that directory, or with an empty one")
	})
}

// Under load, a node with a slower disk than the majority never has the latest commit. It must
// still be promoted, or replacing a node would leave the cluster without redundancy until the load
// ends.
func TestSlowNewNodeIsPromotedUnderLoad(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		var load sync.WaitGroup
		defer load.Wait()
		stop := make(chan struct{})
		defer close(stop)
		load.Go(func() {
			tick := time.NewTicker(5 * time.Millisecond)
			defer tick.Stop()
			for {
				select {
				case <-stop:
					return
				case <-tick.C:
					leader.Propose([]byte("load"), func(error) {})
				}
			}
		})
		slow := vfs.Hook(vfs.OS{}, func(op vfs.Op, name string, size int, call func(int) error) error {
			if op == vfs.OpSync && strings.Contains(name, "seg-") {
				<-time.After(20 * time.Millisecond)
			}
			return call(size)
		})
		c := joining(t, "n4", configs[0])
		c.Files = slow
		fourth := start(t, c)
		eventually(t, "the fourth node to become a voter", func() bool { return slices.Contains(leader.Voters(), fourth.server) })
		behind := 0
		for range 100 {
			<-time.After(5 * time.Millisecond)
			if !fourth.CaughtUp() {
				behind++
			}
		}
		if behind > 80 {
			t.Errorf("CaughtUp was false in %d of 100 checks, want at most 80", behind)
		}
	})
}

func TestFourthNodeJoinsAndIsRemoved(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		fourth := start(t, joining(t, "n4", configs[0]))
		eventually(t, "four voters", func() bool { return len(leader.Voters()) == 4 })
		must(t, leader.Remove(t.Context(), "n4"))
		for range 4 { // the removed node must not rejoin by itself
			<-time.After(membershipTick)
			if len(leader.Members()) != 3 {
				t.Fatalf("got members %v, want 3", leader.Members())
			}
		}
		for _, m := range leader.Status(t.Context()) {
			if m.AppliedIndex != m.CommitIndex {
				t.Errorf("%s: got applied index %d, want the commit index %d", m.NodeID, m.AppliedIndex, m.CommitIndex)
			}
		}
		if err := leader.Remove(t.Context(), "nobody"); err == nil {
			t.Error("removing an unknown node succeeded")
		}
		eventually(t, "the fourth node to detect its removal", fourth.Removed)
		for _, n := range nodes {
			if n.Removed() {
				t.Errorf("%s wrongly reports that it was removed", n.static.NodeID)
			}
		}
	})
}

// With a duplicate node ID, Remove must remove the newcomer and keep the running voter.
func TestRemoveTargetsDuplicateNodeID(t *testing.T) {
	configs := threeConfigs(t)
	leader := leaderOf(t, startThree(t, configs))
	voters := leader.Voters()
	for _, id := range []string{"n1", "n2"} { // at least one of them is a follower
		c := joining(t, id, configs[0])
		second := start(t, c)
		eventually(t, "the duplicate to be added", func() bool { return leader.isMember(second.server) })
		must(t, leader.Remove(t.Context(), id))
		if left := leader.Voters(); !slices.Equal(left, voters) || leader.isMember(second.server) {
			t.Errorf("got voters %v, want %v; duplicate is still a member: %t", left, voters, leader.isMember(second.server))
		}
	}
}

func TestInvalidConnectionsAreRefused(t *testing.T) {
	t.Parallel()
	n := start(t, Config{NodeID: "solo", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 1})
	eventually(t, "leadership", func() bool { return n.Leadership().Local })
	for _, invalid := range []string{"GET / HTTP/1.1\r\n\r\n", "WRRN\x02\x01\x00\x00", "WRRN\x01\x01\xff\xff", "WRRN\x01\x01\x00\x04\xde\xff\xff\xff"} {
		c, err := net.Dial("tcp", n.static.Raft)
		must(t, err)
		_, _ = c.Write([]byte(invalid))
		_ = c.SetReadDeadline(time.Now().Add(testTimeout))
		if b, err := io.ReadAll(c); err == nil && len(b) > 0 {
			t.Errorf("%q got the response %q, want none", invalid, b)
		}
		_ = c.Close()
	}
	// Connections that send nothing are limited in number and time out.
	var open []net.Conn
	for range transport.MaxHandshakes + 20 {
		c, err := net.Dial("tcp", n.static.Raft)
		must(t, err)
		open = append(open, c)
	}
	for _, c := range open {
		_ = c.SetReadDeadline(time.Now().Add(testTimeout))
		if _, err := c.Read(make([]byte, 1)); err == nil {
			t.Error("an idle connection got a response")
		} else if ne, ok := err.(net.Error); ok && ne.Timeout() {
			t.Error("an idle connection stayed open")
		}
		_ = c.Close()
	}
	must(t, n.propose(t, "a"))
}
