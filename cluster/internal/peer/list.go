package peer

import "slices"

// List is a fixed list of the nodes of a cluster (rule 23). The zero value stands for no list.
type List struct {
	NameOf func(Member) string // "" if the member is not listed
	Size   int
	ID     string // the same for the same list on one node
}

// byName returns the listed members.
func (l List) byName(members []Member) map[string]Member {
	listed := map[string]Member{}
	for _, m := range members {
		if name := l.NameOf(m); name != "" {
			listed[name] = m
		}
	}
	return listed
}

// Founders returns the servers of all listed nodes in the order of present, or nil if one is missing.
func (l List) Founders(present []Member) (servers []string) {
	listed := l.byName(present)
	for _, m := range present {
		if len(listed) == l.Size && listed[l.NameOf(m)].Server == m.Server {
			servers = append(servers, m.Server)
		}
	}
	return servers
}

// MayGrow reports whether a minority of the list may add members. With empty nodes it would outvote the
// real cluster, so it must first see that no listed node belongs to another.
func (l List) MayGrow(clusterID string, present []Member) bool {
	isForeign := func(m Member) bool {
		return m.ClusterID != "" && m.ClusterID != clusterID && !Supersedes(clusterID, m.ClusterID)
	}
	return len(l.byName(present)) == l.Size && !slices.ContainsFunc(present, isForeign)
}

// Predecessor returns the server with another node ID whose place in the list a new member takes, or "".
// A node that first ran alone has a generated ID, and its host may be unknown after a restart. It is then
// the only member that the list does not explain.
func (l List) Predecessor(joining Member, members []Member) string {
	if l.Size == 0 || l.NameOf(joining) == "" {
		return ""
	}
	var unlisted []string
	others := map[string]bool{}
	for _, m := range members {
		switch name := l.NameOf(m); {
		case m.Server == joining.Server:
		case m.NodeID == joining.NodeID:
			return ""
		case name == l.NameOf(joining):
			return m.Server
		case name == "":
			unlisted = append(unlisted, m.Server)
		default:
			others[name] = true
		}
	}
	if len(unlisted) == 1 && len(others) == l.Size-1 {
		return unlisted[0]
	}
	return ""
}
