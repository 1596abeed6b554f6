package history

import (
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// maxPerKind limits how many violations of one kind are kept.
const maxPerKind = 4

// History records the events that clients observe. It checks each event as it is recorded, and the
// whole run in [History.Finish]. It is safe for concurrent use.
type History struct {
	start time.Time

	mu           sync.Mutex // guards the fields below
	rules        map[string]Rules
	messages     map[string]*message
	clockSet     time.Time             // time of the last ClockSet call, or zero
	order        map[orderKey]int      // publish number of the message most recently delivered for the first time
	marked       map[markedKey]int     // see Rules.MaxMarked
	starved      map[string]starvation // by queue; see Rules.Awaited
	transactions map[string][]string   // message IDs by transaction name
	record       io.Writer             // event log; may be nil
	onViolation  func(string)          // called for the first few violations of each kind; may be nil
	violations   []string
	perKind      map[string]int // violation count by format string
	counts       Counts
}

// orderKey identifies a sequence of messages whose first deliveries must be in publish order.
type orderKey struct {
	consumer, queue, publisher string
	level                      uint8
}

// markedKey identifies the deliveries from one queue on one connection.
type markedKey struct {
	consumer, queue string
	opened          time.Time
}

// Rules describe how a queue's expected behaviour differs from that of a plain queue, which
// delivers in order and keeps each message until it is acknowledged.
type Rules struct {
	Dead      string // name of this queue's dead-letter queue
	Lossy     bool   // messages may expire or be dropped without being dead-lettered
	Unordered bool   // first deliveries need not be in publish order
	Once      bool   // the queue deduplicates messages, and is consumed only at the end of the run
	Refuses   bool   // the queue may reject publishes
	Awaited   bool   // a consumer is always waiting, so deliveries must continue while confirms do

	// Life, if not zero, is the message TTL of a queue that dead-letters only on expiry. No message
	// may be dead-lettered earlier.
	Life time.Duration

	// MaxMarked, if not zero, is how many messages that no client has received before may arrive as
	// redelivered on one connection.
	MaxMarked int
}

// Counts holds the number of events of each kind in a history.
type Counts struct {
	Published    int `json:"published"`
	Confirmed    int `json:"confirmed"`
	Refused      int `json:"refused"`
	Delivered    int `json:"delivered"`
	Redelivered  int `json:"redelivered"`
	Acked        int `json:"settled"` // acks and rejects known to be applied
	Transactions int `json:"transactions"`
	Emptied      int `json:"queues_emptied"`
	Abandoned    int `json:"queues_abandoned"` // queues that clients left for the broker to delete
}

// message is the record of one published message.
type message struct {
	id        string
	publisher string
	number    int
	queues    []string // the queues that the message is routed to
	confirmed bool
	refused   bool
	settles   [2]string // queue and ID of the message acknowledged in the same transaction
	published time.Time // recorded just before the publish was sent
	due       time.Time // earliest allowed delivery
	level     uint8     // priority
	copies    []*queued
}

// queued is the state of one message in one queue.
type queued struct {
	queue        string
	deliveries   int
	firstSeen    time.Time // time of the first delivery
	firsts       int       // number of deliveries that were not marked as redelivered
	settling     bool      // a client sent an ack or reject that removes the message without dead-lettering it
	removedAt    time.Time // when the message was known to have left the queue, or zero
	cause        string    // the event that removed the message from the queue
	deadLettered bool      // the message was rejected or dead-lettered
}

// New returns an empty history. Event times are relative to this call.
func New() *History {
	return &History{start: time.Now(), rules: map[string]Rules{}, messages: map[string]*message{}, order: map[orderKey]int{},
		transactions: map[string][]string{}, perKind: map[string]int{}, marked: map[markedKey]int{},
		starved: map[string]starvation{}}
}

// Record writes every event to w, one per line, to help find the cause of a violation. It must be
// called before any event is recorded.
func (h *History) Record(w io.Writer) { h.record = w }

// Tell sets a function that is called as soon as a violation is found, for the first few of each
// kind. f must not use the history. Tell must be called before any event is recorded.
func (h *History) Tell(f func(violation string)) { h.onViolation = f }

// Note adds a line to the event log set by [History.Record].
func (h *History) Note(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.note(format, args...)
}

// note writes a line to the event log, ignoring write errors. The caller holds mu.
func (h *History) note(format string, args ...any) {
	if h.record != nil {
		fmt.Fprintf(h.record, "%.4f "+format+"\n", append([]any{time.Since(h.start).Seconds()}, args...)...)
	}
}

// Queue sets the rules of a queue. Call it before publishing to the queue. Plain queues need no
// call.
func (h *History) Queue(name string, r Rules) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rules[name] = r
}

