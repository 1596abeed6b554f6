package fsm

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

// maxDropped limits how many messages one log entry drops to enforce length limits. Once it is
// reached, each message enqueued may still drop minDropped more. A queue can therefore stay over
// its limit after a very large message or a lowered limit, until Trim commands drop the rest.
const (
	maxDropped = 65_536
	minDropped = 16
)

// ready returns the number and size of the messages that count towards the length limits. Messages
// reserved for delivery and copies of retained ones do not count. Messages awaiting dead-lettering
// count only with at-least-once dead-lettering.
func (q *queue) ready() (count, bytes uint64) {
	m := &q.messages
	claimed, claimedBytes := m.Claimed()
	count, bytes = m.Len()-claimed, m.Bytes()-claimedBytes
	if q.rules.RetainDeadLetters {
		count, bytes = count+m.DyingLen(), bytes+m.DyingBytes()
	}
	copies, copyBytes := q.retainedCopies()
	return count - min(copies, count), bytes - min(copyBytes, bytes)
}

// mustDrop reports whether a drop-head queue exceeds its limits by more than a hold allows.
func (q *queue) mustDrop() bool { return q.rules.Exceeded(q.hold.Discount(q.ready())) }

// evictionReason returns why the limits of q will drop messages once more become ready. A queue that
// exceeds them already has a backlog from before they were lowered.
func (q *queue) evictionReason() removal.Reason {
	if q.rules.Limited() && q.rules.Overflow == arguments.DropHead && q.mustDrop() {
		return removal.OverLimit
	}
	return removal.MaxLength
}

// hasCapacity reports whether the queue would accept that many more messages with that many body
// bytes.
func (q *queue) hasCapacity(messages, bytes uint64) bool {
	if !q.rules.Refuses() || q.pendingClaims >= messages {
		return true
	}
	count, size := q.ready()
	return !q.rules.Exceeded(count+messages-q.pendingClaims, size+bytes)
}

// enforceLimits drops ready messages until q is within its limits or the log entry may drop no more
// (see maxDropped). Later Trim commands drop the rest. It follows a requeue, for which a held queue
// drops nothing.
func (s *state) enforceLimits(q *queue, why removal.Reason) {
	s.keepReady(q)
	s.entry.dropped += int(s.trim(q, max(maxDropped-s.entry.dropped, minDropped), why))
}

// trimOverfull follows an enqueue. It drops messages from the queues that are still over their limits,
// until the log entry has dropped maxDropped. Because it may stop early, it visits the queues in order
// of number rather than in routing order, which differs between nodes.
func (s *state) trimOverfull(queues []*queue) {
	slices.SortFunc(queues, func(a, b *queue) int { return cmp.Compare(a.number, b.number) })
	for _, q := range queues {
		if s.entry.dropped < maxDropped && s.overfull[q.number] != nil {
			s.entry.dropped += int(s.trim(q, maxDropped-s.entry.dropped, q.evictsFor))
		}
	}
}

// trim drops up to limit ready messages from a drop-head queue that exceeds its limits, and returns
// the number dropped.
func (s *state) trim(q *queue, limit int, why removal.Reason) (dropped uint64) {
	if !q.rules.Limited() || q.rules.Overflow != arguments.DropHead {
		return 0
	}
	if s.waivesLimits(q) {
		s.keepReady(q)
	}
	for q.mustDrop() {
		if limit == 0 {
			if s.overfull[q.number] == nil {
				s.overfull[q.number] = q
			}
			s.entry.overfull = true
			return dropped
		}
		sequence, ok := q.nextToDrop()
		if !ok {
			break
		}
		s.kill(q, sequence, MaxLength, why)
		s.counters.droppedMaxLength++
		dropped, limit = dropped+1, limit-1
	}
	delete(s.overfull, q.number)
	return dropped
}

