package transport

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

const (
	// gossipDialDelay is how long the advertised address is tried alone. It covers a DNS lookup.
	gossipDialDelay = 50 * time.Millisecond
	// gossipDialTimeout bounds the attempt at gossip's address, which may be the outdated one.
	gossipDialTimeout = time.Second
	// gossipCheckTimeout is how long gossip's address may delay the detection of a crash.
	gossipCheckTimeout = 250 * time.Millisecond
)

// resolvingNetwork is a Network that resolves names with DNS, whose answers may be outdated.
type resolvingNetwork interface {
	// Alternative returns address with the IP address of hint in place of its name, or "" if dialing
	// that would add nothing.
	Alternative(address, hint string) string
}

// greeted is an outbound connection after its handshake, or the reason why there is none.
type greeted struct {
	conn    net.Conn
	welcome welcome
	err     error
}

// connectEither calls connect for a member's advertised address and, if that fails or is slow, for
// the one that gossip reports. The first complete handshake wins, because an outdated address may
// belong to another node. If both fail, the error is that of the advertised address, unless the
// member itself refused at the other.
func connectEither(ctx context.Context, network Network, m peer.Member, connect func(context.Context, string) greeted) greeted {
	names, ok := network.(resolvingNetwork)
	if !ok {
		return connect(ctx, m.Raft)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first greeted
	firstDone := make(chan struct{})
	go func() {
		defer close(firstDone)
		first = connect(ctx, m.Raft)
		if first.err == nil {
			cancel()
		}
	}()
	select {
	case <-firstDone:
	case <-time.After(gossipDialDelay):
	}
	address := names.Alternative(m.Raft, m.Gossip)
	if address == "" || ctx.Err() != nil {
		<-firstDone
		return first
	}
	limited, stop := context.WithTimeout(ctx, gossipDialTimeout)
	defer stop()
	second := connect(limited, address)
	_, refused := errors.AsType[*RefusedError](second.err)
	answered := second.err == nil || refused && second.welcome.From.Member().Server == m.Server
	if answered {
		cancel()
	}
	<-firstDone
	if first.err != nil && answered {
		return second
	}
	if second.err == nil {
		_ = second.conn.Close()
	}
	return first
}

// acceptsAtGossipAddress reports whether gossip knows another address for a member's Raft port than
// DNS does, and that address accepts connections.
func acceptsAtGossipAddress(ctx context.Context, network Network, m peer.Member) bool {
	names, ok := network.(resolvingNetwork)
	if !ok {
		return false
	}
	address := names.Alternative(m.Raft, m.Gossip)
	if address == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, gossipCheckTimeout)
	defer cancel()
	c, err := network.Dial(ctx, address)
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}
