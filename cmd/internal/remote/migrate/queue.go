package migrate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// queueID identifies a queue on either side.
type queueID struct {
	Vhost string `json:"vhost"`
	Name  string `json:"name"`
}

func (id queueID) String() string { return label("queue", id.Vhost, id.Name) }

func (id queueID) compare(other queueID) int {
	return cmp.Or(cmp.Compare(id.Vhost, other.Vhost), cmp.Compare(id.Name, other.Name))
}

// label names an object in a report. vhost is "" for an object of the whole cluster.
func label(kind, vhost, name string) string {
	if vhost == "" {
		return fmt.Sprintf("%s %q", kind, name)
	}
	return fmt.Sprintf("%s %q in vhost %q", kind, name, vhost)
}

// queue is a row of a management API's list of queues.
type queue struct {
	queueID
	Type           string   `json:"type"`
	Durable        bool     `json:"durable"`
	AutoDelete     bool     `json:"auto_delete"`
	Exclusive      bool     `json:"exclusive"`
	Arguments      object   `json:"arguments"`
	Policy         string   `json:"policy"`
	Policies       []string `json:"policies"` // only from Warren
	OperatorPolicy string   `json:"operator_policy"`
	Effective      object   `json:"effective_policy_definition"`
	Messages       *int64   `json:"messages"` // nil without statistics
	Unacked        int64    `json:"messages_unacknowledged"`
	Dying          int64    `json:"messages_dlx"` // await dead-lettering; only from Warren, whose Messages omit them
	Consumers      int      `json:"consumers"`
	Stream         struct {
		First int64 `json:"first_offset"`
		Next  int64 `json:"next_offset"`
	} `json:"stream"` // only from Warren

	defaultLimit   bool // without a setting, the queue has RabbitMQ's default delivery limit
	negativeIsZero bool // a negative delivery limit acts like 0, as in RabbitMQ 3
}

func (q *queue) isStream() bool {
	return q.Type == "stream" || q.Arguments.text("x-queue-type") == "stream"
}

// kind returns the queue's type: classic, quorum or stream.
func (q *queue) kind() string {
	switch {
	case q.isStream():
		return "stream"
	case q.Type == "quorum":
		return "quorum"
	}
	return "classic"
}

// defaultDeliveryLimit applies to the quorum queues of RabbitMQ 4.
const defaultDeliveryLimit = 20

// deliveryLimit returns how often the queue requeues a message before it drops it.
func (q *queue) deliveryLimit() (limit int64, limited bool) {
	for _, raw := range []json.RawMessage{q.Arguments["x-delivery-limit"], q.Effective["delivery-limit"]} {
		var n int64
		if json.Unmarshal(raw, &n) == nil && (n >= 0 || q.negativeIsZero) && (!limited || n < limit) {
			limit, limited = max(n, 0), true
		}
	}
	if q.defaultLimit && !q.has("delivery-limit") {
		return defaultDeliveryLimit, true
	}
	return limit, limited
}

func (q *queue) hasNegativeLimit() bool {
	return strings.HasPrefix(string(q.Arguments["x-delivery-limit"]), "-") ||
		strings.HasPrefix(string(q.Effective["delivery-limit"]), "-")
}

// fragile reports whether the few requeues that removing stalled shovels causes can drop messages.
func (q *queue) fragile() bool {
	limit, limited := q.deliveryLimit()
	return limited && limit <= maxStalls
}

// retainedBytes returns a stream's size limit, for which a policy overrides the argument.
func (q *queue) retainedBytes() (n int64, ok bool) {
	if json.Unmarshal(q.Effective["max-length-bytes"], &n) == nil {
		return n, true
	}
	return q.number("max-length-bytes")
}

// byID indexes a list of queues.
func byID(queues []*queue) map[queueID]*queue {
	index := make(map[queueID]*queue, len(queues))
	for _, q := range queues {
		index[q.queueID] = q
	}
	return index
}

