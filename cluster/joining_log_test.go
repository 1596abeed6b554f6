package cluster

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/internal/transport"
)

func TestRoutineRefusalsAreNoWarnings(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		awaitReady(t, nodes)
		old := without(nodes, leader)[0]
		old.stop(t)
		var log logBuffer
		c := old.config
		c.DataDir, c.RaftAddr, c.Logger = t.TempDir(), old.static.Raft, slog.New(slog.NewTextHandler(&log, nil))
		for range 2 { // the first start with the new directory, and a later one
			emptied := start(t, c)
			awaitReady(t, []*testNode{emptied})
			<-time.After(time.Second)
			_, err := leader.DialStream(t.Context(), old.server, StreamKind(transport.KindRequest))
			if err == nil || !strings.Contains(err.Error(), "replaces the dialed server") {
				t.Errorf("dial of the replaced server: got %v", err)
			}
			_, err = leader.DialStream(t.Context(), emptied.server, 24)
			if err == nil || !strings.Contains(err.Error(), "still starting") {
				t.Errorf("dial before the handler is set: got %v", err)
			}
			emptied.stop(t)
		}
		if log.has("refused a connection") {
			t.Errorf("the node warned of a refusal:\n%s", &log.b)
		}
	})
}

func TestJoiningNodeDoesNotClaimItsRemoval(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		n := start(t, configs[0])
		n.stop(t)
		if reason := n.whyEnded(Leadership{Term: 1, Server: "n2@1"}); strings.Contains(reason, "removed") {
			t.Errorf("got the reason %q", reason)
		}
	})
}