func (h *History) violation(format string, args ...any) {
	h.note("VIOLATION "+format, args...)
	h.perKind[format]++
	if h.perKind[format] > maxPerKind {
		return
	}
	what := fmt.Sprintf(format, args...)
	h.violations = append(h.violations, fmt.Sprintf("%9.4fs ", time.Since(h.start).Seconds())+what)
	if h.onViolation != nil {
		h.onViolation(what)
	}
}

// Violation records a violation that the caller has detected.
func (h *History) Violation(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.violation(format, args...)
}

// Violated reports whether any violation has been recorded so far.
func (h *History) Violated() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.violations) > 0
}

// Publishing records a publish before it is sent, and returns the message's ID. publisher
// identifies one channel, and number must increase with each publish on that channel.
func (h *History) Publishing(publisher string, number int, queues ...string) (id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	id = fmt.Sprintf("%s.%d", publisher, number)
	h.messages[id] = &message{id: id, publisher: publisher, number: number, queues: queues, published: time.Now()}
	h.counts.Published++
	h.note("%s is published to %v", id, queues)
	return id
}

// Confirmed records a publisher confirm. A message may be confirmed more than once.
func (h *History) Confirmed(id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.note("%s is confirmed", id)
	if m := h.messages[id]; !m.confirmed {
		m.confirmed = true
		h.counts.Confirmed++
		h.checkProgress(m)
	}
}

// Routed checks the number of queues that a confirm reported for a message.
func (h *History) Routed(id string, routed uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m := h.messages[id]; int(routed) != len(m.queues) {
		h.violation("message %s was confirmed as routed to %d queues, but should have been routed to %v", id, routed, m.queues)
	}
}

// Delayed records the earliest time at which a message may be delivered. Call it before the message
// is sent.
func (h *History) Delayed(id string, due time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.messages[id].due = due
}

// ClockSet records that the broker's clock may have jumped. Messages published before this call are
// exempt from the checks for early delivery and early expiry.
func (h *History) ClockSet() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.note("the broker's clock may have jumped")
	h.clockSet = time.Now()
}

// ClockSetAt returns the time of the last call of ClockSet, or zero.
func (h *History) ClockSetAt() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.clockSet
}

// Ranked records a message's priority. Order is only checked among messages of equal priority. Call
// it before the message is sent.
func (h *History) Ranked(id string, level uint8) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.messages[id].level = level
}

// Refused records that the broker rejected a publish.
func (h *History) Refused(id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.messages[id]
	h.refuse(m)
	if !h.mayRefuse(m) {
		h.violation("message %s was refused, but none of its queues %v may refuse messages", id, m.queues)
	}
}

// mayRefuse reports whether a message is routed to a queue that may reject it.
func (h *History) mayRefuse(m *message) bool {
	return slices.ContainsFunc(m.queues, func(queue string) bool { return h.rules[queue].Refuses })
}

func (h *History) refuse(m *message) {
	h.note("%s is refused", m.id)
	m.refused = true
	h.counts.Refused++
	for _, c := range m.copies {
		if c.deliveries > 0 {
			h.violation("message %s was refused after it had been delivered from queue %s", m.id, c.queue)
		}
	}
}

