package fsm

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// queueRules is the behaviour of a queue, derived from its arguments and policies.
type queueRules struct {
	priorities
	ttl               int64 // message TTL, or a stream's x-max-age, in ms; -1 if none
	retainBytes       int64 // only for a stream: its x-max-length-bytes; -1 if none
	expires           int64 // ms without use after which the queue is deleted; -1 if never
	deliveryLimit     int64 // number of requeues that a message survives; -1 if unlimited
	deadLetter        bool  // the queue has a dead-letter exchange
	deadExchange      string
	deadKey           string
	overrideDeadKey   bool // route dead letters by deadKey instead of their own keys
	retainDeadLetters bool // keep dead letters until a queue accepts them (at-least-once)
	limits
	retry retry
}

// settings combines the arguments of a queue or an exchange with its effective policy.
type settings struct {
	arguments []table.Field
	policy    []table.Field
}

// fromPolicy returns the policy setting that corresponds to an argument name, or nil.
func (s *settings) fromPolicy(argument string) *table.Field {
	if len(s.policy) == 0 {
		return nil
	}
	return table.Find(s.policy, strings.TrimPrefix(argument, "x-"))
}

// text returns a string setting. ok is false if it is unset. The argument takes precedence over the
// policy, except for the x-overflow of a quorum queue.
func (s *settings) text(argument string) (value string, ok bool) {
	first, second := table.Find(s.arguments, argument), s.fromPolicy(argument)
	if argument == "x-overflow" && declaredTypes(s.arguments) == quorum {
		first, second = second, first
	}
	for _, f := range [...]*table.Field{first, second} {
		if f != nil && f.Tag == 'S' {
			return string(f.Value), true
		}
	}
	return "", false
}

// integer returns a non-negative integer setting, or -1 if it is unset. If both the argument and
// the policy set it, the smaller value wins.
func (s *settings) integer(argument string) int64 {
	smallest := int64(-1)
	for _, f := range [...]*table.Field{table.Find(s.arguments, argument), s.fromPolicy(argument)} {
		if f == nil {
			continue
		}
		if x, ok := f.Integer(); ok && x >= 0 && (smallest < 0 || x < smallest) {
			smallest = x
		}
	}
	return smallest
}

func (s *settings) rules() (r queueRules) {
	kind, _ := s.text("x-queue-type")
	if kind == "stream" {
		return s.streamRules()
	}
	quorum := kind == "quorum"
	if highest := s.integer("x-max-priority"); highest > 0 {
		r.priorities = priorities{highest: uint8(min(highest, 255))}
	} else if quorum {
		r.priorities = quorumPriorities
	}
	r.limits = s.limits(quorum)
	r.ttl = s.integer("x-message-ttl")
	r.expires = s.integer("x-expires")
	r.deliveryLimit = s.integer("x-delivery-limit")
	r.retry = s.retry()
	r.deadExchange, r.deadLetter = s.text("x-dead-letter-exchange")
	r.deadKey, r.overrideDeadKey = s.text("x-dead-letter-routing-key")
	// As in RabbitMQ, at-least-once dead-lettering requires reject-publish overflow.
	strategy, _ := s.text("x-dead-letter-strategy")
	overflow, _ := s.text("x-overflow")
	r.retainDeadLetters = r.deadLetter && strategy == "at-least-once" && overflow == "reject-publish"
	return r
}

// maxRetryMultiplier is the maximum of x-delayed-retry-multiplier.
const maxRetryMultiplier = 1000

// retry is the backoff applied before a requeued message is redelivered. The zero value means no
// delay.
type retry struct {
	minimum, maximum int64 // ms; a maximum of 0 means maxPeriod
	factor           int64 // exponential backoff factor; 0 means linear backoff
	onlyFailed       bool  // a Requeue has no backoff
}

// retry reads RabbitMQ's delayed-retry arguments and Warren's x-delayed-retry-multiplier. The retry
// types "all" and "returned" are equivalent.
func (s *settings) retry() (r retry) {
	kind, given := s.text("x-delayed-retry-type")
	if given && kind == "disabled" {
		return r
	}
	r.onlyFailed = kind == "failed"
	r.minimum = min(max(s.integer("x-delayed-retry-min"), 0), maxPeriod)
	r.maximum = max(s.integer("x-delayed-retry-max"), 0)
	r.factor = max(s.integer("x-delayed-retry-multiplier"), 0)
	return r
}

// wait returns the delay in ms after a message's n-th requeue.
func (r *retry) wait(n int64) int64 {
	limit := int64(maxPeriod)
	if r.maximum > 0 {
		limit = min(limit, r.maximum)
	}
	switch {
	case r.minimum <= 0 || n <= 0:
		return 0
	case r.factor == 0:
		return min(r.minimum*n, limit)
	}
	wait := r.minimum
	for ; n > 1 && r.factor > 1 && wait < limit; n-- {
		if wait > limit/r.factor {
			return limit
		}
		wait *= r.factor
	}
	return min(wait, limit)
}
