package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
)

// MaxDescription limits the bytes of a node's description, which must fit in one reply.
const MaxDescription = 3072

// SetDescription sets the function that answers [Node.Describe] for this node. The cluster does not
// interpret its result, which must not exceed MaxDescription bytes. It is called concurrently.
func (n *Node) SetDescription(describe func() []byte) { n.description.Store(&describe) }

// Describe asks the member with the given Raft server ID for its description. The error wraps
// [errors.ErrUnsupported] if the member is running but has none, as in an older release.
func (n *Node) Describe(ctx context.Context, server string) ([]byte, error) {
	r, err := n.sendRequest(ctx, server, request{Op: opDescribe})
	if r.Error != "" {
		return nil, fmt.Errorf("%w: %s", errors.ErrUnsupported, r.Error)
	}
	return r.extension.Description, err
}

func (n *Node) describeReply() (r reply) {
	if describe := n.description.Load(); describe == nil {
		r.Error = "the node has no description"
	} else if r.extension.Description = (*describe)(); len(r.extension.Description) > MaxDescription {
		r = reply{Error: "the node's description is too long"}
	}
	return r
}

// Certificate returns the certificate that this node presents to other nodes, or nil if TLS is off.
func (n *Node) Certificate() *tls.Certificate {
	if t := n.config.TLS; t.Mode != TLSOff && t.Certificate != nil {
		return t.Certificate()
	}
	return nil
}
