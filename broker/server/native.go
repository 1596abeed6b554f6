package server

import "github.com/warrenmq/warren/broker/internal/socket/listener"

// serveNative serves the native port, and the clients that other nodes relay.
func (s *Server) serveNative(l *listener.Listener) {
	s.relay.ServeNative(l, s.native.Serve, s.hiddenLeader)
}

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
