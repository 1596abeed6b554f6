package cluster

import (
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// nodeList is the fixed list of Config.ListedAs (rule 23). The zero value stands for no list.
type nodeList struct {
	nameOf func(Member) string
	size   int
	id     string // the same for the same list on one node
}

func (c *Config) nodeList() nodeList {
	if c.ListedAs == nil {
		return nodeList{}
	}
	peers := strings.ToLower(strings.Join(slices.Sorted(slices.Values(c.Join)), " "))
	return nodeList{c.ListedAs, c.BootstrapExpect, strconv.Itoa(c.BootstrapExpect) + " " + peers}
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

// IsMinorityOfList reports whether this node's cluster has at most half of the nodes of Config.ListedAs,
// and never had more. It may then be a stray volume that once ran alone, while the other nodes serve a
// cluster of their own.
func (n *Node) IsMinorityOfList() bool {
	l, members := n.config.nodeList(), len(n.raft.servers())
	return members > 0 && members <= l.size/2 && n.identity.Get().MajorityOf != l.id
}

// recordMajorityOfList keeps peer.Record.MajorityOf current. Only the membership loop calls it.
func (n *Node) recordMajorityOfList() {
	l, recorded := n.config.nodeList(), n.identity.Get().MajorityOf
	if recorded == l.id {
		return
	}
	if len(n.Voters()) <= l.size/2 {
		l.id = ""
	}
	if recorded == l.id {
		return
	}
	if err := n.identity.Update(func(v *peer.Record) { v.MajorityOf = l.id }); err != nil {
		n.log.Debug("failed to record that the cluster has most of the listed nodes", "error", err)
	}
}

// mayGrow reports whether a minority of the list may add members. With empty nodes it would outvote the
// real cluster, so it must first see that no listed node belongs to another.
func (l nodeList) mayGrow(clusterID string, present []peer.Member) bool {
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
