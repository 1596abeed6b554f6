// Package metering measures one leadership: the traffic of its sessions and vhosts, and the state of
// its queues and streams. Its only goroutine is the caller of Sampler.Run.
package metering

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/stats/census"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

// Ledger holds the traffic counts of one leadership. The zero value is empty. Safe for concurrent use.
type Ledger struct {
	churn      census.ClientChurn
	redeclared atomic.Int64

	lastChannel atomic.Uint64 // the last result of OpenChannel

	mu       sync.Mutex
	accounts map[uint64]*vhostAccount // by vhost number, which is 0 for sessions without a vhost
	deleted  traffic.Values           // the counts of deleted vhosts
}

// vhostAccount sums the traffic of a vhost's sessions and channels.
type vhostAccount struct {
	traffic.Account
	opened   time.Time // when the first session opened
	sessions int       // open sessions; guarded by the Ledger's mu
}

// Session holds the counts of a session.
type Session struct {
	Totals *census.SessionTotals
	// Publishes counts the messages that the session submits, with or without a channel.
	Publishes traffic.Meter

	account *vhostAccount
	socket  atomic.Pointer[Socket]
	closed  bool // guarded by the Ledger's mu
}

// Socket is the network connection of a session.
type Socket struct {
	Meter    *traffic.Meter
	Out      *connio.Outgoing // nil for a resumable session
	Reported atomic.Int64     // what a resumable session's holder last reported as pending

	earlier traffic.Values // the counts of the session's former connections
}

// Values returns the counts of all connections that the session has had.
func (s *Socket) Values() traffic.Values {
	v := s.Meter.Values()
	v.Add(&s.earlier)
	return v
}

// Pending returns the number of bytes that wait to be written.
func (s *Socket) Pending() int {
	if s.Out == nil {
		return int(s.Reported.Load())
	}
	return s.Out.Buffered()
}

// SetSocket adds the counts of the session's connection. Call it before CloseSession, and again if
// the session moves to another connection.
func (s *Session) SetSocket(socket *Socket) {
	s.account.OpenAlsoIn(&s.Totals.Traffic, socket.Meter)
	if former := s.Socket(); former != nil {
		socket.earlier = former.Values()
		defer s.account.Close(former.Meter)
	}
	s.socket.Store(socket)
}

// Socket returns nil unless SetSocket has been called.
func (s *Session) Socket() *Socket { return s.socket.Load() }

// OpenSession starts to count a session's traffic in its vhost and in totals. Here and below, churn
// is whether the change counts as an opened or closed object.
func (g *Ledger) OpenSession(s *Session, vhost uint64, connected time.Time, totals *census.SessionTotals, churn bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	a := g.accounts[vhost]
	if a == nil {
		if g.accounts == nil {
			g.accounts = map[uint64]*vhostAccount{}
		}
		a = &vhostAccount{opened: connected}
		g.accounts[vhost] = a
	}
	a.sessions++
	s.account, s.Totals = a, totals
	a.OpenAlsoIn(&totals.Traffic, &s.Publishes)
	if churn {
		g.churn.ConnectionsOpened.Add(1)
		totals.Churn.ConnectionsOpened.Add(1)
	}
}

// CloseSession passes a session's counts on to its vhost. It may be called more than once.
func (g *Ledger) CloseSession(s *Session, churn bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.closed {
		return
	}
	s.closed = true
	s.account.sessions--
	s.account.Close(&s.Publishes)
	if socket := s.Socket(); socket != nil {
		s.account.Close(socket.Meter)
	}
	if churn {
		g.CountClosed(s.Totals, 1, 0)
	}
}

// OpenChannel starts to count a channel's traffic, and returns a number that is unique in the Ledger.
func (g *Ledger) OpenChannel(s *Session, meter *traffic.Meter, churn bool) (serial uint64) {
	s.account.OpenAlsoIn(&s.Totals.Traffic, meter)
	if churn {
		g.churn.ChannelsOpened.Add(1)
		s.Totals.Churn.ChannelsOpened.Add(1)
	}
	return g.lastChannel.Add(1)
}

// CloseChannel passes a channel's counts on to its vhost.
func (g *Ledger) CloseChannel(s *Session, meter *traffic.Meter, churn bool) {
	s.account.Close(meter)
	if churn {
		g.CountClosed(s.Totals, 0, 1)
	}
}

// CountLate lets count add the traffic of a closed session, unless its vhost has no account.
func (g *Ledger) CountLate(vhost uint64, totals *census.SessionTotals, count func(*traffic.Meter)) {
	if a := g.account(vhost); a != nil {
		var meter traffic.Meter
		a.OpenAlsoIn(&totals.Traffic, &meter)
		count(&meter)
		a.Close(&meter)
	}
}

// CountClosed counts closed connections and channels.
func (g *Ledger) CountClosed(totals *census.SessionTotals, connections, channels int) {
	g.churn.ConnectionsClosed.Add(int64(connections))
	totals.Churn.ConnectionsClosed.Add(int64(connections))
	g.churn.ChannelsClosed.Add(int64(channels))
	totals.Churn.ChannelsClosed.Add(int64(channels))
}

// CountRedeclaration counts a queue declaration that needed no log entry.
func (g *Ledger) CountRedeclaration(totals *census.Totals) {
	g.redeclared.Add(1)
	totals.CountRedeclaration()
}

// Vhost returns the counts of a vhost, and when they started. Both are zero if it had no session.
func (g *Ledger) Vhost(number uint64) (v traffic.Values, since time.Time) {
	a := g.account(number)
	if a == nil {
		return v, since
	}
	return a.Values(), a.opened
}

// account returns the account of a vhost, or nil if it had no session.
func (g *Ledger) account(number uint64) *vhostAccount {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.accounts[number]
}

// total returns the counts of all vhosts, including deleted ones.
func (g *Ledger) total() traffic.Values {
	g.mu.Lock()
	sum, accounts := g.deleted, make([]*vhostAccount, 0, len(g.accounts))
	for _, a := range g.accounts {
		accounts = append(accounts, a)
	}
	g.mu.Unlock()
	for _, a := range accounts {
		v := a.Values()
		sum.Add(&v)
	}
	g.churn.Read(&sum)
	return sum
}

// dropDeleted frees the accounts that have no session and whose vhost was deleted. exists holds the
// numbers of the vhosts at some time after listed.
func (g *Ledger) dropDeleted(exists map[uint64]bool, listed time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for number, a := range g.accounts {
		if a.sessions == 0 && !exists[number] && a.opened.Before(listed) {
			v := a.Values()
			g.deleted.Add(&v)
			delete(g.accounts, number)
		}
	}
}
