package broker

import (
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
)

// Each client socket uses a file descriptor, and a node that runs out of them can neither write its
// log nor reach its peers. Config.MaxSockets therefore limits them. At the limit, pre-handshake
// connections are closed in favor of new ones.

// Enter reserves the given number of sockets for a client, until Leave is called with the same
// number. It returns false if the limit is reached, and the caller must then reject the client.
func (b *Broker) Enter(sockets int) bool {
	if b.sockets.Add(int64(sockets)) <= int64(b.config.MaxSockets) || b.preHandshake.CloseOldest() {
		// If a connection was closed in its favor, its socket is released shortly.
		return true
	}
	b.Leave(sockets)
	b.Rejected()
	b.socketShares.RecordRefusal()
	b.socketWarning.Warn(b.log, "rejected a client because the socket limit is reached; raise the open file limit (ulimit -n, LimitNOFILE)",
		"most", b.config.MaxSockets)
	return false
}

// ClaimSocket charges the socket of a client that has logged in to its vhost or, if that is "", to its
// user, until release is called. It fails with Overloaded if the free sockets are reserved for others.
func (b *Broker) ClaimSocket(vhost, user string) (release func(), err error) {
	tenant := fairshare.TenantOf(vhost, user)
	if err := b.socketShares.Take(tenant); err != nil {
		b.Rejected()
		b.socketWarning.Warn(b.log, "rejected a client near the socket limit; raise the open file limit (ulimit -n, LimitNOFILE)",
			"error", err)
		return nil, errorf(Overloaded, "OVERLOADED - %v; close connections or use another node", err)
	}
	return func() { b.socketShares.Add(tenant, -1) }, nil
}

// Shortages describes the shared resources that clients of this node wait for or were recently
// refused, and what holds them, in one sentence each.
func (b *Broker) Shortages() []string {
	list := b.socketShares.Shortages()
	if l := b.serving(); l != nil {
		list = slices.Concat(list, l.sessionShares.Shortages(), l.uploads.Shortages())
		backlogged := l.proposer.Backlogged(time.Second)
		for _, v := range b.machine.Vhosts() {
			if slices.Contains(backlogged, v.Number) {
				list = append(list, fmt.Sprintf("publishes of vhost %q wait until its messages are written to disk", v.Name))
			}
		}
	}
	return list
}

// Leave releases the sockets that Enter reserved.
func (b *Broker) Leave(sockets int) { b.sockets.Add(-int64(sockets)) }

// Await registers a connection that has not completed its handshake. Until Greeted is called, it
// may be closed in favor of a newer one.
func (b *Broker) Await(c net.Conn) {
	if b.preHandshake.Add(c) {
		b.Rejected()
	}
}

// Greeted records that a connection passed to Await has completed its handshake or was closed.
func (b *Broker) Greeted(c net.Conn) { b.preHandshake.Remove(c) }

// Sockets returns the number of sockets that clients of this node use, and Config.MaxSockets.
func (b *Broker) Sockets() (used, limit int) { return int(b.sockets.Load()), b.config.MaxSockets }
