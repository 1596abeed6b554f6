package cluster_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Gossip can report nodes whose Raft port is firewalled or wrongly advertised. They must not delay
// another node's join.
func TestUnreachableNodesDoNotDelayJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		s.leader()
		join := func(name string) *machine {
			m := &machine{name: name, disk: vfs.NewMem(), stable: stablestore.NewMem()}
			s.machines = append(s.machines, m)
			s.start(m)
			return m
		}
		for _, name := range []string{"a", "b", "c"} {
			s.net.Isolate(name, s.names()...)
			join(name)
		}
		<-time.After(5 * time.Second)
		began := time.Now()
		next := join("next").node.Self().Server
		for !slices.Contains(s.leader().node.Voters(), next) {
			<-time.After(10 * time.Millisecond)
		}
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the promotion took %v, want at most 3s", took)
		}
	})
}