func (q *queue) messages() int64 {
	if q.Messages == nil {
		return 0
	}
	return *q.Messages
}

// number returns a numeric setting, named by its policy key. The smaller of an argument and a
// policy applies.
func (q *queue) number(key string) (n int64, ok bool) {
	for _, raw := range []json.RawMessage{q.Arguments["x-"+key], q.Effective[key]} {
		var value *int64
		if json.Unmarshal(raw, &value) == nil && value != nil && (!ok || *value < n) {
			n, ok = *value, true
		}
	}
	return n, ok
}

func (q *queue) has(key string) bool {
	_, ok := q.number(key)
	return ok
}

// duration returns a setting that is given in milliseconds.
func (q *queue) duration(key string) (time.Duration, bool) {
	const century = 100 * 365 * 24 * time.Hour
	n, ok := q.number(key)
	return time.Duration(min(n, century.Milliseconds())) * time.Millisecond, ok
}

func (q *queue) singleActiveConsumer() bool {
	return string(q.Arguments["x-single-active-consumer"]) == "true"
}

// excluded returns why a source queue is not migrated, or "" if it is.
func (q *queue) excluded() string {
	switch {
	case q.Exclusive:
		return "Exclusive queues belong to a connection; their clients declare them again."
	case strings.HasPrefix(q.Name, "amq."):
		return "Only a broker can choose a name that starts with amq.; clients declare such queues again."
	case strings.HasPrefix(q.Name, "mqtt-subscription-") || strings.Contains(strings.ToLower(q.Type), "mqtt"):
		return "MQTT sessions and their messages are not migrated; their clients must subscribe again."
	case strings.HasPrefix(q.Name, "stomp-subscription-") && !q.Durable: // no client could find its random name
		return "Transient STOMP subscriptions end with their connection; their clients subscribe again."
	case isLinkObject(q.Arguments):
		return linkObjects
	}
	return ""
}

// shortExpiry is the x-expires period below which a queue could be deleted before an operator has
// moved its consumers.
const shortExpiry = 10 * time.Minute

// obstacle returns why messages must not be moved from a source queue with the given number of
// consumers to its counterpart in Warren, which may be nil. It returns "" if they can be moved.
func obstacle(from *queue, consumers int, to *queue) string {
	switch {
	case isLinkObject(from.Arguments):
		return linkBacklog
	case to == nil:
		return "the queue does not exist in Warren; declare it, or run the command again"
	case from.isStream() && !to.isStream():
		return "the queue in Warren is not a stream; delete it there, and run the command again"
	case from.isStream():
		limit, limited := to.retainedBytes()
		if before, had := from.retainedBytes(); limited && (!had || limit < before) {
			return fmt.Sprintf("the stream in Warren retains fewer bytes (%d) than at the source, by its "+
				"arguments or its policy (%s); raise or remove the limit", limit, cmp.Or(to.Policy, to.OperatorPolicy, "none"))
		}
		return ""
	case to.Exclusive:
		return "the queue in Warren is exclusive; close its connection"
	case consumers > 0 && from.singleActiveConsumer():
		return "the source delivers only to its single active consumer; stop the consumers there"
	}
	ttl, hasTTL := to.duration("message-ttl")
	if before, had := from.duration("message-ttl"); hasTTL && (!had || ttl < before) {
		return fmt.Sprintf("the queue in Warren has a shorter TTL (%v) than at the source; raise or remove it", ttl)
	}
	if to.Consumers > 0 {
		return ""
	}
	if expiry, ok := to.duration("expires"); ok && expiry < shortExpiry && !(hasTTL && ttl < expiry) {
		return fmt.Sprintf("Warren would delete the queue after %v without a consumer; start its "+
			"consumers on Warren first", expiry)
	}
	if limit, ok := to.number("max-length"); ok && to.messages()-to.Unacked >= limit {
		return queueFull
	}
	return ""
}

const queueFull = "the queue in Warren is full; consume from it or raise its limit"
