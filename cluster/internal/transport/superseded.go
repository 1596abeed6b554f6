package transport

import (
	"net"
	"strings"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// reasonSuperseded, followed by a cluster ID, is the welcome's reason if that cluster has
// superseded the dialer's. The dialer parses it, so it cannot change.
const reasonSuperseded = "the dialing node is a former member and must restart with an empty data directory; " +
	"its cluster was recovered as "

// successorOf returns the ID of a recovered cluster that this node knows to have superseded the
// given one, or "".
func (s *Streams) successorOf(cluster string) string {
	v := s.opt.Identity.Get()
	for _, id := range []string{v.ClusterID, v.SupersededBy} {
		if peer.Supersedes(id, cluster) {
			return id
		}
	}
	return ""
}

// answerFormerMember tells a dialer that its cluster is superseded. The caller closes the
// connection.
//
// Earlier releases do not understand the reason, and a majority of them would keep serving. Their
// requests are therefore answered as a member of their cluster would answer a node with an outdated
// data directory, which quarantines them (rule 18). Other streams are refused, so that they log the
// reason.
func (s *Streams) answerFormerMember(c net.Conn, kind Kind, from peer.Member, w welcome, successor string) {
	w.Reason = reasonSuperseded + successor
	s.logRefusal(c, from, w.Reason)
	status := byte(statusRefused)
	if kind == KindRequest {
		status, w.From.ClusterID, w.Known = statusOK, from.ClusterID, from.Boots+1
	}
	_ = writePreface(c, status, &w)
}

// checkSuperseded returns an error, and notifies the node, if a welcome says that this node's
// cluster is superseded.
func (s *Streams) checkSuperseded(server string, w welcome) error {
	successor, found := strings.CutPrefix(w.Reason, reasonSuperseded)
	if !found {
		return nil
	}
	if peer.Supersedes(successor, s.opt.Identity.Get().ClusterID) {
		s.opt.Membership.Superseded(successor)
	}
	return &RefusedError{Server: server, Reason: w.Reason}
}

// checkAdoption returns a reason why this node must not join a cluster, or "". A node that has no
// Raft state prefers a recovered cluster to the one that it replaced. If the node has already
// adopted the older ID, leave is that ID.
func (s *Streams) checkAdoption(cluster string) (leave, reason string) {
	mine := s.opt.Identity.Get().ClusterID
	if mine == cluster {
		return "", ""
	}
	for _, m := range s.opt.Book.Alive() {
		if peer.Supersedes(m.ClusterID, cluster) {
			return "", "the dialing node's cluster was recovered as " + m.ClusterID
		}
	}
	s.mu.Lock()
	replicating := len(s.inbound) > 0 // the older cluster's entries may still arrive
	s.mu.Unlock()
	if peer.Supersedes(cluster, mine) && !replicating && s.opt.Membership.IsEmpty() {
		return mine, ""
	}
	return "", ""
}
