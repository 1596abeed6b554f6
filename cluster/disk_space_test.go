package cluster

import (
	"testing"

	"github.com/warrenmq/warren/cluster/internal/space"
)

// The slower follower receives acknowledgements after their commit, and needs them to free space.
func TestNodeThatIsAlwaysNeededUsesItsWholeReserve(t *testing.T) {
	for _, needAll := range []bool{false, true} {
		n := &Node{config: Config{DiskPolicy: &DiskPolicy{NeedAll: needAll}}}
		n.space.MinFree, n.space.Free = 1<<20, func() (free, reserve uint64, err error) { return 0, 100 << 10, nil }
		n.space.Measure()
		n.watchesSpace.Store(true)
		if got := n.admitAppend(space.Append{Total: 80 << 10, First: 100, Missed: 80 << 10}); got != needAll {
			t.Errorf("with NeedAll %v, admitAppend returned %v", needAll, got)
		}
	}
}
