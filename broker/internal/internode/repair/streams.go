package repair

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"time"

	"github.com/warrenmq/warren/cluster"
)

const (
	peerTimeout = 2 * time.Second // a peer that is far ahead has no hash for the index either
	peerPoll    = 20 * time.Millisecond
)

var errNoHash = errors.New("the peer has no hash for that index, or uses another hash version")

func (r *Repairer) fetchState(ctx context.Context, server string) error {
	defer r.machine.Keep()()
	r.awaitPeer(ctx, server)
	dial, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	c, err := r.node.DialStream(dial, server, streamExport)
	if err != nil {
		return err
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	return r.machine.Replace(idleConn{c})
}

// awaitPeer lets a peer apply what this node has applied, because an older state cannot be brought up
// to date. Without that, a busy leader would never be repaired.
func (r *Repairer) awaitPeer(ctx context.Context, server string) {
	index, _ := r.machine.Applied()
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(peerPoll) {
		if _, err := r.askHash(ctx, server, index); !errors.Is(err, errNoHash) {
			return
		}
	}
}

// idleConn fails a read or write after idleTimeout. A transfer that makes progress may take any
// time.
type idleConn struct{ conn net.Conn }

func (c idleConn) Read(b []byte) (int, error) {
	_ = c.conn.SetReadDeadline(time.Now().Add(idleTimeout))
	return c.conn.Read(b)
}

func (c idleConn) Write(b []byte) (int, error) {
	_ = c.conn.SetWriteDeadline(time.Now().Add(idleTimeout))
	return c.conn.Write(b)
}

// serveExport sends this node's whole state to a peer.
func (r *Repairer) serveExport(from cluster.Member, c net.Conn) {
	defer c.Close()
	if _, err := r.machine.ExportToPeer(idleConn{c}); err != nil {
		r.log.Warn("failed to send the state to another node", "to", from.NodeID, "error", err)
	}
}

// hashAt returns this node's state hash after the entry at index. A node that knows it lacks
// messages reports no hash.
func (r *Repairer) hashAt(index uint64) (hash uint64, ok bool) {
	if _, missing := r.machine.Damaged(); missing {
		return 0, false
	}
	return r.machine.HashAt(index)
}

// serveHash reads an 8-byte index and replies with a 1-byte hash version and the 8-byte state hash.
// The version is 0 if the hash is unknown.
func (r *Repairer) serveHash(_ cluster.Member, c net.Conn) {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(hashTimeout))
	var q [8]byte
	if _, err := io.ReadFull(c, q[:]); err != nil {
		return
	}
	var answer [9]byte
	if hash, ok := r.hashAt(binary.BigEndian.Uint64(q[:])); ok {
		answer[0] = byte(r.machine.HashVersion())
		binary.BigEndian.PutUint64(answer[1:], hash)
	}
	_, _ = c.Write(answer[:])
}

func (r *Repairer) askHash(ctx context.Context, server string, index uint64) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, hashTimeout)
	defer cancel()
	c, err := r.node.DialStream(ctx, server, streamHash)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(hashTimeout))
	var answer [9]byte
	if _, err := c.Write(binary.BigEndian.AppendUint64(nil, index)); err != nil {
		return 0, err
	}
	if _, err := io.ReadFull(c, answer[:]); err != nil {
		return 0, err
	}
	if answer[0] != byte(r.machine.HashVersion()) {
		// One of the nodes may not have applied a feature level change yet.
		return 0, errNoHash
	}
	return binary.BigEndian.Uint64(answer[1:]), nil
}
