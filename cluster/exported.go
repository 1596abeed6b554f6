package cluster

import (
	"errors"
	"time"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/transport"
)

// This file maps between the released types of this package and those of its internal packages.

func exportMember(m peer.Member) Member {
	return Member{
		NodeID: m.NodeID, Server: m.Server, ClusterID: m.ClusterID,
		Raft: m.Raft, Gossip: m.Gossip, Clients: Addresses(m.Clients),
		Version: m.Version, Commands: m.Commands, Empty: m.Empty, Boots: m.Boots,
	}
}

// importMember converts a Member to the internal type. It drops Voter and Leader, which are never
// gossiped.
func importMember(m Member) peer.Member {
	return peer.Member{
		NodeID: m.NodeID, Server: m.Server, ClusterID: m.ClusterID,
		Raft: m.Raft, Gossip: m.Gossip, Clients: peer.Addresses(m.Clients),
		Version: m.Version, Commands: m.Commands, Empty: m.Empty, Boots: m.Boots,
	}
}

// discovery is the Discovery interface with the internal type peer.Member in place of Member.
type discovery interface {
	Members() []peer.Member
	Changed() <-chan struct{}
	Update(self peer.Member) error
	Leave(timeout time.Duration) error
	Close() error
}

// customDiscovery adapts the Discovery from Config.Discovery to the discovery interface.
type customDiscovery struct{ Discovery }

func (d customDiscovery) Members() []peer.Member {
	var members []peer.Member
	for _, m := range d.Discovery.Members() {
		members = append(members, importMember(m))
	}
	return members
}

func (d customDiscovery) Update(self peer.Member) error {
	return d.Discovery.Update(exportMember(self))
}

// exportDialError makes errors.As find a *RefusedError in place of the transport's own type. The
// error's text is unchanged.
func exportDialError(err error) error {
	if refused, ok := errors.AsType[*transport.RefusedError](err); ok {
		return &dialError{text: err.Error(), cause: (*RefusedError)(refused)}
	}
	return err
}

type dialError struct {
	text  string
	cause error
}

func (e *dialError) Error() string { return e.text }
func (e *dialError) Unwrap() error { return e.cause }
