package cluster

import "testing"

// TestALeaderInQuarantineLeadsNoMore: a voter whose answer came late may tell it that its data directory is an old copy.
func TestALeaderInQuarantineLeadsNoMore(t *testing.T) {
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
