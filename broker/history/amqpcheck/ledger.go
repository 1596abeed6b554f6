package amqpcheck

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history"
)

// ledger checks the messages of the shared queues across connections. It is safe for concurrent
// use.
//
// A client cannot know that the broker has already given up its connection. Two deliveries that
// exclude each other are therefore only a conflict at first. The ledger asks both connections to
// prove that they are still served, and it is a violation if both do.
type ledger struct {
	history *history.History

	mu        sync.Mutex // guards the fields below, and all messages and claims once they are recorded
	messages  map[string]*message
	groups    map[string][]*claim // unsettled deliveries by message group
	order     map[orderKey]int    // highest publish number delivered
	conflicts []conflict
}

// orderKey identifies messages of one publishing channel that must be delivered in order: those of
// a group, or those that one channel gets from a queue.
type orderKey struct{ queue, publisher, groupOrChannel string }

// message is the record of a message published to a shared queue.
type message struct {
	id, queue, publisher string
	number               int    // increases with each publish of the publisher
	group                string // goes to one consumer at a time; may be ""

	tx         *transaction // may be nil
	enqueued   bool         // confirmed, committed or delivered
	refused    bool         // nacked or rolled back
	seen       bool         // delivered
	seenFirst  bool         // delivered without the redelivered flag
	settled    bool         // an acknowledgement or rejection may have removed it
	claims     []*claim     // deliveries that were not requeued
	responders []*conn      // connections that sent a direct reply to it
}

// claim is a delivery from a shared queue.
type claim struct {
	delivery
	conn    *conn
	channel string
	due     time.Time // when the script settles it; not used by the ledger

	message *message
	final   bool // its acknowledgement or rejection is known to be committed
}

// transaction acknowledges one delivery and publishes messages.
type transaction struct {
	acknowledges *claim
	publishes    []*message
}

// conflict is a pair of deliveries of which at most one can belong to a served connection.
type conflict struct {
	at             time.Time
	earlier, later *claim
	what           string
}

func newLedger(h *history.History) *ledger {
	return &ledger{history: h, messages: map[string]*message{}, groups: map[string][]*claim{}, order: map[orderKey]int{}}
}

// publishing records a message before it is sent.
func (l *ledger) publishing(m *message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.messages[m.id] = m
}

// answered records a confirm, or else a nack or rollback.
func (l *ledger) answered(m *message, accepted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if accepted {
		m.enqueued = true
	} else {
		m.refused = true
	}
}

// begin records a transaction before it is sent.
func (l *ledger) begin(acknowledges *claim, publishes ...*message) *transaction {
	l.mu.Lock()
	defer l.mu.Unlock()
	tx := &transaction{acknowledges, publishes}
	for _, m := range publishes {
		m.tx = tx
	}
	return tx
}

// commit records a commit-ok.
func (l *ledger) commit(tx *transaction) {
	l.mu.Lock()
	defer l.mu.Unlock()
	tx.applied()
}

// applied records that one effect of the transaction was observed, which implies all of them.
func (tx *transaction) applied() {
	for _, m := range tx.publishes {
		m.enqueued = true
	}
	tx.acknowledges.final, tx.acknowledges.message.settled = true, true
}

// delivered records and checks a delivery.
func (l *ledger) delivered(queue string, c *claim) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.messages[c.id]
	if m == nil || m.queue != queue {
		l.history.Violation("queue %s delivered %q, which was never published to it", queue, c.id)
		c.message = &message{}
		return
	}
	c.message = m
	if !c.redelivered && m.seenFirst {
		l.history.Violation("DUPLICATE: message %s was delivered twice without the redelivered flag, now to %s", m.id, c.channel)
	}
	l.checkOrder(c)
	m.enqueued, m.seen, m.seenFirst = true, true, m.seenFirst || !c.redelivered
	if m.tx != nil {
		m.tx.applied()
	}
	for _, other := range m.claims {
		l.conflict(other, c, "DUPLICATE: message "+m.id)
	}
	m.claims = append(m.claims, c)
	if m.group == "" {
		return
	}
	for _, other := range l.groups[m.group] {
		if other.channel != c.channel {
			l.conflict(other, c, fmt.Sprintf("group %s (messages %s and %s)", m.group, other.id, m.id))
		}
	}
	l.groups[m.group] = append(l.groups[m.group], c)
}

// checkOrder checks the first delivery of a message. Outside a group, a redelivery is exempt even
// if no client saw the message before, because it may have gone to a connection that was lost.
func (l *ledger) checkOrder(c *claim) {
	m := c.message
	key := orderKey{m.queue, m.publisher, m.group}
	if m.group == "" {
		key.groupOrChannel = c.channel
	}
	if m.seen || m.group == "" && c.redelivered {
		return
	}
	if last := l.order[key]; m.number < last {
		l.history.Violation("REORDERED: queue %s delivered message %s to %s after number %d of the same publisher", m.queue, m.id, c.channel, last)
	}
	l.order[key] = m.number
}

func (l *ledger) conflict(earlier, later *claim, what string) {
	l.history.Note("conflict: %s goes to %s while %s has it", what, later.channel, earlier.channel)
	l.conflicts = append(l.conflicts, conflict{time.Now(), earlier, later, what})
	signal(earlier.conn.doubted)
	signal(later.conn.doubted)
}

// acknowledging records an acknowledgement or rejection before it is sent.
func (l *ledger) acknowledging(c *claim) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.message.settled = true
	l.leaveGroup(c)
}

// committed records that acknowledgements or rejections are known to be committed.
func (l *ledger) committed(claims []*claim) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range claims {
		c.final = true
	}
}

// release records a requeue before it is requested.
func (l *ledger) release(c *claim) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.message.claims = without(c.message.claims, c)
	l.leaveGroup(c)
}

func (l *ledger) leaveGroup(c *claim) {
	l.groups[c.message.group] = without(l.groups[c.message.group], c)
}

func without(claims []*claim, c *claim) []*claim {
	return slices.DeleteFunc(claims, func(other *claim) bool { return other == c })
}

// replying records a direct reply to a request before it is sent.
func (l *ledger) replying(c *claim) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.message.responders = append(c.message.responders, c.conn)
}

// replyMayBeLost reports whether a connection that answered the request was lost.
func (l *ledger) replyMayBeLost(request *message) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(request.responders, func(c *conn) bool { return c.lost.Load() })
}

// progress returns how many of a queue's messages must still be acknowledged, and how many were
// delivered. It scans all messages.
func (l *ledger) progress(queue string) (pending int, seen uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.messages {
		if m.queue == queue && m.enqueued && !m.settled {
			pending++
		}
		if m.queue == queue && m.seen {
			seen++
		}
	}
	return pending, seen
}

// finish runs the final checks, after all connections have ended.
func (l *ledger) finish() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.conflicts {
		if c.earlier.validAt(c.at) && c.later.validAt(c.at) {
			l.history.Violation("%s went to %s (tag %d) while %s (tag %d) held or had acknowledged it, and the broker kept serving both",
				c.what, c.later.channel, c.later.tag, c.earlier.channel, c.earlier.tag)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(l.messages)) {
		switch m := l.messages[id]; {
		case m.refused && m.seen:
			l.history.Violation("message %s was nacked or rolled back, but was delivered from queue %s", id, m.queue)
		case m.enqueued && !m.settled:
			l.history.Violation("LOST: message %s entered queue %s and was never acknowledged, but is gone (delivered: %t)", id, m.queue, m.seen)
		}
	}
}

// validAt reports whether the broker still honoured the delivery at the given time.
func (c *claim) validAt(t time.Time) bool { return c.final || c.conn.aliveAt(t) }
