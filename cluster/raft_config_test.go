package cluster

import (
	"io"
	"testing"

	"github.com/hashicorp/raft"
)

// configure depends on an unexported field of Raft. This test fails if an upgrade changes it.
func TestRaftConfigurationIsAccessible(t *testing.T) {
	config := raft.DefaultConfig()
	config.LocalID, config.LogOutput = "n1", io.Discard
	store := raft.NewInmemStore()
	_, network := raft.NewInmemTransport("n1")
	r, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), network)
	must(t, err)
	defer func() { _ = r.Shutdown().Error() }()
	if (&localRaft{Raft: r}).configCell() == nil {
		t.Error("Raft's configuration was not found, so its lease would depose a paused leader")
	}
}
