package cluster

import (
	"slices"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// nodeList is the fixed list of Config.ListedAs (rule 23). The zero value stands for no list.
type nodeList struct {
	nameOf func(Member) string
	size   int
}

func (c *Config) nodeList() nodeList {
	if c.ListedAs == nil {
		return nodeList{}
	}
	return nodeList{c.ListedAs, c.BootstrapExpect}
}

// byName returns the listed members.
func (l nodeList) byName(members []peer.Member) map[string]peer.Member {
	listed := map[string]peer.Member{}
	for _, m := range members {
		if name := l.nameOf(exportMember(m)); name != "" {
			listed[name] = m
		}
	}
	return listed
}

// founders returns the servers of all listed nodes in the order of present, or nil if one is missing.
func (l nodeList) founders(present []peer.Member) (servers []string) {
	listed := l.byName(present)
	for _, m := range present {
		if len(listed) == l.size && listed[l.nameOf(exportMember(m))].Server == m.Server {
			servers = append(servers, m.Server)
		}
	}
	return servers
}

// mayGrow reports whether a cluster with that many members may add more. One with at most half of the
// listed nodes may be a stray volume that once ran alone. With empty nodes it would outvote the real
// cluster, so it must first see that no listed node belongs to another.
func (l nodeList) mayGrow(clusterID string, members int, present []peer.Member) bool {
	if l.size == 0 || members > l.size/2 {
		return true
	}
	isForeign := func(m peer.Member) bool {
		return m.ClusterID != "" && m.ClusterID != clusterID && !peer.Supersedes(clusterID, m.ClusterID)
	}
	return len(l.byName(present)) == l.size && !slices.ContainsFunc(present, isForeign)
}

// predecessor returns the server with another node ID whose place in the list a new member takes, or "".
// A node that first ran alone has a generated ID, and its host may be unknown after a restart. It is then
// the only member that the list does not explain.
func (l nodeList) predecessor(joining Member, members []Member) string {
	if l.size == 0 || l.nameOf(joining) == "" {
		return ""
	}
	var unlisted []string
	others := map[string]bool{}
	for _, m := range members {
		switch name := l.nameOf(m); {
		case m.Server == joining.Server:
		case m.NodeID == joining.NodeID:
			return ""
		case name == l.nameOf(joining):
			return m.Server
		case name == "":
			unlisted = append(unlisted, m.Server)
		default:
			others[name] = true
		}
	}
	if len(unlisted) == 1 && len(others) == l.size-1 {
		return unlisted[0]
	}
	return ""
}
