package gossip

import (
	"fmt"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

const (
	maxMeta        = memberlist.MetaMaxSize // bytes
	clusterIDBytes = 16
)

// encodeMeta encodes a member within memberlist's size limit. Until the member fits, it omits the
// version, then the gossip address, and then the client addresses. memberlist has its own field for
// the gossip address, and every handshake on the Raft port carries the whole member.
func encodeMeta(self peer.Member) ([]byte, error) {
	meta, err := peer.EncodeMember(self)
	if err != nil {
		return nil, err
	}
	size := len(meta)
	if self.ClusterID == "" {
		size += clusterIDBytes // reserve space for the cluster ID, which is added on joining
	}
	switch {
	case size <= maxMeta:
		return meta, nil
	case self.Version != "":
		self.Version = ""
	case self.Gossip != "":
		self.Gossip = ""
	case self.Clients != peer.Addresses{}:
		self.Clients = peer.Addresses{}
	default:
		return nil, fmt.Errorf("gossip metadata is %d bytes, but the limit is %d: use shorter IDs and addresses",
			size, maxMeta)
	}
	return encodeMeta(self)
}
