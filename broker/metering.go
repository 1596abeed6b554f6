package broker

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/census"
	"github.com/warrenmq/warren/broker/internal/traffic"
)

// ledger holds the traffic counts of one leadership. The zero value is empty.
type ledger struct {
	recorder traffic.Recorder

	churn census.ClientChurn

	lastChannel atomic.Uint64 // the last value assigned to Channel.serial

	mu       sync.Mutex
	accounts map[uint64]*vhostAccount // by vhost number, which is 0 for sessions without a vhost
	deleted  traffic.Values           // the counts of deleted vhosts
}

// vhostAccount sums the traffic of a vhost's sessions and channels.
type vhostAccount struct {
	traffic.Account
	opened   time.Time // when the first session opened
	sessions int       // open sessions; guarded by the ledger's mu
}

// sessionMeters holds the counts of a session.
type sessionMeters struct {
	account *vhostAccount
	totals  *census.SessionTotals
	// publishes counts the messages that the session submits, with or without a channel.
	publishes traffic.Meter
	socket    atomic.Pointer[clientSocket] // nil unless the front end has called MeterSocket
	closed    bool                         // guarded by the ledger's mu
}

// clientSocket is the network connection of a session.
type clientSocket struct {
	meter    *traffic.Meter
	out      *Outgoing    // nil for a resumable session
	reported atomic.Int64 // what a resumable session's holder last reported as pending
}

// pending returns the number of bytes that wait to be written.
func (c *clientSocket) pending() int {
	if c.out == nil {
		return int(c.reported.Load())
	}
	return c.out.Buffered()
}

// openSession starts to count a new session's traffic.
func (g *ledger) openSession(s *Session) {
	g.mu.Lock()
	defer g.mu.Unlock()
	a := g.accounts[s.Vhost.Number]
	if a == nil {
		if g.accounts == nil {
			g.accounts = map[uint64]*vhostAccount{}
		}
		a = &vhostAccount{opened: s.Connected}
		g.accounts[s.Vhost.Number] = a
	}
	a.sessions++
	s.meters.totals = s.leadership.broker.stats.totals.Of(s.Client.protocol())
	a.OpenAlsoIn(&s.meters.totals.Traffic, &s.meters.publishes)
	if s.meters.account = a; s.countsAsOpened() {
		g.churn.ConnectionsOpened.Add(1)
		s.meters.totals.Churn.ConnectionsOpened.Add(1)
		s.leadership.broker.stats.connectionsOpened.Add(1)
	}
}

// countsAsOpened reports whether what the session opens now is new to its client.
func (s *Session) countsAsOpened() bool { return !s.operator && !s.resuming.Load() }

// countsAsClosed reports whether what the session closes now is closed for its client. A resumable
// connection outlives the leadership.
func (s *Session) countsAsClosed() bool {
	return !s.operator && (s.Client.Node == "" || s.leadership.context.Err() == nil)
}

// closeSession passes a session's counts on to its vhost. It may be called more than once.
func (g *ledger) closeSession(s *Session) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m := &s.meters
	if m.closed {
		return
	}
	m.closed = true
	m.account.sessions--
	m.account.Close(&m.publishes)
	if socket := m.socket.Load(); socket != nil {
		m.account.Close(socket.meter)
	}
	if s.countsAsClosed() {
		g.countClosed(m.totals, 1, 0)
	}
}

func (g *ledger) countClosed(totals *census.SessionTotals, connections, channels int) {
	g.churn.ConnectionsClosed.Add(int64(connections))
	totals.Churn.ConnectionsClosed.Add(int64(connections))
	g.churn.ChannelsClosed.Add(int64(channels))
	totals.Churn.ChannelsClosed.Add(int64(channels))
}

// openChannel starts to count a new channel's traffic.
func (g *ledger) openChannel(ch *Channel) {
	ch.serial, ch.opened = g.lastChannel.Add(1), time.Now()
	m := &ch.session.meters
	if m.account.OpenAlsoIn(&m.totals.Traffic, &ch.meter); ch.session.countsAsOpened() {
		g.churn.ChannelsOpened.Add(1)
		m.totals.Churn.ChannelsOpened.Add(1)
	}
}

// closeChannel passes a channel's counts on to its vhost.
func (g *ledger) closeChannel(ch *Channel) {
	if ch.session.meters.account.Close(&ch.meter); ch.session.countsAsClosed() {
		g.countClosed(ch.session.meters.totals, 0, 1)
	}
}

// vhost returns the counts of a vhost, and when they started. Both are zero if it had no session.
func (g *ledger) vhost(number uint64) (v traffic.Values, since time.Time) {
	a := g.account(number)
	if a == nil {
		return v, since
	}
	return a.Values(), a.opened
}

// account returns the account of a vhost, or nil if it had no session.
func (g *ledger) account(number uint64) *vhostAccount {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.accounts[number]
}

// total returns the counts of all vhosts, including deleted ones.
func (g *ledger) total() traffic.Values {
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
func (g *ledger) dropDeleted(exists map[uint64]bool, listed time.Time) {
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

// MeterSocket adds the counts of the session's network connection to the statistics. out is the
// connection's output buffer. A front end calls it once, before it can call Close.
func (s *Session) MeterSocket(socket *traffic.Socket, out *Outgoing) {
	s.meters.account.OpenAlsoIn(&s.meters.totals.Traffic, &socket.Meter)
	s.meters.socket.Store(&clientSocket{meter: &socket.Meter, out: out})
}

// countPublishes counts messages that the session submits.
func (s *Session) countPublishes(n int) {
	s.leadership.broker.stats.publishes.Add(uint64(n))
	s.meters.publishes.Add(traffic.Publish, n)
}

// publishCounts holds what only a channel's front end knows about its publishes. They are not part
// of the channel's meter, because the vhost receives the session's count of publishes.
type publishCounts struct {
	published   atomic.Int64
	answered    atomic.Int64 // the part of traffic.ConfirmRequested that was confirmed or refused
	uncommitted atomic.Int64
}

// CountPublishes counts n messages that the client has published outside a transaction.
// needConfirms is whether CountConfirms will report their outcome.
func (ch *Channel) CountPublishes(n int, needConfirms bool) {
	if ch.publishes.published.Add(int64(n)); needConfirms {
		ch.meter.Add(traffic.ConfirmRequested, n)
	}
}

// CountConfirms counts the publishes whose outcome the client is told.
func (ch *Channel) CountConfirms(confirmed, refused int) {
	ch.meter.Add(traffic.Confirm, confirmed)
	ch.publishes.answered.Add(int64(confirmed + refused))
}

// CountUnroutable counts a message that reached no queue, and was either returned or dropped.
func (ch *Channel) CountUnroutable(returned bool) {
	if returned {
		ch.session.leadership.broker.Returned()
		ch.meter.Add(traffic.ReturnUnroutable, 1)
	} else {
		ch.meter.Add(traffic.DropUnroutable, 1)
	}
}

// SetUncommitted records the number of publishes in the channel's open transaction.
func (ch *Channel) SetUncommitted(publishes int) { ch.publishes.uncommitted.Store(int64(publishes)) }

// values returns the channel's counts.
func (ch *Channel) values() traffic.Values {
	v := ch.meter.Values()
	v[traffic.Publish] = ch.publishes.published.Load()
	return v
}

// unconfirmed returns the number of publishes that await their confirm.
func (ch *Channel) unconfirmed() int {
	answered := ch.publishes.answered.Load()
	return int(max(ch.meter.Values()[traffic.ConfirmRequested]-answered, 0))
}
