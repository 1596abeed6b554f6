package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Without repeated warnings, the nodes would seem to be merely waiting for each other.
func TestDuplicateNodeIDIsLoggedRepeatedly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		n := &Node{config: Config{BootstrapExpect: 3}, log: slog.New(slog.NewTextHandler(&log, nil)), book: peer.NewAddressBook(nil), server: "n1@1"}
		n.empty.Store(true)
		var err error
		if n.identity, _, err = peer.OpenIdentity(vfs.NewMem(), "/data", "n1", nil); err != nil {
			t.Fatal(err)
		}
		setAlive := func(servers ...string) {
			var members []peer.Member
			for _, s := range servers {
				members = append(members, peer.Member{NodeID: peer.NodeID(s), Server: s})
			}
			n.book.SetAlive(members)
		}
		wait := func(d time.Duration) (warnings int) {
			log.Reset()
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(membershipTick) {
				if n.initialVoters() != nil {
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
