package cluster_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// blockingFSM applies nothing until unblock is closed.
type blockingFSM struct {
	recordingFSM
	unblock chan struct{}
}

func (s *blockingFSM) Apply(l *raft.Log) any {
	<-s.unblock
	return s.recordingFSM.Apply(l)
}

// At shutdown, Raft never resolves the futures of entries that are committed but not yet applied.
func TestCloseResolvesPendingProposals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &blockingFSM{unblock: make(chan struct{})}
		n, err := cluster.Open(cluster.Config{NodeID: "n1", DataDir: "/data", RaftAddr: "n1:0", BootstrapExpect: 1, Files: vfs.NewMem(), Stable: stablestore.NewMem(),
			Network: clustertest.NewNetwork().Machine("n1"), Discovery: clustertest.NewDirectory().Join, FSM: s, Report: s.report})
		if err != nil {
			t.Fatal(err)
		}
		for !n.Leadership().Local {
			time.Sleep(time.Millisecond)
		}
		outcomes := make(chan error, 20)
		for range cap(outcomes) {
			n.Propose([]byte("entry"), func(err error) { outcomes <- err })
			time.Sleep(10 * time.Millisecond) // keep the proposals in separate batches
		}
		closed := make(chan error, 1)
		go func() { closed <- n.Close(context.Background()) }()
		time.Sleep(10 * time.Second)
		close(s.unblock)
		if err := <-closed; err != nil {
			t.Error(err)
		}
		if len(outcomes) < cap(outcomes) {
			t.Errorf("got %d outcomes, want %d", len(outcomes), cap(outcomes))
		}
	})
}
