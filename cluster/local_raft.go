package cluster

import (
	"slices"
	"strconv"

	"github.com/hashicorp/raft"
)

// localRaft is this node's Raft instance, with helpers that query its state without blocking.
type localRaft struct {
	*raft.Raft
	self        string // this node's server ID
	lastAtStart uint64 // index of the last log entry when the node started
}

// servers returns the servers in Raft's latest configuration, without blocking.
func (r *localRaft) servers() []raft.Server {
	f := r.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	return f.Configuration().Servers
}

func (r *localRaft) isVoter(server string) bool {
	return slices.ContainsFunc(r.servers(), func(s raft.Server) bool {
		return string(s.ID) == server && s.Suffrage == raft.Voter
	})
}

// find returns a server of the latest configuration, or nil.
func (r *localRaft) find(server string) *raft.Server {
	servers := r.servers()
	for i := range servers {
		if string(servers[i].ID) == server {
			return &servers[i]
		}
	}
	return nil
}

// leadership returns a consistent view of the term and leader. The term increases only while a node
// is not the leader, so if it is the same before and after reading the state, the state belongs to
// that term.
func (r *localRaft) leadership() Leadership {
	for {
		term := r.CurrentTerm()
		local := r.State() == raft.Leader
		_, id := r.LeaderWithID()
		if r.CurrentTerm() != term {
			continue
		}
		if local {
			id = raft.ServerID(r.self)
		} else if string(id) == r.self {
			id = "" // this node stepped down, but Raft has not cleared the leader yet
		}
		return Leadership{Term: term, Local: local, Server: string(id)}
	}
}

// lastLog returns the term and index of the end of the local log.
func (r *localRaft) lastLog() (term, index uint64) { return lastEntry(r.Stats()) }

// lastEntry returns the end of the log as Raft compares it in elections: the last entry, or the
// snapshot's last entry if that is later.
func lastEntry(stats map[string]string) (term, index uint64) {
	for _, end := range []string{"last_snapshot_", "last_log_"} {
		if i, _ := strconv.ParseUint(stats[end+"index"], 10, 64); i >= index {
			index = i
			term, _ = strconv.ParseUint(stats[end+"term"], 10, 64)
		}
	}
	return term, index
}

// hasApplied reports whether Raft has applied the index commit. It returns false for 0, which
// stands for an unknown index.
func (r *localRaft) hasApplied(commit uint64) bool { return commit > 0 && r.AppliedIndex() >= commit }

// logEndsInCurrentTerm reports whether the last log entry comes from the current leader. Entries of
// an older term can survive a snapshot install. Raft would compare candidates against those, and
// could vote for a node that lacks the snapshot's entries.
func (r *localRaft) logEndsInCurrentTerm() bool {
	s := r.Stats()
	return s["last_log_term"] == s["term"]
}

// voters returns the Raft server IDs of the voters.
func (r *localRaft) voters() []string {
	var out []string
	for _, s := range r.servers() {
		if s.Suffrage == raft.Voter {
			out = append(out, string(s.ID))
		}
	}
	return out
}
