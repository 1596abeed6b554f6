package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/ratelog"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// With four nodes and three expected, the node with the smallest ID must wait before it bootstraps,
// because the other three may have just formed a cluster without it.
func TestMoreNodesThanExpectedFormOneCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &bootstrapper{
			expect: 3, joinPeers: 4, log: slog.New(slog.DiscardHandler),
			book: peer.NewAddressBook(nil), server: "n1@1", empty: new(atomic.Bool),
		}
		b.empty.Store(true)
		var err error
		if b.identity, _, err = peer.OpenIdentity(vfs.NewMem(), "/data", "n1", nil); err != nil {
			t.Fatal(err)
		}
		all := []peer.Member{{NodeID: "n1", Server: "n1@1"}, {NodeID: "n2", Server: "n2@1"}, {NodeID: "n3", Server: "n3@1"}, {NodeID: "n4", Server: "n4@1"}}
		b.book.SetAlive(all[:3])
		if b.initialVoters() != nil {
			t.Fatal("bootstrapped before the fourth node appeared")
		}
		time.Sleep(bootstrapSettleTime - membershipTick)
		b.book.SetAlive(all)
		if b.initialVoters() != nil {
			t.Fatal("bootstrapped right after the fourth node appeared")
		}
		time.Sleep(bootstrapSettleTime)
		if got := b.initialVoters(); len(got) != 3 || got[0] != "n1@1" {
			t.Errorf("got initial voters %v, want three starting with n1@1", got)
		}
	})
}

// A duplicate node ID blocks the bootstrap. Without repeated warnings, the nodes would seem to be
// merely waiting for each other.
func TestDuplicateNodeIDIsLoggedRepeatedly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		b := &bootstrapper{
			expect: 3, log: slog.New(slog.NewTextHandler(&log, nil)), duplicateIDLog: new(ratelog.Limiter),
			book: peer.NewAddressBook(nil), server: "n1@1", empty: new(atomic.Bool),
		}
		b.empty.Store(true)
		var err error
		if b.identity, _, err = peer.OpenIdentity(vfs.NewMem(), "/data", "n1", nil); err != nil {
			t.Fatal(err)
		}
		setAlive := func(servers ...string) {
			var members []peer.Member
			for _, s := range servers {
				members = append(members, peer.Member{NodeID: peer.NodeID(s), Server: s})
			}
			b.book.SetAlive(members)
		}
		wait := func(d time.Duration) (warnings int) {
			log.Reset()
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(membershipTick) {
				if b.initialVoters() != nil {
					t.Fatal("bootstrapped despite a duplicate or missing node")
				}
			}
			return strings.Count(log.String(), "duplicate node ID")
		}
		setAlive("n1@1", "n2@1", "n2@2")
		if warnings := wait(5 * time.Second); warnings != 0 {
			t.Errorf("got %d warnings for a briefly duplicated ID, want none", warnings)
		}
		setAlive("n1@1", "n2@2")
		wait(5 * time.Second)
		setAlive("n1@1", "n2@2", "n2@3")
		if warnings := wait(time.Minute); warnings < 3 || warnings > 6 {
			t.Errorf("got %d warnings in a minute, want 3 to 6", warnings)
		}
	})
}
