package relay

import (
	"net"
	"time"
)

// A follower that loses power or its network does not close its relay streams. Its clients would
// keep their unacknowledged messages and exclusive queues until a heartbeat timeout, or forever. A
// follower disconnects its clients at most 11 s after losing contact with the leader, and the
// leader closes their streams slightly later. A shorter pause disconnects no client.
const (
	silenceCheckInterval = 3 * time.Second
	maxSilentChecks      = 5 // consecutive checks without contact before the streams are closed
)

// follower is a node that relays clients to this node. Server.mu guards its fields.
type follower struct {
	streams     map[net.Conn]struct{}
	lastContact time.Time // last contact with the node, as of the previous check
	// silentChecks counts the consecutive checks that found no new contact with the follower. A
	// count is used instead of elapsed time because it does not grow while this node itself is
	// paused.
	silentChecks int
}

// addStream registers a client stream that the given server relays to this node.
func (s *Server) addStream(server string, c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.followers[server]
	if f == nil {
		f = &follower{streams: map[net.Conn]struct{}{}}
		s.followers[server] = f
	}
	f.streams[c] = struct{}{}
	f.silentChecks = 0
}

// removeStream unregisters a stream added by addStream.
func (s *Server) removeStream(server string, c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.followers[server]
	delete(f.streams, c)
	if len(f.streams) == 0 {
		delete(s.followers, server)
	}
}

// watchFollowers periodically disconnects the clients of unresponsive followers until Close is
// called.
func (s *Server) watchFollowers() {
	tick := time.NewTicker(silenceCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.closeSilentFollowers()
		case <-s.context.Done():
			return
		}
	}
}

// closeSilentFollowers closes the streams of followers that have been silent for maxSilentChecks
// consecutive calls.
func (s *Server) closeSilentFollowers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for server, f := range s.followers {
		heard := s.node.Heard(server)
		// A zero time means that the node is still joining and has not been contacted yet.
		if heard.IsZero() || !heard.Equal(f.lastContact) {
			f.lastContact, f.silentChecks = heard, 0
			continue
		}
		f.silentChecks++
		if f.silentChecks < maxSilentChecks {
			continue
		}
		f.silentChecks = 0
		s.log.Warn("closing client connections relayed by an unresponsive node", "server", server, "connections", len(f.streams))
		for c := range f.streams {
			_ = c.Close()
		}
	}
}
