package usercheck

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

const (
	streamUser cluster.StreamKind = 25
	timeout                       = 2 * time.Second
)

var errUnconfirmed = errors.New("this node is behind for lack of disk space, and the leader has not " +
	"confirmed that the user is unchanged; use another node")

// Node is the part of *cluster.Node that a Checker uses.
type Node interface {
	LeftBehindBy() (leader string)
	Replayed() bool
	HandleStream(kind cluster.StreamKind, handler func(from cluster.Member, c net.Conn))
	DialStream(ctx context.Context, server string, kind cluster.StreamKind) (net.Conn, error)
}

// Checker compares users with the leader's. A nil Checker never needs to. Safe for concurrent use.
type Checker struct {
	node  Node
	users auth.State
}

// New returns a Checker that also answers other nodes.
func New(node Node, users auth.State) *Checker {
	c := &Checker{node, users}
	node.HandleStream(streamUser, c.serve)
	return c
}

// Leader returns the server that must confirm this node's users, or "" if there is none.
func (c *Checker) Leader() string {
	if c == nil {
		return ""
	}
	return c.node.LeftBehindBy()
}

// Confirm returns an error, which is safe to show to the client, unless the leader has the same record
// of id's user. It does nothing if leader is "".
func (c *Checker) Confirm(ctx context.Context, leader string, id *auth.Identity) error {
	if leader == "" || id.IsToken() || id.IsEmbedded() {
		return nil
	}
	digest := c.digest(id.Name)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := c.node.DialStream(ctx, leader, streamUser)
	if err != nil {
		return errUnconfirmed
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	question := append(binary.BigEndian.AppendUint16(digest[:], uint16(len(id.Name))), id.Name...)
	var same bool
	if _, err := conn.Write(question); err != nil || binary.Read(conn, binary.BigEndian, &same) != nil || !same {
		return errUnconfirmed
	}
	return nil
}

func (c *Checker) serve(_ cluster.Member, conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(timeout))
	_ = binary.Write(conn, binary.BigEndian, c.matches(conn) && c.node.Replayed())
}

// matches reads a question, and reports whether its digest is that of this node's record.
func (c *Checker) matches(question io.Reader) bool {
	var head struct {
		Digest [sha256.Size]byte
		Length uint16
	}
	if binary.Read(question, binary.BigEndian, &head) != nil {
		return false
	}
	name := make([]byte, head.Length)
	_, err := io.ReadFull(question, name)
	return err == nil && c.digest(string(name)) == head.Digest
}

// digest covers the state that decides a user's login and tags. The name "" stands for anonymous
// clients. Releases must agree on the result.
func (c *Checker) digest(name string) [sha256.Size]byte {
	if name == "" {
		if c.users.FeatureLevel() >= fsm.LevelDefaultLogin {
			return c.digest(auth.Guest)
		}
		d := c.users.AccessDefaults()
		return sha256.Sum256(fmt.Appendf(nil, "%t %t", d.NewCluster, d.UsersCreated))
	}
	u, _ := c.users.User(name)
	adoption, _ := c.users.Adoption(name)
	record := fmt.Appendf(nil, "%d %x %x %x %x", u.Number, u.Algorithm, u.Hash, u.Tags, adoption.Hash)
	if login := c.users.DefaultLogins().Current(); login.Hash != "" && (name == login.Name || name == auth.Guest) {
		record = fmt.Appendf(record, " %x %x", login.Name, login.Hash) // it also decides whether guest exists
	}
	return sha256.Sum256(record)
}
