package cluster

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// listing returns the settings of an empty node with a fixed list of node IDs.
func listing(t *testing.T, id string, common Config, list ...string) Config {
	c := joining(t, id, common)
	c.BootstrapExpect = len(list)
	c.ListedAs = func(m Member) string {
		if slices.Contains(list, m.NodeID) {
			return m.NodeID
		}
		return ""
	}
	return c
}

// expectNoCluster lets a minute of virtual time pass.
func expectNoCluster(t *testing.T, nodes ...*testNode) {
	t.Helper()
	time.Sleep(time.Minute)
	synctest.Wait()
	for _, n := range nodes {
		if n.ClusterID() != "" {
			t.Fatalf("%s belongs to a cluster", n.static.NodeID)
		}
	}
}

// ranAlone returns the data directory of a node that has formed a cluster of its own.
func ranAlone(t *testing.T, id string, common Config) string {
	c := joining(t, id, common)
	c.BootstrapExpect, c.Join = 1, nil
	n := start(t, c)
	must(t, leaderOf(t, []*testNode{n}).propose(t, "from "+id))
	must(t, n.Close(t.Context()))
	return c.DataDir
}

func TestUnlistedNodesDoNotStandInForListedOnes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		all := []string{"n1", "n2", "n3", "n4", "n5"}
		nodes := []*testNode{start(t, listing(t, "n3", configs[0], all[:3]...)),
			start(t, listing(t, "n4", configs[0], all...)), start(t, listing(t, "n5", configs[0], all...))}
		expectNoCluster(t, nodes...)
		for _, id := range all[:2] {
			nodes = append(nodes, start(t, listing(t, id, configs[0], all[:3]...)))
		}
		eventually(t, "five voters", func() bool { return len(nodes[0].Voters()) == 5 })
	})
}

func TestNodeThatRanAloneAdmitsOthersOnlyIfAllAreEmpty(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		list := []string{"n1", "n2", "n3"}
		first, second := listing(t, "n1", configs[0], list...), listing(t, "n2", configs[0], list...)
		first.DataDir, second.DataDir = ranAlone(t, "n1", configs[0]), ranAlone(t, "n2", configs[0])
		stray, empty := start(t, second), start(t, listing(t, "n3", configs[0], list...))
		expectNoCluster(t, empty)
		start(t, first)
		expectNoCluster(t, empty)

		must(t, stray.Close(t.Context()))
		start(t, listing(t, "n2", configs[0], list...))
		eventually(t, "the first node's data on three voters", func() bool {
			return len(empty.Voters()) == 3 && fmt.Sprint(empty.fsm.all()) == "[from n1]"
		})
	})
}

func TestListedNodeReplacesItsPredecessorWithAnotherID(t *testing.T) {
	for name, knowsHost := range map[string]bool{"known host": true, "unknown host": false} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, configs []Config) {
				var nodes []*testNode
				for _, id := range []string{"generated", "n2", "n3"} {
					c := listing(t, id, configs[0], "n1", "n2", "n3")
					byID := c.ListedAs
					c.ListedAs = func(m Member) string {
						if m.NodeID == "generated" && (knowsHost || id == "generated") {
							return "n1"
						}
						return byID(m)
					}
					nodes = append(nodes, start(t, c))
				}
				leaderOf(t, nodes)
				must(t, nodes[0].Close(t.Context()))
				start(t, listing(t, "n1", configs[0], "n1", "n2", "n3"))
				eventually(t, "the replacement", func() bool {
					members := nodes[1].Members()
					return len(nodes[1].Voters()) == 3 && len(members) == 3 && members[0].NodeID == "n1"
				})
			})
		})
	}
}

func TestClusterThatHasShrunkIsNoStrayVolumeUntilItsListChanges(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		list := []string{"n1", "n2", "n3"}
		first := listing(t, "n1", configs[0], list...)
		nodes := []*testNode{start(t, first), start(t, listing(t, "n2", configs[0], list...)), start(t, listing(t, "n3", configs[0], list...))}
		must(t, leaderOf(t, nodes).propose(t, "kept"))
		time.Sleep(time.Second)
		for _, n := range nodes[1:] {
			must(t, n.Leave(t.Context()))
			must(t, n.Leave(t.Context())) // as after a crash
			must(t, n.Close(t.Context()))
		}
		if err := nodes[0].Leave(t.Context()); err == nil {
			t.Error("the last member has left")
		}
		must(t, nodes[0].Close(t.Context()))
		for _, c := range []struct {
			size     int
			minority bool
		}{{3, false}, {5, true}, {3, true}} {
			first.BootstrapExpect = c.size
			n := start(t, first)
			eventually(t, "the data", func() bool { return fmt.Sprint(n.fsm.all()) == "[kept]" })
			if n.IsMinorityOfList() != c.minority {
				t.Errorf("with a list of %d, got minority %t", c.size, !c.minority)
			}
			must(t, n.Close(t.Context()))
		}
	})
}
