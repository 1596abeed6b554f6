package cluster

import (
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// An older release must refuse the data directory as soon as it holds a snapshot in a newer format,
// even if the level rose after the last periodic check.
func TestLevelIsRecordedBeforeASnapshotIsWritten(t *testing.T) {
	var level atomic.Uint32
	c := Config{NodeID: "solo", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 1,
		Commands: 9, FeatureLevel: func() uint16 { return uint16(level.Load()) }}
	n := start(t, c)
	eventually(t, "leadership", func() bool { return n.Leadership().Local })
	must(t, n.propose(t, "a"))
	level.Store(6)
	must(t, n.Snapshot())
	if CheckDataDir(vfs.OS{}, c.DataDir, 5) == nil {
		t.Error("a release that supports level 5 accepts the directory")
	}
}
