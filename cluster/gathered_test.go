package cluster

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Three of four nodes may have just formed a cluster without the fourth, which has the smallest ID,
// knowing it yet.
func TestMoreNodesThanExpectedFormOneCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &Node{config: Config{BootstrapExpect: 3, Join: []string{"a", "b", "c", "d"}}, log: slog.New(slog.DiscardHandler), book: peer.NewAddressBook(nil), server: "n1@1"}
		n.empty.Store(true)
		var err error
		if n.identity, _, err = peer.OpenIdentity(vfs.NewMem(), "/data", "n1", nil); err != nil {
			t.Fatal(err)
		}
		all := []peer.Member{{NodeID: "n1", Server: "n1@1"}, {NodeID: "n2", Server: "n2@1"}, {NodeID: "n3", Server: "n3@1"}, {NodeID: "n4", Server: "n4@1"}}
		n.book.SetAlive(all[:3])
		if n.initialVoters() != nil {
			t.Fatal("bootstrapped before the fourth node appeared")
		}
		time.Sleep(bootstrapSettleTime - membershipTick)
		n.book.SetAlive(all)
		if n.initialVoters() != nil {
			t.Fatal("bootstrapped right after the fourth node appeared")
		}
		time.Sleep(bootstrapSettleTime)
		if got := n.initialVoters(); len(got) != 3 || got[0] != "n1@1" {
			t.Errorf("got initial voters %v, want three starting with n1@1", got)
		}
	})
}
