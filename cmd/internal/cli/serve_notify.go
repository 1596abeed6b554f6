package cli

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cmd/internal/host/systemd"
)

// stopMargin is how much longer than --close-within systemd should wait for the process to exit.
const stopMargin = 10 * time.Second

// serveState describes the node of warren serve to systemd.
type serveState struct {
	expect     int                           // --bootstrap-expect
	needsPeers func(context.Context) bool    // if set, it replaces the rule that uses expect
	opening    atomic.Bool                   // the node is opening its data directory
	node       atomic.Pointer[server.Server] // nil until that has ended
	appStopped atomic.Bool                   // a nil node is due to rabbitmqctl stop_app
	applied    uint64                        // the applied index at the previous call of get
}

// notify reports to systemd, if it has asked for that, until stop is called.
func (s *serveState) notify(ctx context.Context, socket systemd.Socket, closeWithin time.Duration, log *slog.Logger) (stop func()) {
	if socket == "" {
		return func() {}
	}
	return systemd.Service{Send: socket.Send, State: s.get, StopTimeout: closeWithin + stopMargin, Logger: log}.Start(ctx)
}

func (s *serveState) get(ctx context.Context) systemd.State {
	node := s.node.Load()
	switch {
	case node == nil && s.appStopped.Load():
		return systemd.State{Status: "not ready: " + appStopped}
	case node == nil && s.opening.Load(): // the disk timeout ends this phase if it hangs
		return systemd.State{Status: "loading the data directory", Loading: true}
	case node == nil:
		return systemd.State{Status: "resolving the listen address"}
	}
	raft := node.Node()
	err, leadership := node.Ready(ctx), raft.Leadership()
	switch {
	case err == nil && leadership.Local:
		return systemd.State{Status: "ready: leader", Ready: true}
	case err == nil:
		return systemd.State{Status: "ready: follower of " + leadership.Leader.NodeID, Ready: true}
	}
	voters := len(raft.Voters())
	state := systemd.State{Status: "not ready: " + err.Error(),
		NeedsPeers: leadership.Server == "" && (voters > 1 || voters == 0 && s.expect > 1)}
	if s.needsPeers != nil {
		state.NeedsPeers = s.needsPeers(ctx)
	}
	if !raft.Replayed() {
		applied, _ := node.Machine().Applied()
		state.Loading, s.applied = applied > s.applied, applied
	}
	return state
}
