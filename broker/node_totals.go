package broker

import (
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/httpauth"
	"github.com/warrenmq/warren/broker/internal/census"
	"github.com/warrenmq/warren/broker/internal/traffic"
	"github.com/warrenmq/warren/fsm"
)

// nodeTotals counts what this node has done in all its leaderships. The zero value is empty.
type nodeTotals struct {
	protocols [census.Native + 1]protocolTotals
	logins    [census.HTTP + 1]struct{ succeeded, failed atomic.Uint64 }
	ledTerm   atomic.Uint64 // the last term in which this process was the leader

	// queues holds the counters at the end of the last leadership. Only leadership.run uses it.
	queues queueCounters

	mu     sync.Mutex
	churn  fsm.QueueChurn // guarded by mu
	deaths fsm.Deaths     // guarded by mu
}

// protocolTotals counts the sessions of one protocol.
type protocolTotals struct {
	traffic traffic.Account
	routed  atomic.Uint64

	// These counters leave out operator sessions.
	connectionsOpened, connectionsClosed atomic.Int64
	channelsOpened, channelsClosed       atomic.Int64
}

// protocolOf classifies the Protocol of a Client.
func protocolOf(name string) census.Protocol {
	if name == "native" {
		return census.Native
	}
	return census.AMQP
}

func (t *nodeTotals) of(protocol string) *protocolTotals { return &t.protocols[protocolOf(protocol)] }

// countLogin counts a login in which the client presented credentials.
func (t *nodeTotals) countLogin(l *auth.Login, succeeded bool) {
	counts := &t.logins[protocolOf(l.Protocol)]
	if l.Protocol == httpauth.Protocol {
		counts = &t.logins[census.HTTP]
	}
	switch {
	case l.Method == auth.Anonymously:
	case succeeded:
		counts.succeeded.Add(1)
	default:
		counts.failed.Add(1)
	}
}

// countEntry counts the effects of a log entry if this process proposed it, even if it is no longer
// the leader. Every node applies the entry, but no other counts it, and neither does a replay.
func (t *nodeTotals) countEntry(a *fsm.Applied) {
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

// read copies the counters to c.
func (t *nodeTotals) read(c *census.Broker) {
	for i := range t.protocols {
		p, v := &t.protocols[i], &c.Traffic[i]
		*v, c.Routed[i] = p.traffic.Values(), p.routed.Load()
		// Reading the closed counts first keeps them from exceeding the opened ones.
		v[traffic.ConnectionsClosed], v[traffic.ChannelsClosed] = p.connectionsClosed.Load(), p.channelsClosed.Load()
		v[traffic.ConnectionsOpened], v[traffic.ChannelsOpened] = p.connectionsOpened.Load(), p.channelsOpened.Load()
	}
	for i := range t.logins {
		c.Logins[i] = census.Logins{Succeeded: t.logins[i].succeeded.Load(), Failed: t.logins[i].failed.Load()}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	c.Churn, c.Deaths = t.churn, t.deaths
}