// limitsChanged updates s.refusing and s.overfull after a queue's length limits have changed. It
// leaves excess messages for later Trim commands to drop.
func (s *state) limitsChanged(q *queue) {
	s.entry.limited = append(s.entry.limited, q.number)
	q.vhost.catalog.count(q, q.counted)
	delete(s.refusing, q.number)
	if q.rules.Refuses() {
		s.refusing[q.number] = q
	}
	delete(s.overfull, q.number)
	if q.rules.Overflow == arguments.DropHead && q.mustDrop() {
		s.overfull[q.number] = q
		s.entry.overfull = true
	}
}

// refuseMessage counts a message that the full queue q refuses. With reject-publish-dlx, q stores
// the message until it is dead-lettered.
func (s *state) refuseMessage(q *queue, c *msgstore.Content) {
	s.counters.refusedMaxLength++
	s.entry.refusedBy = older(s.entry.refusedBy, q)
	if q.rules.Overflow != arguments.RejectDead || !q.rules.DeadLetter {
		s.steps.outcome(MessageRefused, s.steps.deathReason(q, MaxLength), q)
		return
	}
	s.touch(q)
	sequence := q.messages.Append(c, 0)
	s.steps.appended(MessageRefused, s.steps.deathReason(q, MaxLength), q, c.ID)
	s.kill(q, sequence, MaxLength, removal.MaxLength)
	s.enqueuedBytes += c.Size()
	s.counters.routed++
	s.counters.droppedMaxLength++
}

// queueFull returns the result of a publish that at least one queue refused. routed is the number
// of queues that accepted it.
func queueFull(routed uint32) Result {
	return Result{Code: QueueFull, Routed: routed,
		Message: "QUEUE_FULL - a destination queue is full and refused the message (x-overflow)"}
}

// findFullQueue returns the oldest queue that would refuse a body of the given size, or nil. It
// ignores source, which already holds the message.
func findFullQueue(queues []*queue, body uint64, source *queue) (full *queue) {
	for _, q := range queues {
		if q != source && !q.hasCapacity(1, body) {
			full = older(full, q)
		}
	}
	return full
}

// findFullQueueForTx returns a queue that would refuse the transaction's publishes, or nil. Acks
// and rejects in the transaction free no capacity, because only ready messages count towards the
// limits.
func (s *state) findFullQueueForTx(c *Transaction) *queue {
	if len(s.refusing) == 0 {
		return nil
	}
	type need struct{ messages, bytes uint64 }
	needs, settles := make(map[*queue]need), hasSettles(c)
	for i, o := range c.Operations {
		s.entry.part = i
		p, ok := o.(*Publish)
		if !ok || s.hasTakenEffect(p) {
			continue
		}
		body := s.uploads.BodyBytes(p)
		e := s.vhosts[p.Vhost].exchanges[p.Exchange]
		if e.publishWindow().Has(p.Properties, s.clock) {
			continue
		}
		var full *queue
		for _, q := range s.route(e, p.RoutingKey, p.Properties, fromPublisher) {
			if !q.rules.Refuses() || q.wouldDeduplicate(p.Properties, s.clock, settles) {
				continue
			}
			n := needs[q]
			n.messages, n.bytes = n.messages+1, n.bytes+body
			if n.messages <= q.pendingClaims && s.featureLevel >= feature.ClaimsExempt {
				n.bytes = 0
			}
			if needs[q] = n; !q.hasCapacity(n.messages, n.bytes) {
				full = older(full, q)
			}
		}
		if full != nil {
			s.steps.refused, s.steps.full = p, full
			return full
		}
	}
	return nil
}

func (s *state) applyTrim(c *Trim) Result {
	q := s.queues[c.Queue]
	if q == nil {
		return Result{}
	}
	s.touch(q)
	if q.stream != nil {
		return Result{Messages: s.trimStream(q, uint64(c.Limit))}
	}
	return Result{Messages: s.trim(q, int(c.Limit), removal.OverLimit)}
}

// Overfull returns, in ascending order, the numbers of the drop-head queues and the streams that
// exceed their length limits.
func (m *Machine) Overfull() (numbers []uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for number := range stateOf(m).overfull {
		numbers = append(numbers, number)
	}
	slices.Sort(numbers)
	return numbers
}

