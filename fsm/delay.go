package fsm

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/warrenmq/warren/fsm/internal/digest"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/table"
)

// A delayed message waits in its vhost's delay queue and is routed when it is due, using the
// bindings that exist at that time. The delay queue has no name, so clients cannot refer to it. It
// is created for the first delayed message and deleted with the vhost.

// delayHeader is the name x-delay as encoded in a field table, with its length prefix.
var delayHeader = []byte("\x07x-delay")

// delayOf returns the message's delay in ms, or 0 if it has no valid delay.
func delayOf(properties []byte) int64 {
	if !table.HasHeaders(properties) || !bytes.Contains(properties, delayHeader) {
		return 0
	}
	if ms, ok := parseDelay(table.Headers(properties, nil)); ok && ms > 0 && ms <= maxPeriod {
		return ms
	}
	return 0
}

// parseDelay returns the value of the x-delay header, which may be an integer, a float or a string.
func parseDelay(fields []table.Field) (ms int64, ok bool) {
	f := table.Find(fields, "x-delay")
	if f == nil {
		return 0, false
	}
	if ms, ok = f.Integer(); ok {
		return ms, true
	}
	if x, ok := f.Float(); ok {
		return int64(x), x > -maxPeriod && x <= maxPeriod
	}
	if f.Tag == 'S' || f.Tag == 'x' {
		ms, err := strconv.ParseInt(string(f.Value), 10, 64)
		return ms, err == nil
	}
	return 0, false
}

// negateDelay returns the properties with the x-delay header negated, which shows that the
// message's delay is over.
func negateDelay(properties []byte) []byte {
	fields := table.Headers(properties, nil)
	ms, ok := parseDelay(fields)
	if !ok {
		return properties
	}
	var encoded []byte
	for i := range fields {
		if f := &fields[i]; f.Name == "x-delay" {
			encoded = table.AppendLong(encoded, f.Name, -ms)
		} else {
			encoded = f.Append(encoded)
		}
	}
	return table.WithHeaders(properties, encoded)
}

// checkDelayedType validates the x-delayed-type argument of an x-delayed-message exchange. The
// error texts match those of RabbitMQ's plugin.
func (s *state) checkDelayedType(kind string, arguments []table.Field) Result {
	if kind != delayedMessage {
		return Result{}
	}
	f := table.Find(arguments, "x-delayed-type")
	if f == nil || f.Tag != 'S' && f.Tag != 'x' {
		return refuse(PreconditionFailed, "Invalid argument, 'x-delayed-type' must be an existing exchange type")
	}
	if string(f.Value) == delayedMessage {
		return refuse(PreconditionFailed, "Invalid argument, 'x-delayed-message' can't be used for 'x-delayed-type'")
	}
	return s.checkExchangeType(string(f.Value))
}

// isDelayQueue reports whether q is a vhost's internal queue of delayed messages.
func (q *queue) isDelayQueue() bool { return q.name == "" }

// countDelayQueues returns the number of vhosts that have a delay queue.
func (s *state) countDelayQueues() (n int) {
	for _, v := range s.vhosts {
		if v.delayed != nil {
			n++
		}
	}
	return n
}

// initDelayQueue makes q the delay queue of its vhost.
func (s *state) initDelayQueue(q *queue) {
	q.vhost.delayed = q
	q.alwaysPersistent = true // delayed messages survive a whole-cluster restart regardless of delivery mode
	q.messages.EnableSchedule()
}

// delay stores a published message in the vhost's delay queue for ms milliseconds and returns that
// queue.
func (s *state) delay(e *exchange, p *Publish, ms int64) *queue {
	q := e.vhost.delayed
	if q == nil {
		q = &queue{number: s.nextNumber(), vhost: e.vhost, durable: true, unusedSince: s.clock}
		s.insertQueue(q)
	}
	body := p.Body
	if p.Upload != 0 {
		body = s.upload(p.Session, p.Upload).body()
	}
	s.appendDelayed(q, e.name, p, body, ms)
	s.countDelayed(e.vhost, e.name, 1)
	s.recordSeen(e.window, p.Properties)
	s.counters.delayed++
	s.touch(q)
	return q
}

// appendDelayed appends a message that is due in ms milliseconds to the delay queue q.
func (s *state) appendDelayed(q *queue, exchange string, p *Publish, body []byte, ms int64) {
	c := s.newContent(len(body))
	*c = msgstore.Content{Exchange: exchange, RoutingKey: p.RoutingKey, Properties: p.Properties,
		Body: body, ID: [2]uint64{s.index, s.entry.position}}
	s.entry.position++
	c.Hash = c.Digest()
	q.messages.Append(c, max(s.clock, 1)+ms)
	s.enqueuedBytes += c.MemorySize()
}

// wouldDrop reports whether q is full and would refuse a message whose delay is over without
// dead-lettering it. The message would be lost, because no publisher is waiting for the refusal.
func (q *queue) wouldDrop(properties []byte, body uint64, now int64) bool {
	dies := q.rules.overflow == rejectDead && q.rules.deadLetter
	return !dies && !q.hasCapacity(1, body) && !q.window.has(properties, now)
}

