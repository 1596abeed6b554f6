//go:build processes

package failover

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// Three empty nodes form a single cluster, whatever the order and the delay between their starts.
func TestThreeEmptyNodesFormOneCluster(t *testing.T) {
	overlap(t)
	rounds := scaled(1, 3)
	if *long {
		rounds = 20
	}
	for round := range rounds {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			c := newCluster(t, 3)
			order := rand.Perm(3)
			for i, at := range order {
				if i > 0 {
					sleep(t, time.Duration(rand.IntN(1500))*time.Millisecond)
				}
				c.nodes[at].Start()
			}
			began := time.Now()
			c.Ready()
			t.Logf("start order %v: ready %v after the last start", order, time.Since(began).Round(time.Millisecond))
			c.ExpectOneCluster()
			c.Declare("q")
			load := c.startLoad("", "q", 1, 500, 1)
			load.AwaitConfirms(50, 10*time.Second)
			c.ExpectKept("q", load.Stop())
		})
	}
}

// ExpectOneCluster checks that all nodes are voters in the same cluster, and returns its ID.
func (c *cluster) ExpectOneCluster() (id string) {
	c.t.Helper()
	s := c.AwaitConverged()
	for _, n := range c.nodes {
		await(c.t, 10*time.Second, n.id+" to join the cluster", func() error {
			leader := c.Leader().id
			of, err := n.Status()
			if err != nil {
				return err
			}
			if of.ClusterID != s.ClusterID || of.Leader != leader || len(of.Members) != len(c.nodes) {
				return fmt.Errorf("%s is in cluster %q with leader %q and %d members, want cluster %q with leader %q", n.id, of.ClusterID, of.Leader, len(of.Members), s.ClusterID, leader)
			}
			return nil
		})
	}
	return s.ClusterID
}

// A node that restarts with its old name and an empty data directory rejoins as a new server while
// the cluster keeps working.
func TestWipedNodeRejoinsAsNewServer(t *testing.T) {
	overlap(t)
	c := startCluster(t, 3)
	c.Declare("kept")
	before := c.ExpectOneCluster()
	load := c.startLoad("", "kept", 1, 500, 1)
	load.AwaitConfirms(500, 10*time.Second)
	for _, isLeader := range []bool{false, true} {
		n := c.Leader()
		if !isLeader {
			n = c.Followers()[0]
		}
		began := time.Now()
		n.Kill()
		n.Wipe()
		n.Start()
		n.Ready()
		load.AwaitConfirms(500, 10*time.Second)
		await(t, time.Minute, "three reachable voters", func() error {
			s, err := c.Leader().Status()
			if err != nil {
				return err
			}
			for _, m := range s.Members {
				if m.State != "leader" && m.State != "follower" {
					return fmt.Errorf("%+v", s.Members)
				}
			}
			if len(s.Members) != 3 {
				return fmt.Errorf("%+v", s.Members)
			}
			return nil
		})
		t.Logf("wiped %s (leader: %v): voter again after %v, longest gap between confirms %v", n.id, isLeader,
			time.Since(began).Round(time.Millisecond), load.Gap(began).Round(time.Millisecond))
	}
	c.ExpectKept("kept", load.Stop())
	if after := c.ExpectOneCluster(); after != before {
		t.Errorf("the cluster ID changed from %s to %s", before, after)
	}
}

// Two single-node clusters stay separate when each is told to join the other.
func TestTwoClustersNeverMerge(t *testing.T) {
	overlap(t)
	one, two := startCluster(t, 1), startCluster(t, 1)
	one.Declare("of-one")
	two.Declare("of-two")
	ids := []string{one.ExpectOneCluster(), two.ExpectOneCluster()}
	if ids[0] == ids[1] {
		t.Fatalf("both clusters have the ID %s", ids[0])
	}
	a, b := one.nodes[0], two.nodes[0]
	join := []string{a.addr.gossip, b.addr.gossip}
	for _, n := range []*node{a, b} {
		n.Stop()
		n.join = join
		n.args = []string{"--bootstrap-expect", "2", "--disk-timeout", minTimeout.String()}
	}
	a.Start()
	b.Start()
	one.Ready()
	two.Ready()
	sleep(t, 3*time.Second) // many rounds of gossip
	if now := []string{one.ExpectOneCluster(), two.ExpectOneCluster()}; !slices.Equal(now, ids) {
		t.Errorf("the cluster IDs changed from %v to %v", ids, now)
	}
	if one.Depth("of-one") != 0 || two.Depth("of-two") != 0 {
		t.Error("a queue has messages although none were published")
	}
}
