package cluster

import (
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// nodeList returns the list of Config.ListedAs, which is zero if there is none.
func (c *Config) nodeList() peer.List {
	if c.ListedAs == nil {
		return peer.List{}
	}
	peers := strings.ToLower(strings.Join(slices.Sorted(slices.Values(c.Join)), " "))
	return peer.List{NameOf: func(m peer.Member) string { return c.ListedAs(exportMember(m)) },
		Size: c.BootstrapExpect, ID: strconv.Itoa(c.BootstrapExpect) + " " + peers}
}

// IsMinorityOfList reports whether this node's cluster has at most half of the nodes of Config.ListedAs,
// and never had more. It may then be a stray volume that once ran alone, while the other nodes serve a
// cluster of their own.
func (n *Node) IsMinorityOfList() bool {
	l, members := n.config.nodeList(), len(n.raft.servers())
	return members > 0 && members <= l.Size/2 && n.identity.Get().MajorityOf != l.ID
}

// recordMajorityOfList keeps peer.Record.MajorityOf current. Only the membership loop calls it.
func (n *Node) recordMajorityOfList() {
	l, recorded := n.config.nodeList(), n.identity.Get().MajorityOf
	if recorded == l.ID {
		return
	}
	if len(n.Voters()) <= l.Size/2 {
		l.ID = ""
	}
	if recorded == l.ID {
		return
	}
	if err := n.identity.Update(func(v *peer.Record) { v.MajorityOf = l.ID }); err != nil {
		n.log.Debug("failed to record that the cluster has most of the listed nodes", "error", err)
	}
}
