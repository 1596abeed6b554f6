package term

import (
	"testing"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

func TestCommonFeatureLevel(t *testing.T) {
	voter, nonvoter := cluster.Member{Server: "a", Voter: true}, cluster.Member{Server: "b"}
	for name, tc := range map[string]struct {
		second cluster.MemberStatus
		want   uint16
	}{
		"all support it":           {cluster.MemberStatus{Member: nonvoter, Reachable: true, MaxFeatureLevel: 1}, 1},
		"newer than this release":  {cluster.MemberStatus{Member: nonvoter, Reachable: true, MaxFeatureLevel: 99}, fsm.MaxFeatureLevel()},
		"an old non-voter":         {cluster.MemberStatus{Member: nonvoter, Reachable: true}, 0},
		"an unreachable non-voter": {cluster.MemberStatus{Member: nonvoter, MaxFeatureLevel: 1}, 0},
		"joined after the poll":    {cluster.MemberStatus{}, 0},
	} {
		reports := []cluster.MemberStatus{{Member: voter, Reachable: true, MaxFeatureLevel: 99}, tc.second}
		if got := commonFeatureLevel(reports, []cluster.Member{voter, nonvoter}); got != tc.want {
			t.Errorf("%s: got level %d, want %d", name, got, tc.want)
		}
	}
}
