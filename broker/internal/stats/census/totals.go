package census

import (
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// Totals counts what a node has done in all its leaderships. The zero value is empty. Safe for
// concurrent use.
type Totals struct {
	sessions [protocols.Count]SessionTotals
	logins   [protocols.Count]struct{ succeeded, failed atomic.Uint64 }
	ledTerm  atomic.Uint64 // the last term in which this process was the leader

	mu     sync.Mutex
	churn  fsm.QueueChurn // guarded by mu
	deaths fsm.Deaths     // guarded by mu
}

// SessionTotals counts the sessions of one protocol.
type SessionTotals struct {
	Traffic traffic.Account
	Routed  atomic.Uint64
	Churn   ClientChurn
}

// ClientChurn counts opened and closed connections and channels. It leaves out operator sessions.
type ClientChurn struct {
	ConnectionsOpened, ConnectionsClosed atomic.Int64
	ChannelsOpened, ChannelsClosed       atomic.Int64
}

// Read copies the counters to v.
func (c *ClientChurn) Read(v *traffic.Values) {
	// Reading the closed counts first keeps them from exceeding the opened ones, except by the
	// connections that another leader opened.
	v[traffic.ConnectionsClosed], v[traffic.ChannelsClosed] = c.ConnectionsClosed.Load(), c.ChannelsClosed.Load()
	v[traffic.ConnectionsOpened], v[traffic.ChannelsOpened] = c.ConnectionsOpened.Load(), c.ChannelsOpened.Load()
}

// Of returns the counters for the sessions of a protocol.
func (t *Totals) Of(p protocols.Protocol) *SessionTotals { return &t.sessions[p.TrafficCountsAs()] }

// CountLogin counts a login in which the client presented credentials.
func (t *Totals) CountLogin(p protocols.Protocol, succeeded bool) {
	counts := &t.logins[p.LoginsCountAs()]
	if succeeded {
		counts.succeeded.Add(1)
	} else {
		counts.failed.Add(1)
	}
}

// Lead records that this process is the leader in a term.
func (t *Totals) Lead(term uint64) { t.ledTerm.Store(term) }

// CountEntry counts the effects of a log entry if this process proposed it, even if it is no longer
// the leader. Every node applies the entry, but no other counts it, and neither does a replay.
func (t *Totals) CountEntry(a *fsm.Applied) {
	if a.Term != t.ledTerm.Load() || a.Churn == (fsm.QueueChurn{}) && a.Deaths == (fsm.Deaths{}) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.churn.Declared += a.Churn.Declared
	t.churn.Created += a.Churn.Created
	t.churn.Deleted += a.Churn.Deleted
	t.deaths.Add(&a.Deaths)
}

// CountRedeclaration counts a queue declaration that needed no log entry.
func (t *Totals) CountRedeclaration() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.churn.Declared++
}

// Read copies the counters to c.
func (t *Totals) Read(c *Broker) {
	for p := range protocols.Count {
		from, to := &t.sessions[p], &c.byProtocol[p]
		to.Traffic, to.Routed = from.Traffic.Values(), from.Routed.Load()
		from.Churn.Read(&to.Traffic)
		to.Logins = Logins{Succeeded: t.logins[p].succeeded.Load(), Failed: t.logins[p].failed.Load()}
	}
	for p := range c.Traffic {
		c.Traffic[p], c.Routed[p] = c.byProtocol[p].Traffic, c.byProtocol[p].Routed
	}
	for p := range c.Logins {
		c.Logins[p] = c.byProtocol[p].Logins
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	c.Churn, c.Deaths = t.churn, t.deaths
}
