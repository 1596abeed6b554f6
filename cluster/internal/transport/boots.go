package transport

import (
	"maps"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// recordHandshake records a peer's address, boot ID and boot counter. The peer is marked stale if
// its counter is below known, the highest counter seen for that server.
func (s *Streams) recordHandshake(m peer.Member, boot [16]byte, known uint64) {
	s.opt.Book.Learn(m)
	s.mu.Lock()
	defer s.mu.Unlock()
	boots := m.Boots
	// Handshakes with the same process can be handled out of order, and a newer one may already
	// have raised the highest known counter without having been recorded here. Neither case means
	// that the peer's data directory is outdated.
	if s.bootIDs[m.Server] == boot {
		if boots = max(boots, s.counters[m.Server]); !s.stale[m.Server] {
			boots = max(boots, known)
		}
	} else {
		select {
		case s.renewed <- struct{}{}:
		default:
		}
	}
	if _, seen := s.bootIDs[m.Server]; !seen && len(s.bootIDs) >= peer.MaxServers {
		s.evictUnknownLocked()
	}
	s.bootIDs[m.Server], s.counters[m.Server] = boot, boots
	if stale := boots < known; stale != s.stale[m.Server] {
		s.stale[m.Server] = stale
		if stale {
			s.opt.Logger.Error("peer restarted with an outdated data directory; ignoring its votes until it has caught up",
				"node", m.NodeID, "boots", boots, "known", known)
		}
	}
}

// evictUnknownLocked drops the records of servers that are no longer in the address book, which
// bounds their number. The caller holds mu.
func (s *Streams) evictUnknownLocked() {
	for server := range s.bootIDs {
		if _, ok := s.opt.Book.Lookup(server); !ok {
			delete(s.bootIDs, server)
			delete(s.counters, server)
			delete(s.announced, server)
			delete(s.stale, server)
		}
	}
}

// HasAnnounced reports whether boots is the boot counter that this node last sent to server.
func (s *Streams) HasAnnounced(server string, boots uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.announced[server] == boots
}

// IsStale reports whether a server runs on an outdated data directory and has not caught up.
func (s *Streams) IsStale(server string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stale[server]
}

// BootIDs returns the boot IDs of this node and of the peers it has connected with, by server ID.
func (s *Streams) BootIDs() map[string][16]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids := map[string][16]byte{s.server: s.opt.BootID}
	maps.Copy(ids, s.bootIDs)
	return ids
}

// BootIDsChanged returns a channel (capacity 1) that is signalled when BootIDs may have changed.
func (s *Streams) BootIDsChanged() <-chan struct{} { return s.renewed }
