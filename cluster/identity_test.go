package cluster

import (
	"testing"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// A handshake can be handled after a later one from the same process has raised the known boot
// counter.
func TestBumpedBootCounterDoesNotMakePeerStale(t *testing.T) {
	n := start(t, Config{NodeID: "n1", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 1})
	m, boot := peer.Member{NodeID: "n2", Server: "n2@1", Boots: 5}, [16]byte{1}
	n.streams.recordHandshake(m, boot, 5)
	if n.streams.recordHandshake(m, boot, 6); n.streams.IsStale("n2@1") {
		t.Error("the peer is stale, want it trusted")
	}
	if n.streams.recordHandshake(m, [16]byte{2}, 6); !n.streams.IsStale("n2@1") {
		t.Error("a different process with a lower boot counter is not stale")
	}
}
