package fsm

import (
	"cmp"
	"slices"
)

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
	for _, q := range m.state.claimedQueues() {
		numbers = append(numbers, q.number)
	}
	return numbers
}
