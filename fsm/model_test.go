package fsm

import (
	"bytes"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// model is a reference implementation of the state machine using plain slices and maps. It is slow,
// but simple enough to serve as a specification.
type model struct {
	index, position uint64
	term            uint64
	clock           int64
	cluster, leader string
	featureLevel    uint16
	number          uint64
	vhosts          []*modelVhost
	exchanges       []*modelExchange // ascending by number
	queues          []*modelQueue    // ascending by number
	draining        []*modelQueue    // deleted queues whose messages still await dead-lettering
	bindings        []*modelBinding
	producers       map[modelProducerKey]*modelProducer
	uploads         map[modelUpload][]byte
	totals          map[modelUpload]uint64
	records         map[Session]*SessionRecord
	boots           []MemberBoot
	cursor          dropCursor
	counters        counters
	grown, deleted  map[uint64]bool
	checked         bool // the current command already checked that its messages fit
	unprompted      bool // no client has sent the messages of the current command
	recovery        string
	policies        []*modelPolicy
	access          modelAccess
}

type modelVhost struct {
	number          uint64
	name            string
	delayed         *modelQueue // shared by all exchanges below feature level 3; may be nil
	delayByExchange bool
	defaultType     string
	maxQueues       int // -1 means unlimited

	maxBytes, maxExchanges, maxBindings int // -1 means unlimited
}

type modelExchange struct {
	number                        uint64
	vhost                         *modelVhost
	name, kind, routes, alternate string
	declaredAlternate             string // the alternate exchange set by the arguments
	policy, operator              string
	durable, autoDelete, internal bool
	arguments                     []byte
	window, cache                 modelWindow
	delayed                       *modelQueue // nil before the first delayed message
}

type modelQueue struct {
	number                                  uint64
	vhost                                   *modelVhost
	name                                    string
	durable, exclusive, autoDelete, keepAll bool
	expires                                 int64 // x-expires in ms; -1 means never
	retry                                   bool  // retry after 10, 20, 40, 70 ms
	policy, secondPolicy, operator          string
	delivery                                DeliveryRules
	arguments                               []byte
	owner                                   Session
	mark, redeliveryMark, last              uint64
	hadConsumer, inUse                      bool
	since                                   int64
	ttl, limit                              int64 // message TTL in ms and delivery limit; -1 means none
	length, bytes                           int64 // limits on ready messages; -1 if unlimited
	overflow                                string
	pendingClaims                           uint64
	dead                                    bool // dead letters go to amq.fanout
	keep                                    bool // dead letters are retained until a queue accepts them
	live, dying                             []modelMessage
	window                                  modelWindow
	step                                    modelStep
	modelGuards
}

type modelMessage struct {
	Message
	transient bool
	reason    Reason
	claimed   bool
	identity  string       // the value by which the queue detects duplicates of this message, if any
	orphaned  bool         // the message is delayed, and its exchange was deleted
	history   []modelDeath // newest first
	arrived   int64        // arrival time; negated if the queue's TTL was 0 on arrival
	ttl       int64        // the queue's TTL on arrival; -1 if none
	step      int          // number of the modelStep in which the message arrived; 0 if the queue had a TTL

	annotations map[string]string // also merged into Properties
}

type modelDeath struct {
	queue  string
	reason Reason
}

type modelBinding struct {
	source    *modelExchange
	exchange  *modelExchange
	queue     *modelQueue
	key       string
	arguments []byte
}

type modelProducer struct {
	highest uint64
	seen    map[uint64]uint32
	partly  map[uint64]bool // the sequences that some queues refused
	used    int64
}

type modelUpload struct {
	session Session
	number  uint64
}

func newModel() *model {
	m := &model{producers: map[modelProducerKey]*modelProducer{}, uploads: map[modelUpload][]byte{}, totals: map[modelUpload]uint64{}}
	m.access, m.records = newModelAccess(), map[Session]*SessionRecord{}
	m.putVhost("/")
	return m
}

func (m *model) next() uint64 { m.number++; return m.number }

func (m *model) putVhost(name string) {
	v := &modelVhost{number: m.next(), name: name, maxQueues: -1, maxBytes: -1, maxExchanges: -1, maxBindings: -1}
	m.vhosts = append(m.vhosts, v)
	for _, e := range [][2]string{{"", "direct"}, {"amq.direct", "direct"}, {"amq.fanout", "fanout"}, {"amq.headers", "headers"},
		{"amq.match", "headers"}, {"amq.rabbitmq.trace", "topic"}, {"amq.topic", "topic"}} {
		m.exchanges = append(m.exchanges, &modelExchange{number: m.next(), vhost: v, name: e[0], kind: e[1], routes: e[1], durable: true, internal: strings.HasSuffix(e[0], "trace")})
	}
}

// findFirst returns the first element that satisfies the predicate, or nil.
func findFirst[T any](list []*T, fits func(*T) bool) *T {
	if i := slices.IndexFunc(list, fits); i >= 0 {
		return list[i]
	}
	return nil
}

func (m *model) vhost(number uint64) *modelVhost {
	return findFirst(m.vhosts, func(v *modelVhost) bool { return v.number == number })
}

func (m *model) exchange(v *modelVhost, name string) *modelExchange {
	return findFirst(m.exchanges, func(e *modelExchange) bool { return e.vhost == v && e.name == name })
}

func (m *model) queue(v *modelVhost, name string) *modelQueue {
	return findFirst(m.queues, func(q *modelQueue) bool { return q.vhost == v && q.name == name })
}

func (m *model) queueByNumber(number uint64) *modelQueue {
	return findFirst(m.queues, func(q *modelQueue) bool { return q.number == number })
}

func (m *model) removeBinding(b *modelBinding) {
	i := slices.Index(m.bindings, b)
	if i < 0 {
		return
	}
	m.bindings = slices.Delete(m.bindings, i, i+1)
	if b.source.autoDelete && !slices.ContainsFunc(m.bindings, func(o *modelBinding) bool { return o.source == b.source }) {
		m.removeExchange(b.source)
	}
}

func (m *model) removeExchange(e *modelExchange) {
	i := slices.Index(m.exchanges, e)
	if i < 0 {
		return
	}
	m.exchanges = slices.Delete(m.exchanges, i, i+1)
	m.discardDelayed(e)
	for _, b := range slices.Clone(m.bindings) {
		if b.source == e || b.exchange == e {
			m.removeBinding(b)
		}
	}
}

func (m *model) removeQueue(q *modelQueue) {
	i := slices.Index(m.queues, q)
	m.queues = slices.Delete(m.queues, i, i+1)
	m.counters.discarded += uint64(len(q.live))
	if len(q.dying) > 0 {
		rest := *q
		rest.live, rest.overflow = nil, ""
		m.draining = append(m.draining, &rest)
		m.configureQueue(&rest)
	}
	m.deleted[q.number] = true
	for _, b := range slices.Clone(m.bindings) {
		if b.queue == q {
			m.removeBinding(b)
		}
	}
}

// checkPublish returns the code with which a publish is refused, or OK. highest is the producer's
// highest sequence.
func (m *model) checkPublish(p *Publish, highest uint64) Code {
	v := m.vhost(p.Vhost)
	if v == nil {
		return NotFound
	}
	e := m.exchange(v, p.Exchange)
	switch {
	case e == nil:
		return NotFound
	case e.internal:
		return AccessRefused
	case len(p.Producer) > 0 && highest >= ProducerWindow && p.Sequence < highest-ProducerWindow:
		return SequenceTooOld
	case bytes.Contains(p.Properties, encodeTable("CC", "text")):
		return PreconditionFailed
	}
	if p.Upload != 0 {
		key := modelUpload{p.Session, p.Upload}
		if body, ok := m.uploads[key]; !ok || uint64(len(body)) != m.totals[key] {
			return PreconditionFailed
		}
	}
	return OK
}

func (m *model) publish(p *Publish) Result {
	key := modelUpload{p.Session, p.Upload}
	upload := m.uploads[key]
	if p.Upload != 0 {
		defer m.dropUpload(key)
	}
	known := m.producers[m.producerKey(p)]
	first, highest := m.history(p)
	if old := highest >= ProducerWindow && p.Sequence < highest-ProducerWindow; first != nil && !old {
		if known != nil {
			known.used = m.clock
		}
		m.counters.duplicates++
		r := Result{Duplicate: true, Routed: first.seen[p.Sequence]}
		if first.partly[p.Sequence] {
			r.Code = QueueFull
		}
		return r
	}
	if code := m.checkPublish(p, highest); code != OK {
		return Result{Code: code}
	}
	e := m.exchange(m.vhost(p.Vhost), p.Exchange)
	if m.checkDuplicate(&e.window, p) {
		m.record(known, p, 1)
		return Result{Duplicate: true, Routed: 1}
	}
	if !m.checked && !m.hasCapacity(e.vhost, m.growth(p, false)) {
		m.counters.refusedMaxBytes++
		return Result{Code: QueueFull}
	}
	body := p.Body
	if p.Upload != 0 {
		body = upload
	}
	routing := m.routeFrom(e, p, fromPublisher)
	reached := routing.reached
	r := Result{Routed: uint32(len(reached) + len(routing.delays))}
	m.delay(routing, p, body)
	m.deduplicate(reached, p, len(body))
	fresh, died, oldestFull := uint32(len(reached)), false, uint64(0)
	for q := range reached {
		if !q.hasCapacity(1, len(body)) && (oldestFull == 0 || q.number < oldestFull) {
			oldestFull = q.number
		}
		died = died || !m.checked && q.dead && q.overflow == "reject-publish-dlx" && !q.hasCapacity(1, len(body))
	}
	if int(r.Routed) > len(routing.delays) || r.Routed == 0 {
		m.enqueue(reached, p.Exchange, p.RoutingKey, p.Properties, body, nil, 0)
	}
	m.counters.routed += uint64(len(reached))
	m.recordRouted(routing, p, r.Routed > 0 && int(fresh) == len(reached))
	if refused := fresh - uint32(len(reached)); refused > 0 {
		if (r.Routed > refused || died) && len(p.Producer) > 0 {
			m.record(known, p, r.Routed-refused)
			m.producers[m.producerKey(p)].partly[p.Sequence] = true
		}
		return Result{Code: QueueFull, Routed: r.Routed - refused, Queue: oldestFull}
	}
	if r.Routed > 0 {
		m.recordSeen(&e.window, p)
	}
	m.counters.published++
	m.record(known, p, r.Routed)
	return r
}

// record records that a producer's publish took effect.
func (m *model) record(known *modelProducer, p *Publish, routed uint32) {
	if len(p.Producer) == 0 {
		return
	}
	if known == nil {
		known = &modelProducer{seen: map[uint64]uint32{}, partly: map[uint64]bool{}}
		m.producers[m.producerKey(p)] = known
	}
	known.seen[p.Sequence] = routed
	known.highest, known.used = max(known.highest, p.Sequence), m.clock
}

// enqueue appends a message to each queue in reached. A queue that refuses the message is deleted
// from that set.
func (m *model) enqueue(reached map[*modelQueue]bool, exchange, key string, properties, body []byte, history []modelDeath, deaths uint8) {
	mode := byte(0)
	if _, d, ok := table.HeadersAndMode(properties); ok {
		mode = d
	}
	own, _, limited := table.Expiration(properties)
	for q := range reached {
		expires := int64(0) // expiry time under the message's own TTL; 0 means never
		if now := max(m.clock, 1); limited && own == 0 {
			expires = -now
		} else if limited {
			expires = now + own
		}
		waived := m.unprompted && m.isHeld(q)
		if !m.checked && !waived && !q.hasCapacity(1, len(body)) {
			expires = 0
			delete(reached, q)
			m.counters.refusedMaxLength++
			if q.overflow != "reject-publish-dlx" || !q.dead {
				continue
			}
			m.counters.routed++
			m.counters.droppedMaxLength++
		}
		q.last++
		x := modelMessage{Message: Message{Sequence: q.last, Exchange: strings.Clone(exchange), RoutingKey: strings.Clone(key),
			Properties: bytes.Clone(properties), Body: bytes.Clone(body), ID: [2]uint64{m.index, m.position}, Expires: expires, Deaths: deaths},
			transient: mode != 2 && !q.keepAll, history: history}
		if !reached[q] {
			x.reason = MaxLength
			q.dying = append(q.dying, x)
			continue
		}
		if !m.isQueued(q, properties) {
			x.identity = m.identity(q, properties)
		}
		q.arrive(&x, max(m.clock, 1))
		if limited := q.length >= 0 || q.bytes >= 0; limited && q.pendingClaims > 0 {
			q.pendingClaims--
			x.claimed = true
		}
		q.live = append(q.live, x)
		if waived {
			m.keepReady(q)
		}
		m.enforceLimits(q)
		m.grown[q.number] = true
	}
	m.position++
}

func (m *model) dropUpload(key modelUpload) {
	delete(m.uploads, key)
	delete(m.totals, key)
}

func inRuns(runs []Run, sequence uint64) bool {
	return slices.ContainsFunc(runs, func(r Run) bool { return r.From <= sequence && sequence <= r.To })
}

// removeIf removes the live messages for which f is true and returns their number.
func (q *modelQueue) removeIf(f func(*modelMessage) bool) uint64 {
	before := len(q.live)
	q.live = slices.DeleteFunc(q.live, func(x modelMessage) bool { return f(&x) })
	return uint64(before - len(q.live))
}

func (m *model) settle(c *Settle) Result {
	q := m.queueByNumber(c.Queue)
	if q == nil {
		return Result{}
	}
	var n uint64
	switch c.Kind {
	case Acknowledge:
		n = q.removeIf(func(x *modelMessage) bool { return inRuns(c.Runs, x.Sequence) })
		m.counters.acknowledged += n
	case Reject:
		n = q.kill(Rejected, func(x *modelMessage) bool { return inRuns(c.Runs, x.Sequence) })
		m.counters.rejected += n
	case Return:
		for i := range q.live {
			if inRuns(c.Runs, q.live[i].Sequence) {
				x := &q.live[i]
				x.claimed = false
				x.DeliveryCount++
				if q.retry && (q.limit < 0 || int64(x.DeliveryCount) <= q.limit) {
					x.NotBefore = max(m.clock, 1) + min(int64(10)<<min(x.DeliveryCount-1, 10), 70)
				} else if m.featureLevel >= 1 && q.pendingClaims > 0 && (q.limit < 0 || int64(x.DeliveryCount) <= q.limit) {
					q.pendingClaims--
					x.claimed = true
				}
				n++
			}
		}
		m.counters.overDeliveryLimit += q.kill(DeliveryLimit, func(x *modelMessage) bool { return q.limit >= 0 && int64(x.DeliveryCount) > q.limit })
		m.counters.returned += n
		m.keepReady(q)
		m.enforceLimits(q)
	case Unclaim:
		for i := range q.live {
			if x := &q.live[i]; x.claimed && inRuns(c.Runs, x.Sequence) {
				x.claimed = false
				n++
			}
		}
		m.keepReady(q)
		m.enforceLimits(q)
	}
	return Result{Messages: n}
}

func (m *model) transaction(c *Transaction) Result {
	highest := map[modelProducerKey]uint64{}
	used := map[modelUpload]bool{}
	for _, o := range c.Operations {
		p, ok := o.(*Publish)
		if !ok {
			continue
		}
		_, before := m.history(p)
		code := m.checkPublish(p, max(before, highest[m.producerKey(p)]))
		key := modelUpload{p.Session, p.Upload}
		if p.Upload != 0 && used[key] {
			code = PreconditionFailed
		}
		used[key] = true
		if code != OK {
			m.dropTransactionUploads(c)
			return Result{Code: code}
		}
		highest[m.producerKey(p)] = max(highest[m.producerKey(p)], p.Sequence)
	}
	if !m.queuesAccept(c) || !m.vhostsAccept(c) {
		m.dropTransactionUploads(c)
		return Result{Code: QueueFull}
	}
	m.checked = true
	defer func() { m.checked = false }()
	r := Result{}
	for _, o := range c.Operations {
		r.Parts = append(r.Parts, m.apply(o))
	}
	return r
}