// Emptied counts a queue that was purged or deleted. abandoned is the number of queues that the
// client left for the broker to delete.
func (h *History) Emptied(abandoned int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.counts.Emptied++
	h.counts.Abandoned += abandoned
}

// Transaction records a transaction that publishes ids, before it is sent. settles holds the queue
// and ID of the message that it acknowledges, if any.
func (h *History) Transaction(name string, settles [2]string, ids ...string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.transactions[name] = ids
	h.note("transaction %s publishes %v and acknowledges %v", name, ids, settles)
	for _, id := range ids {
		h.messages[id].settles = settles
	}
	h.counts.Transactions++
}

// Committed records that the broker confirmed a transaction.
func (h *History) Committed(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.note("transaction %s is committed", name)
	for _, id := range h.transactions[name] {
		m := h.messages[id]
		m.confirmed = true
		h.counts.Confirmed++
		h.ack(m.settles)
	}
}

// RolledBack records that a transaction was never committed, so it must have no effect.
func (h *History) RolledBack(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rollBack(name)
}

// TransactionRefused records that the broker rejected a transaction.
func (h *History) TransactionRefused(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rollBack(name)
	if !slices.ContainsFunc(h.transactions[name], func(id string) bool { return h.mayRefuse(h.messages[id]) }) {
		h.violation("transaction %s was refused, but none of its queues may refuse messages", name)
	}
}

func (h *History) rollBack(name string) {
	for _, id := range h.transactions[name] {
		h.refuse(h.messages[id])
	}
}

// Delivered records and checks a delivery. consumer identifies one subscription on one connection.
// opened is when that network connection was opened, or zero if unknown.
func (h *History) Delivered(consumer, queue, id string, redelivered bool, opened time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.note("%s is delivered from %s to %s, whose connection was opened at %.4f; redelivered %t", id, queue, consumer, opened.Sub(h.start).Seconds(), redelivered)
	m := h.messages[id]
	if m == nil || !h.leadsTo(m, queue) {
		h.violation("queue %s delivered %q, which was never published to it", queue, id)
		return
	}
	c := m.inQueue(queue)
	c.deliveries++
	h.counts.Delivered++
	delete(h.starved, queue)
	if m.refused {
		h.violation("message %s, which was refused, was delivered from queue %s", id, queue)
	}
	if early := time.Until(m.due); early > 0 && m.published.After(h.clockSet) {
		h.violation("message %s was delivered from queue %s %v too early", id, queue, early)
	}
	if !c.removedAt.IsZero() && opened.After(c.removedAt) {
		h.violation("message %s of queue %s, whose %s was known at %.4fs, was delivered to %s on a "+
			"connection opened at %.4fs (redelivered %t)",
			id, queue, c.cause, c.removedAt.Sub(h.start).Seconds(), consumer, opened.Sub(h.start).Seconds(), redelivered)
	}
	if c.deliveries == 1 {
		c.firstSeen = time.Now()
		h.ack(m.settles)
		h.recordDeadLetter(m, queue)
	}
	// A failover can make even a deduplicating queue deliver a message again, but with the
	// redelivered flag. A repeat without the flag is a duplicate.
	if h.rules[queue].Once && c.deliveries > 1 && !redelivered {
		h.violation("message %s was in queue %s more than once", id, queue)
	}
	if redelivered {
		h.counts.Redelivered++
		if c.deliveries == 1 {
			h.checkMarked(markedKey{consumer, queue, opened})
		}
		return
	}
	// A delivery without the redelivered flag must be the message's first. As an exception, a
	// client may read an old leader's first delivery after the new leader's redelivery, but not on
	// a connection that was opened after that redelivery.
	c.firsts++
	if c.firsts > 1 || c.deliveries > 1 && opened.After(c.firstSeen) {
		h.violation("message %s of queue %s was delivered to %s without the redelivered flag, but that was delivery %d", id, queue, consumer, c.deliveries)
	}
	h.checkOrder(consumer, queue, m)
}

