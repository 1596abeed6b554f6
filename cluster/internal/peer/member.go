package peer

import (
	"fmt"
	"strings"

	"github.com/vmihailenco/msgpack/v5"
)

// Member describes one node as gossip and handshakes advertise it. The fields mean the same as
// those of cluster.Member.
type Member struct {
	NodeID    string
	Server    string // Raft server ID
	ClusterID string
	Raft      string // address of the Raft port
	Gossip    string // gossip address
	Clients   Addresses
	Version   string
	Commands  uint16 // highest supported feature level
	Empty     bool   // the node has no Raft state yet
	Boots     uint64 // boot counter
}

// Addresses are a node's client addresses.
type Addresses struct{ Native, AMQP, HTTP string }

// NodeID returns the node ID part of a Raft server ID.
func NodeID(server string) string {
	id, _, _ := strings.CutLast(server, "@")
	return id
}

// WireMember is the encoding of a Member in gossip, handshakes and status replies. It is a msgpack
// array to fit memberlist's 512-byte limit, so its fields cannot change.
type WireMember struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack            struct{} `msgpack:",as_array"` //nolint:unused // read by msgpack
	NodeID, Incarnation string
	ClusterID           string
	Raft, Gossip        string
	Native, AMQP, HTTP  string
	Version             string
	Commands            uint16
	Empty               bool
	Boots               uint64
}

// ToWire converts a member to its wire form.
func ToWire(m Member) WireMember {
	w := WireMember{NodeID: m.NodeID, ClusterID: m.ClusterID, Raft: m.Raft, Gossip: m.Gossip, Native: m.Clients.Native,
		AMQP: m.Clients.AMQP, HTTP: m.Clients.HTTP, Version: m.Version, Commands: m.Commands, Empty: m.Empty, Boots: m.Boots}
	if len(m.Server) > len(m.NodeID) {
		w.Incarnation = m.Server[len(m.NodeID)+1:]
	}
	return w
}

// Member converts the wire form back to a Member.
func (w WireMember) Member() Member {
	return Member{
		NodeID: w.NodeID, Server: w.NodeID + "@" + w.Incarnation, ClusterID: w.ClusterID,
		Raft: w.Raft, Gossip: w.Gossip, Clients: Addresses{w.Native, w.AMQP, w.HTTP},
		Version: w.Version, Commands: w.Commands, Empty: w.Empty, Boots: w.Boots,
	}
}

// EncodeMember encodes a member as gossip metadata.
func EncodeMember(m Member) ([]byte, error) { return msgpack.Marshal(ToWire(m)) }

// DecodeMember decodes gossip metadata.
func DecodeMember(b []byte) (Member, error) {
	var w WireMember
	if err := msgpack.Unmarshal(b, &w); err != nil {
		return Member{}, fmt.Errorf("decode gossip metadata: %w", err)
	}
	return w.Member(), nil
}
