package members

import (
	"context"
	"testing"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/protocol/native"
)

// oldNodes are members that report no stop state. The one named drained is.
type oldNodes struct{}

func (oldNodes) Self() cluster.Member { return cluster.Member{Server: "self"} }

func (oldNodes) Members() []cluster.Member {
	return []cluster.Member{{NodeID: "serving", Server: "serving"}, {NodeID: "drained", Server: "drained"}}
}

func (n oldNodes) Status(context.Context) (list []cluster.MemberStatus) {
	for _, m := range n.Members() {
		list = append(list, cluster.MemberStatus{Member: m, Reachable: true})
	}
	return list
}

func (oldNodes) Describe(_ context.Context, server string) ([]byte, error) {
	return nodeinfo.Report{Drained: server == "drained"}.Encode(), nil
}

func TestDrainedMemberOfAnEarlierReleaseIsMarked(t *testing.T) {
	list := MarkDrained(t.Context(), oldNodes{}, Poll(t.Context(), oldNodes{}))
	if list[0].Stop != "" || list[1].Stop != native.StopDrained {
		t.Errorf("got the states %q and %q, want only the second to be drained", list[0].Stop, list[1].Stop)
	}
}