// Occupancy holds the size of a queue and the number of future messages reserved for its waiting
// consumers.
type Occupancy struct {
	Messages, Bytes uint64 // message count and total body size, excluding dead letters
	Awaited         uint64
	MaxLength       int64 // the limit on ready messages; -1 if there is none
}

// Occupancy returns a queue's Occupancy, which is zero if the queue does not exist.
func (m *Machine) Occupancy(queue uint64) Occupancy {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[queue]; q != nil {
		return Occupancy{Messages: q.messages.Len(), Bytes: q.messages.Bytes(), Awaited: q.pendingClaims, MaxLength: q.rules.Length}
	}
	return Occupancy{}
}

// DropsBeyond returns how many ready messages with bodies of a size a queue holds before it drops the
// oldest. ok is false if it never does.
func (m *Machine) DropsBeyond(queue uint64, bodyBytes int) (count int64, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).queues[queue]
	if q == nil || !q.rules.Limited() || q.rules.Refuses() {
		return 0, false
	}
	if count = q.rules.Bytes / int64(max(bodyBytes, 1)); q.rules.Bytes < 0 || q.rules.Length >= 0 && q.rules.Length < count {
		count = q.rules.Length
	}
	return count, true
}

// ClaimedRuns returns the messages of a queue that are reserved for delivery, as ascending,
// disjoint ranges of sequences.
func (m *Machine) ClaimedRuns(queue uint64) []Run {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[queue]; q != nil {
		return q.messages.ClaimedRuns()
	}
	return nil
}

// Claimed returns those of the given sequences whose messages are reserved for delivery in a queue.
func (m *Machine) Claimed(queue uint64, sequences []uint64) (claimed []uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[queue]; q != nil {
		for _, sequence := range sequences {
			if q.messages.IsClaimed(sequence) {
				claimed = append(claimed, sequence)
			}
		}
	}
	return claimed
}

// MaxAwaited is the maximum number of future messages that one queue can have reserved for waiting
// consumers. See Claim.More.
const MaxAwaited = 1 << 20

func (s *state) applyClaim(c *Claim) Result {
	q := s.queues[c.Queue]
	if q == nil || q.stream != nil {
		return Result{}
	}
	s.touch(q)
	var n uint64
	for _, r := range c.Runs {
		for at, ok := q.messages.Next(r.From); ok && at <= r.To; at, ok = q.messages.Next(at + 1) {
			if q.messages.Claim(at) {
				n++
			}
		}
	}
	available := q.messages.ClaimDeliverable(q.rules.DefaultLevel, c.From, c.More, s.clock)
	n += available
	q.pendingClaims += min(c.More-available, MaxAwaited-q.pendingClaims)
	if c.Less > 0 {
		n = min(c.Less, q.pendingClaims)
		q.pendingClaims -= n
	}
	return Result{Messages: n}
}

// claimNext reserves a newly enqueued or requeued message for delivery if a consumer is waiting for
// one, that is, if the queue has a pending claim.
func (q *queue) claimNext(sequence uint64) {
	if q.pendingClaims > 0 {
		q.pendingClaims--
		q.messages.Claim(sequence)
	}
}

// claimedQueues returns the queues that have claimed messages, in ascending order of number.
func (s *state) claimedQueues() (queues []*queue) {
	for _, q := range s.queues {
		if claimed, _ := q.messages.Claimed(); claimed > 0 {
			queues = append(queues, q)
		}
	}
	slices.SortFunc(queues, func(a, b *queue) int { return cmp.Compare(a.number, b.number) })
	return queues
}

// ClaimedQueues returns, in ascending order, the numbers of the queues that have claimed messages.
// Its cost is proportional to the number of all queues.
func (m *Machine) ClaimedQueues() (numbers []uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, q := range stateOf(m).claimedQueues() {
		numbers = append(numbers, q.number)
	}
	return numbers
}
