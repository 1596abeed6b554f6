package transport

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// newTestStreams returns Streams without a listener. Only "member@1" counts as a cluster member.
func newTestStreams(t *testing.T) *Streams {
	t.Helper()
	isMember := func(server string) bool { return server == "member@1" }
	id, _, err := peer.OpenIdentity(vfs.NewMem(), "/data", "n1", isMember)
	must(t, err)
	return NewStreams(t.Context(), StreamOptions{
		Identity: id, Book: peer.NewAddressBook(isMember), Logger: slog.New(slog.DiscardHandler),
	})
}

// A handshake can be handled after a later one from the same process has raised the known boot
// counter.
func TestBumpedBootCounterDoesNotMakePeerStale(t *testing.T) {
	s := newTestStreams(t)
	m, boot := peer.Member{NodeID: "n2", Server: "n2@1", Boots: 5}, [16]byte{1}
	s.recordHandshake(m, boot, 5)
	s.recordHandshake(m, boot, 6)
	if s.IsStale("n2@1") {
		t.Error("the peer is stale, want it trusted")
	}
	s.recordHandshake(m, [16]byte{2}, 6)
	if !s.IsStale("n2@1") {
		t.Error("a different process with a lower boot counter is not stale")
	}
}

// Two handshakes with one process may be handled out of order, so that the later one carries the
// lower boot counter.
func TestRule18LateHandshakeDoesNotMakePeerStale(t *testing.T) {
	s := newTestStreams(t)
	process, copied := [16]byte{1}, [16]byte{2}
	for _, c := range []struct {
		boot         [16]byte
		boots, known uint64
		stale        bool
	}{
		{process, 2, 3, true},  // an outdated data directory
		{process, 4, 4, false}, // the same process after catching up
		{process, 2, 4, false}, // a delayed handshake from before it caught up
		{copied, 2, 4, true},   // the old copy is restored again
	} {
		s.recordHandshake(peer.Member{NodeID: "other", Server: "other@1", Boots: c.boots}, c.boot, c.known)
		if got := s.IsStale("other@1"); got != c.stale {
			t.Errorf("boot counter %d with %d known: unexpected stale=%v", c.boots, c.known, got)
		}
	}
}

func TestBootRecordsAreBoundedAndKeepMembers(t *testing.T) {
	s := newTestStreams(t)
	s.recordHandshake(peer.Member{Server: "member@1", Boots: 1}, [16]byte{1}, 1)
	for i := range 2 * peer.MaxServers {
		s.recordHandshake(peer.Member{Server: fmt.Sprint("gone@", i), Boots: 1}, [16]byte{2}, 1)
	}
	s.recordHandshake(peer.Member{Server: "new@1", Boots: 1}, [16]byte{3}, 1)
	ids := s.BootIDs()
	if ids["member@1"] != [16]byte{1} || ids["new@1"] != [16]byte{3} {
		t.Errorf("got boot IDs %v and %v, want the member's and the new server's", ids["member@1"], ids["new@1"])
	}
	if len(ids) > peer.MaxServers+1 {
		t.Errorf("got %d boot IDs, want at most MaxServers and this node's", len(ids))
	}
}
