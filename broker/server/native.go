package server

import (
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/socket/listener"
	"github.com/warrenmq/warren/broker/relay"
	"github.com/warrenmq/warren/protocol/native"
)

// serveNative serves the native port, and the clients that other nodes relay.
func (s *Server) serveNative(l *listener.Listener) {
	s.relay.ServeNative(l, s.native.Serve, relay.NativeRules{HiddenLeader: s.hiddenLeader, NeedsOwnHost: s.needsOwnHost})
}

// needsOwnHost reports whether a client relies on being local, which it would not be at the leader.
func (s *Server) needsOwnHost(h *native.Hello) bool {
	asGuest := h.Mechanism == "" || h.Mechanism == "ANONYMOUS" || string(h.Response) == "\x00"+auth.Guest+"\x00"+auth.Guest
	return asGuest && s.config.Broker.Anonymous == "" && s.leaderIsRemote()
}

// leaderIsRemote reports whether clients reach the leader at an address other than loopback.
func (s *Server) leaderIsRemote() bool { return isRemote(s.node.Leadership().Leader.Clients.Native) }

// hiddenLeader returns the leader's server ID if this node's native clients cannot follow a redirect:
// the leader is on another host, and both native ports are on loopback. Otherwise it returns "".
func (s *Server) hiddenLeader() string {
	at := s.node.Leadership()
	native := at.Leader.Clients.Native
	if at.Local || !isRemote(at.Leader.Raft) || native == "" || isRemote(native) || isRemote(s.config.NativeAddr) {
		return ""
	}
	return at.Server
}
