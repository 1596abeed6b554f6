package cluster

import (
	"fmt"
	"testing"
	"testing/synctest"
)

// InMemory returns a Config with a new in-memory Network and Discovery. The external test package
// sets it, because clustertest imports this package.
var InMemory func() Config

// inVirtualTime runs a test on a virtual clock and passes it the configurations of three nodes. CPU
// and disk take no virtual time, so the leader does not change until the test disturbs it, however
// busy the machine is.
func inVirtualTime(t *testing.T, test func(t *testing.T, configs []Config)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		common := InMemory()
		common.Join = []string{DefaultGossipAddr} // never dialed; only marks the node as having peers
		var configs []Config
		for i := range 3 {
			configs = append(configs, joining(t, fmt.Sprintf("n%d", i+1), common))
		}
		test(t, configs)
	})
}

// joining returns the configuration of an empty node that joins the cluster of member.
func joining(t *testing.T, id string, member Config) Config {
	return Config{NodeID: id, DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 3,
		Join: member.Join, Timing: member.Timing, Network: member.Network, Discovery: member.Discovery, Version: "test"}
}
