package arguments

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// Rules is the behaviour of a queue, derived from its arguments and policies.
type Rules struct {
	Priorities
	TTL               int64 // message TTL, or a stream's x-max-age, in ms; -1 if none
	RetainBytes       int64 // only for a stream: its x-max-length-bytes; -1 if none
	SegmentBytes      int64 // only for a stream: the size of RabbitMQ's segments, at least 1
	Expires           int64 // ms without use after which the queue is deleted; -1 if never
	DeliveryLimit     int64 // number of requeues that a message survives; -1 if unlimited
	TakesDefaultLimit bool  // a quorum queue for which nothing sets DeliveryLimit, not even to -1
	DeadLetter        bool  // the queue has a dead-letter exchange
	DeadExchange      string
	DeadKey           string
	OverrideDeadKey   bool // route dead letters by DeadKey instead of their own keys
	RetainDeadLetters bool // keep dead letters until a queue accepts them (at-least-once)
	Limits
	Retry           Retry
	Delivery        *Delivery // immutable; nil if the policy has none of its keys
	DeliverAtHeader string    // the header that holds a message's due time; "" if none
}

// Settings combines the arguments of a queue or an exchange with its effective policy.
type Settings struct {
	Arguments []table.Field
	Policy    []table.Field
}

// fromPolicy returns the policy setting that corresponds to an argument name, or nil.
func (s *Settings) fromPolicy(argument string) *table.Field {
	if len(s.Policy) == 0 {
		return nil
	}
	return table.Find(s.Policy, strings.TrimPrefix(argument, "x-"))
}

// Text returns a string setting. ok is false if it is unset. The argument takes precedence over the
// policy, except for the x-overflow of a quorum queue.
func (s *Settings) Text(argument string) (value string, ok bool) {
	first, second := table.Find(s.Arguments, argument), s.fromPolicy(argument)
	if argument == "x-overflow" && DeclaredTypes(s.Arguments) == Quorum {
		first, second = second, first
	}
	for _, f := range [...]*table.Field{first, second} {
		if f != nil && f.Tag == 'S' {
			return string(f.Value), true
		}
	}
	return "", false
}

// Integer returns a non-negative integer setting, or -1 if it is unset. If both the argument and
// the policy set it, the smaller value wins.
func (s *Settings) Integer(argument string) int64 {
	smallest := int64(-1)
	for _, f := range [...]*table.Field{table.Find(s.Arguments, argument), s.fromPolicy(argument)} {
		if f == nil {
			continue
		}
		if x, ok := f.Integer(); ok && x >= 0 && (smallest < 0 || x < smallest) {
			smallest = x
		}
	}
	return smallest
}

// Rules returns the behaviour of a queue.
func (s *Settings) Rules() (r Rules) {
	kind, _ := s.Text("x-queue-type")
	if kind == "stream" {
		return s.streamRules()
	}
	quorum := kind == "quorum"
	if highest := s.Integer("x-max-priority"); highest > 0 {
		r.Priorities = Priorities{Highest: uint8(min(highest, 255))}
	} else if quorum {
		r.Priorities = quorumPriorities
	}
	r.Limits = s.Limits(quorum)
	r.TTL = s.Integer("x-message-ttl")
	r.Expires = s.Integer("x-expires")
	r.DeliveryLimit = s.Integer("x-delivery-limit")
	r.TakesDefaultLimit = quorum && table.Find(s.Arguments, "x-delivery-limit") == nil && s.fromPolicy("x-delivery-limit") == nil
	r.Retry = s.Retry()
	r.Delivery, r.DeliverAtHeader = s.delivery(r.Limited()), s.policyText("deliver-at-header")
	r.DeadExchange, r.DeadLetter = s.Text("x-dead-letter-exchange")
	r.DeadKey, r.OverrideDeadKey = s.Text("x-dead-letter-routing-key")
	// As in RabbitMQ, at-least-once dead-lettering requires reject-publish overflow.
	strategy, _ := s.Text("x-dead-letter-strategy")
	overflow, _ := s.Text("x-overflow")
	r.RetainDeadLetters = r.DeadLetter && strategy == "at-least-once" && overflow == "reject-publish"
	return r
}

// Priorities is a queue's priority configuration: its highest level (0 if priorities are off) and
// the level of messages without a priority.
type Priorities struct{ Highest, DefaultLevel uint8 }

// quorumPriorities is the priority configuration of a queue declared as a quorum queue.
var quorumPriorities = Priorities{Highest: 31, DefaultLevel: 4}

// Code returns the number that identifies a message's priority level in the message store. The
// queue's default level has code 0.
func (p Priorities) Code(priority uint8) uint8 {
	switch level := min(priority, p.Highest); {
	case level == p.DefaultLevel:
		return 0
	case p.DefaultLevel > 0:
		return level + 1
	default:
		return level
	}
}

// Level returns the priority level that a code stands for. It is the inverse of Code.
func (p Priorities) Level(code uint8) uint8 {
	switch {
	case code == 0:
		return p.DefaultLevel
	case p.DefaultLevel > 0:
		return code - 1
	}
	return code
}

// Overflow is a queue's behaviour when a new message would exceed its limits (x-overflow).
type Overflow uint8

// The values of Overflow.
const (
	DropHead      Overflow = iota // drop the oldest ready messages
	RejectPublish                 // refuse the new message
	RejectDead                    // refuse the new message and dead-letter it
)

// Limits holds the maximum number of ready messages in a queue and their maximum total body size.
type Limits struct {
	Length, Bytes int64 // -1 means unlimited
	Overflow      Overflow
}

// Limited reports whether either limit is set.
func (l *Limits) Limited() bool { return l.Length >= 0 || l.Bytes >= 0 }

// Refuses reports whether the queue refuses publishes when it is full.
func (l *Limits) Refuses() bool { return l.Overflow != DropHead && l.Limited() }

// Exceeded reports whether that many ready messages and bytes exceed a limit.
func (l *Limits) Exceeded(count, bytes uint64) bool {
	return l.Length >= 0 && count > uint64(l.Length) || l.Bytes >= 0 && bytes > uint64(l.Bytes)
}

// Limits returns the length limits of a queue.
func (s *Settings) Limits(quorum bool) Limits {
	if _, grouped := s.Text("x-group-key"); grouped { // queues with message groups have no length limits; see checkGroupKey
		return Limits{Length: -1, Bytes: -1}
	}
	l := Limits{Length: s.Integer("x-max-length"), Bytes: s.Integer("x-max-length-bytes")}
	switch value, _ := s.Text("x-overflow"); {
	case value == "reject-publish":
		l.Overflow = RejectPublish
	case value == "reject-publish-dlx" && !quorum: // RabbitMQ's quorum queues fall back to drop-head
		l.Overflow = RejectDead
	}
	return l
}
