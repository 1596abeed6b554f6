package cluster

import (
	"context"
	"io"
	"net"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/transport"
)

// StreamKind identifies the purpose of a connection to the Raft port. Kinds below 16 are reserved;
// the rest are available to the application.
type StreamKind uint8

// RefusedError reports that a peer rejected the connection handshake.
type RefusedError struct{ Server, Reason string }

func (e *RefusedError) Error() string { return (*transport.RefusedError)(e).Error() }

// Caller reads the first handshake message of a connection to a Raft port and returns the ID of the
// dialing node. It is meant for proxies between nodes, and also recognizes TLS. The ID is not
// authenticated. read holds all bytes consumed, even on error, so that a proxy can forward them.
func Caller(r io.Reader) (nodeID string, read []byte, err error) { return transport.ReadCaller(r) }

// HandleStream sets the handler for inbound streams of the given kind. Only cluster members are
// admitted. The handler must close the connection.
func (n *Node) HandleStream(kind StreamKind, handler func(from Member, c net.Conn)) {
	var h transport.Handler
	if handler != nil {
		h = func(from peer.Member, c net.Conn) { handler(exportMember(from), c) }
	}
	n.streams.Handle(transport.Kind(kind), h)
}

// DialStream opens a stream of the given kind to the member with the given Raft server ID. If the
// member rejects the handshake, the error wraps a *RefusedError.
func (n *Node) DialStream(ctx context.Context, server string, kind StreamKind) (net.Conn, error) {
	c, err := n.streams.Open(ctx, server, transport.Kind(kind))
	return c, exportDialError(err)
}

// BootsRenewed returns a channel that is signalled when Boots may contain a new boot ID.
func (n *Node) BootsRenewed() <-chan struct{} { return n.streams.BootIDsChanged() }

// Boots returns the boot IDs of this node and of every peer it has connected with since it started,
// by Raft server ID (rule 13).
func (n *Node) Boots() map[string][16]byte { return n.streams.BootIDs() }

// membershipHooks implements transport.Membership without adding exported methods to Node.
type membershipHooks struct{ n *Node }

func (h membershipHooks) Self() peer.Member             { return h.n.self() }
func (h membershipHooks) IsEmpty() bool                 { return h.n.empty.Load() }
func (h membershipHooks) VoterCount() int               { return len(h.n.Voters()) }
func (h membershipHooks) CheckPeer(m peer.Member) error { return h.n.checkPeerLevel(m) }
func (h membershipHooks) Joined()                       { h.n.wakeMembership() }
func (h membershipHooks) Disconnected(server string)    { h.n.crashes.peerDisconnected(server) }
func (h membershipHooks) Superseded(successor string)   { h.n.recordSuccessor(successor) }

func (h membershipHooks) IsMember(server string) bool {
	return h.n.isMember(server) || server != "" && server == h.n.raft.leadership().Server
}

func (h membershipHooks) Outdated(known uint64, seenBy string) {
	h.n.quarantineOutdated(known, seenBy)
}
