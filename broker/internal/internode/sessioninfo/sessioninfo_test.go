package sessioninfo

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// silentPeers is a node whose peers accept streams, and never answer.
type silentPeers struct{ dials int }

func (*silentPeers) Self() cluster.Member { return cluster.Member{NodeID: "self"} }

func (*silentPeers) Members() []cluster.Member {
	return []cluster.Member{{NodeID: "old", Commands: fsm.LevelSessionInfo - 1}, {NodeID: "new", Commands: fsm.LevelSessionInfo}}
}

func (*silentPeers) HandleStream(cluster.StreamKind, func(cluster.Member, net.Conn)) {}

func (p *silentPeers) DialStream(context.Context, string, cluster.StreamKind) (net.Conn, error) {
	p.dials++
	c, _ := net.Pipe()
	return c, nil
}

func TestNodesThatCannotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var peers silentPeers
		s, start := New(&peers, nil), time.Now()
		if _, err := s.Fetch(t.Context(), "old", "c", "u"); !errors.Is(err, errors.ErrUnsupported) || peers.dials > 0 {
			t.Errorf("an older release: %v after %d dials", err, peers.dials)
		}
		if _, err := s.Fetch(t.Context(), "removed", "c", "u"); err == nil {
			t.Error("a removed node has a report")
		}
		if _, err := s.Fetch(t.Context(), "new", "c", "u"); err == nil || time.Since(start) != timeout {
			t.Errorf("a silent node: %v after %v", err, time.Since(start))
		}
	})
}
