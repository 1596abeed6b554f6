// Package defaultlogin has the cluster store the default user's login from a node's settings. A
// follower sends it to the leader, so that it does not matter which node leads. Only the hash of the
// password leaves the node.
package defaultlogin

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

const (
	streamLogin cluster.StreamKind = 40

	pollInterval    = 100 * time.Millisecond // while there is no leader, or the feature level is too low
	retryInterval   = time.Second            // after an attempt, which computes a slow hash
	timeout         = 5 * time.Second
	maxCommandBytes = 16 << 10
)

// Node is the part of *cluster.Node that a Storer uses.
type Node interface {
	Leadership() cluster.Leadership
	Barrier(ctx context.Context) error
	HandleStream(kind cluster.StreamKind, handler func(from cluster.Member, c net.Conn))
	DialStream(ctx context.Context, server string, kind cluster.StreamKind) (net.Conn, error)
}

// Proposer applies a command on the leader. It fails on other nodes.
type Proposer func(context.Context, fsm.Command) (fsm.Result, error)

// Storer stores the logins of this node and, while it leads, those of others. Safe for concurrent use.
type Storer struct {
	Node         Node
	Users        *auth.Directory
	FeatureLevel func() uint16
	Propose      Proposer
	Logger       *slog.Logger
}

// Serve begins to accept the logins of other nodes.
func (s *Storer) Serve() {
	s.Node.HandleStream(streamLogin, func(from cluster.Member, conn net.Conn) {
		defer conn.Close() // tells the follower to read the result from its state
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		_ = conn.SetDeadline(time.Now().Add(timeout))
		var c fsm.SetDefaultLogin
		if json.NewDecoder(io.LimitReader(conn, maxCommandBytes)).Decode(&c) == nil {
			s.apply(ctx, s.Propose, &c, from.NodeID)
		}
	})
}

// StoreAsLeader stores this node's login before a new leader serves clients. Run repeats a failed attempt.
func (s *Storer) StoreAsLeader(ctx context.Context, propose Proposer) {
	if s.FeatureLevel() < fsm.LevelDefaultLogin {
		return
	}
	if c, _ := s.Users.NewDefaultLogin(ctx); c != nil {
		s.apply(ctx, propose, c, s.Node.Leadership().Leader.NodeID)
	}
}

func (s *Storer) apply(ctx context.Context, propose Proposer, c *fsm.SetDefaultLogin, node string) {
	if s.FeatureLevel() < fsm.LevelDefaultLogin {
		return
	}
	if r, _ := propose(ctx, c); r.Created {
		s.Logger.Info("stored the default user's login from a node's settings", "audit", "user.default",
			"name", c.Name, "from", node)
	} else if r.Code != fsm.OK {
		s.Logger.Warn("cannot store the default user's login", "from", node, "error", r.Message)
	}
}

// Run returns once the cluster knows this node's login, or when ctx ends.
func (s *Storer) Run(ctx context.Context) {
	for next := time.Duration(0); ; {
		select {
		case <-time.After(next):
		case <-ctx.Done():
			return
		}
		if next = pollInterval; s.FeatureLevel() < fsm.LevelDefaultLogin || s.Node.Leadership().Server == "" {
			continue
		}
		next = retryInterval
		c, err := s.newLogin(ctx)
		if c != nil {
			s.offer(ctx, c)
			c, err = s.newLogin(ctx)
		}
		if errors.Is(err, auth.ErrReplacedLogin) {
			s.Logger.Warn("ignoring --default-password", "reason", err)
			return
		}
		if c == nil && err == nil {
			return
		}
	}
}

// newLogin compares this node's login with the leader's state.
func (s *Storer) newLogin(ctx context.Context) (*fsm.SetDefaultLogin, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := s.Node.Barrier(ctx); err != nil {
		return nil, err
	}
	return s.Users.NewDefaultLogin(ctx)
}

// offer has the leader apply a command, and waits until it has done so or failed.
func (s *Storer) offer(ctx context.Context, c *fsm.SetDefaultLogin) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	at := s.Node.Leadership()
	if at.Local {
		s.apply(ctx, s.Propose, c, at.Leader.NodeID)
		return
	}
	conn, err := s.Node.DialStream(ctx, at.Server, streamLogin)
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if json.NewEncoder(conn).Encode(c) == nil {
		_, _ = io.Copy(io.Discard, conn)
	}
}
