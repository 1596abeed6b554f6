package cluster

import "github.com/hashicorp/raft"

// Presence counts the members in Raft's latest configuration, and those that gossip does not report
// as alive. Gossip takes several seconds to notice a crash.
type Presence struct{ Voters, AbsentVoters, AbsentMembers int }

// Presence returns this node's view of the members. It sends no request and needs no leader.
func (n *Node) Presence() (p Presence) {
	for _, s := range n.raft.servers() {
		voter := s.Suffrage == raft.Voter
		if voter {
			p.Voters++
		}
		if string(s.ID) != n.server && !n.book.IsAlive(string(s.ID)) {
			p.AbsentMembers++
			if voter {
				p.AbsentVoters++
			}
		}
	}
	return p
}
