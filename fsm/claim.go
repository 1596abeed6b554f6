package fsm

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/wire"
)

// Claim reserves messages of a length-limited queue for delivery (rule 3). A claimed message is not
// ready: it does not count towards the limits, and neither a publish nor an operator can remove it.
// The broker delivers it once the Claim is applied. A claim ends when the message is settled or a
// LeaderStarted is applied.
//
// The fields take effect in this order:
//
//   - Runs claims the listed messages, skipping those that are not live or already claimed.
//   - More claims that many further messages for waiting consumers. It first takes deliverable
//     messages from sequence From on, in delivery order. The remainder become pending claims, which
//     messages take as they arrive, so that they use none of the queue's capacity.
//   - Less cancels up to that many pending claims.
//
// Result.Messages is the number of messages claimed or, if Less is set, the number of pending
// claims cancelled.
type Claim struct {
	Queue      uint64
	Runs       []Run
	More, Less uint64
	From       uint64
}

// MaxAwaited is the maximum number of future messages that one queue can have reserved for waiting
// consumers. See Claim.More.
const MaxAwaited = 1 << 20

func (Claim) opcode() Opcode { return OpClaim }

func (c Claim) appendTo(b []byte) []byte {
	b = appendRuns(wire.AppendUint(wire.AppendArray(b, 5), c.Queue), ascending(c.Runs))
	return wire.AppendUint(wire.AppendUint(wire.AppendUint(b, c.More), c.Less), c.From)
}

func (d *decoder) decodeClaim() *Claim {
	d.ExpectArray(5)
	return &Claim{Queue: d.Uint(), Runs: d.runs(nil), More: d.Uint(), Less: d.Uint(), From: d.Uint()}
}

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
	available := q.messages.ClaimDeliverable(q.rules.defaultLevel, c.From, c.More, s.clock)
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
	for _, q := range m.state.claimedQueues() {
		numbers = append(numbers, q.number)
	}
	return numbers
}
