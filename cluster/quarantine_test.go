package cluster

import "testing"

// A leader can learn from a voter's late handshake that its own data directory is an old copy.
func TestQuarantinedLeaderStepsDown(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		leader.quarantine("an old copy was brought back")
		eventually(t, "another leader", func() bool {
			l := leader.Leadership()
			return l.Server != "" && !l.Local && leader.raft.State().String() == "Follower"
		})
		eventually(t, "the end of the quarantine", func() bool { return !leader.Quarantined() })
	})
}
