// Package sessioninfo fetches the report on an AMQP 1.0 connection's sessions from the node that has
// its socket. The leader knows neither its links nor its windows.
//
// Each request has its own stream, which carries one JSON value in each direction.
package sessioninfo

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

const (
	streamSessions cluster.StreamKind = 29

	timeout         = 5 * time.Second
	maxRequestBytes = 64 << 10
	maxReportBytes  = 32 << 20
)

// Node reaches the other nodes. *cluster.Node implements it.
type Node interface {
	Self() cluster.Member
	Members() []cluster.Member
	HandleStream(cluster.StreamKind, func(cluster.Member, net.Conn))
	DialStream(ctx context.Context, server string, kind cluster.StreamKind) (net.Conn, error)
}

type request struct {
	Connection string `json:"connection"`
	User       string `json:"user"`
}

// Service answers the requests of other nodes, and sends this node's. It is safe for concurrent use.
type Service struct {
	node  Node
	local func(connection, user string) []byte
}

// New serves the reports that local returns, which are JSON.
func New(node Node, local func(connection, user string) []byte) *Service {
	s := &Service{node, local}
	node.HandleStream(streamSessions, s.serve)
	return s
}

func (s *Service) serve(_ cluster.Member, c net.Conn) {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(timeout))
	var r request
	if json.NewDecoder(io.LimitReader(c, maxRequestBytes)).Decode(&r) == nil {
		_, _ = c.Write(s.local(r.Connection, r.User)) // the other node reports a failure
	}
}

// Fetch returns a node's report on a user's connection. The error is errors.ErrUnsupported if the node
// runs an older release.
func (s *Service) Fetch(ctx context.Context, nodeID, connection, user string) ([]byte, error) {
	if nodeID == s.node.Self().NodeID {
		return s.local(connection, user), nil
	}
	members := s.node.Members()
	i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.NodeID == nodeID })
	if i < 0 {
		return nil, errors.New("it is not a member of the cluster")
	}
	if members[i].Commands < fsm.LevelSessionInfo {
		return nil, errors.ErrUnsupported
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := s.node.DialStream(ctx, members[i].Server, streamSessions)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if err := json.NewEncoder(c).Encode(request{connection, user}); err != nil {
		return nil, err
	}
	var report json.RawMessage
	err = json.NewDecoder(io.LimitReader(c, maxReportBytes)).Decode(&report)
	return report, err
}