// retryBytesPerMS limits the rate, in body bytes per ms, at which delayed messages are retried.
const retryBytesPerMS = 8 << 10

// retryDelay returns the additional delay in ms for a message whose destination is full. Each retry
// passes through the log, so the delay grows with the backlog to keep retries below 1,000 messages
// and 8 MiB per second.
func (q *queue) retryDelay() int64 {
	return int64(max(1000, q.messages.Len(), q.messages.Bytes()/retryBytesPerMS))
}

// countDelayed adds n to the number of delayed messages published to an exchange. Each message adds
// the same amount to the state hash.
func (s *state) countDelayed(v *vhost, exchange string, n int) {
	now := v.delayedByExchange[exchange] + uint64(n)
	if now == 0 {
		delete(v.delayedByExchange, exchange)
	} else {
		v.delayedByExchange[exchange] = now
	}
	s.sum += uint64(n) * v.delayedDigest(exchange)
}

func (v *vhost) delayedDigest(exchange string) uint64 {
	return digest.String(digest.Mix(digest.SeedDelayed, v.number), exchange)
}

func (s *state) applyRelease(c *Release) Result {
	p := &c.Message
	if p.Upload != 0 {
		defer s.dropUpload(p.Session, p.Upload)
	}
	q := s.queues[c.Queue]
	if q == nil || !q.isDelayQueue() {
		return Result{}
	}
	if !q.messages.IsDue(c.Sequence, s.clock) {
		return Result{}
	}
	body := p.Body
	if p.Upload != 0 {
		u := s.upload(p.Session, p.Upload)
		if u == nil || u.received != u.total {
			return refuse(PreconditionFailed, "upload %d is incomplete", p.Upload)
		}
		body = u.body()
	}
	var queues []*queue
	e := q.vhost.exchanges[p.Exchange]
	if e != nil {
		queues = s.router.route(e, p.RoutingKey, p.Properties)
	}
	if slices.ContainsFunc(queues, func(q *queue) bool { return q.wouldDrop(p.Properties, uint64(len(body)), s.clock) }) {
		s.appendDelayed(q, p.Exchange, p, body, q.retryDelay())
		q.messages.Remove(c.Sequence)
		q.messages.PruneSchedule()
		s.touch(q)
		return Result{Messages: 1}
	}
	routed := uint32(len(queues))
	if routed == 0 {
		s.counters.releasedUnrouted++
	}
	if len(s.windows) > 0 {
		queues, _ = s.filterDuplicates(queues, p.Properties, uint64(len(body)))
		s.enforceDedupLimit()
	}
	if len(queues) > 0 {
		m := s.newContent(len(body))
		properties := negateDelay(p.Properties)
		*m = msgstore.Content{Exchange: e.name, RoutingKey: p.RoutingKey, Properties: properties, Body: body,
			ID: [2]uint64{s.index, s.entry.position}, Transient: table.IsTransient(properties)}
		m.Hash = m.Digest()
		refused, _ := s.enqueue(queues, m) // a queue that refuses here dead-letters the message
		s.counters.routed += uint64(len(queues) - refused)
		routed -= uint32(refused)
	}
	s.entry.position++
	s.counters.released++
	q.messages.Remove(c.Sequence)
	q.messages.PruneSchedule()
	if q.vhost.delayedByExchange[p.Exchange] > 0 {
		s.countDelayed(q.vhost, p.Exchange, -1)
	}
	s.touch(q)
	return Result{Messages: 1, Routed: routed}
}

// Delaying returns, in ascending order, the numbers of the internal queues that hold delayed
// messages due at time now, in Unix ms.
func (m *Machine) Delaying(now int64) (numbers []uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.state.delayedMessages == 0 {
		return nil
	}
	for _, v := range m.state.vhosts {
		if q := v.delayed; q != nil && q.messages.HasDue(now) {
			numbers = append(numbers, q.number)
		}
	}
	slices.Sort(numbers)
	return numbers
}

// ReadDelayed returns the messages of a delay queue that are due at batch clock now, earliest
// first. It stops at count messages or the given bytes of bodies, but returns at least one message
// if there is one. Properties are as published, including BCC, and Expires holds the due time.
// Errors are the same as for Read.
func (m *Machine) ReadDelayed(number uint64, now int64, count, bytes int) (out []Message, err error) {
	var listed []msgstore.Message
	err = m.listAndLoad(number, &listed, func(q *queue) (loads []msgstore.PendingRead) {
		listed, loads = q.messages.ListDue(now, count, bytes)
		return loads
	})
	return fromStoreMessages(listed), err
}

// Delayed returns the number of delayed messages in a vhost, keyed by the exchange they were
// published to.
func (m *Machine) Delayed(vhost uint64) map[string]uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := m.state.vhosts[vhost]
	if v == nil || len(v.delayedByExchange) == 0 {
		return nil
	}
	counts := make(map[string]uint64, len(v.delayedByExchange))
	for exchange, n := range v.delayedByExchange {
		counts[exchange] = n
	}
	return counts
}