// checkMarked counts a first delivery that is marked as redelivered.
func (h *History) checkMarked(key markedKey) {
	if limit := h.rules[key.queue].MaxMarked; limit > 0 {
		h.marked[key]++
		if h.marked[key] == limit+1 {
			h.violation("queue %s marked more than %d first deliveries to %s as redelivered", key.queue, limit, key.consumer)
		}
	}
}

// checkOrder checks that a first delivery is in publish order.
func (h *History) checkOrder(consumer, queue string, m *message) {
	if h.rules[queue].Unordered {
		return
	}
	key := orderKey{consumer, queue, m.publisher, m.level}
	if last := h.order[key]; m.number <= last {
		h.violation("queue %s delivered message %s to %s after number %d of the same publisher", queue, m.id, consumer, last)
	}
	h.order[key] = m.number
}

// leadsTo reports whether a message can reach a queue, directly or by dead-lettering.
func (h *History) leadsTo(m *message, queue string) bool {
	return slices.ContainsFunc(m.queues, func(from string) bool { return from == queue || h.rules[from].Dead == queue })
}

// recordDeadLetter records that a message delivered from the dead-letter queue dead has left its
// original queue, and checks that this was legitimate.
func (h *History) recordDeadLetter(m *message, dead string) {
	for _, from := range m.queues {
		if h.rules[from].Dead != dead {
			continue
		}
		c := m.inQueue(from)
		if age := time.Since(m.published); age < h.rules[from].Life && m.published.After(h.clockSet) {
			h.violation("message %s expired in queue %s after only %v", m.id, from, age)
		}
		if !c.removedAt.IsZero() && !c.deadLettered {
			h.violation("message %s was delivered from queue %s as a dead letter, though its %s in queue %s was known", m.id, dead, c.cause, from)
		}
		c.markRemoved("dead-lettering", true)
	}
}

// Settling records an acknowledgement or rejection outside a transaction, before it is sent.
// Without such a record, a delivered message is expected to be redelivered.
func (h *History) Settling(queue, id string, rejects bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !rejects || h.rules[queue].Dead == "" {
		h.lookup(queue, id).settling = true
	}
}

// Acked records that the broker confirmed an acknowledgement.
func (h *History) Acked(queue, id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ack([2]string{queue, id})
}

// Rejected records that the broker confirmed a rejection.
func (h *History) Rejected(queue, id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.counts.Acked++
	h.note("%s of %s is known to be rejected", id, queue)
	h.lookup(queue, id).markRemoved("rejection", true)
}

func (h *History) ack(of [2]string) {
	if of[0] == "" {
		return
	}
	if c := h.lookup(of[0], of[1]); c.removedAt.IsZero() {
		c.markRemoved("acknowledgement", false)
		h.counts.Acked++
		h.note("%s of %s is known to be acknowledged", of[1], of[0])
	}
}

func (c *queued) markRemoved(why string, deadLettered bool) {
	if c.removedAt.IsZero() {
		c.removedAt, c.cause, c.deadLettered = time.Now(), why, deadLettered
	}
}

// lookup returns the state of a message in a queue. For an unknown ID, which Delivered has already
// reported as a violation, it returns a throwaway value.
func (h *History) lookup(queue, id string) *queued {
	if m := h.messages[id]; m != nil {
		return m.inQueue(queue)
	}
	return &queued{}
}

// inQueue returns the message's state in a queue, creating it if necessary.
func (m *message) inQueue(queue string) *queued {
	for _, c := range m.copies {
		if c.queue == queue {
			return c
		}
	}
	c := &queued{queue: queue}
	m.copies = append(m.copies, c)
	return c
}
