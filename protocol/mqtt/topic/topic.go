// Package topic matches MQTT topics, and maps them to routing keys and queues. The state machine uses
// it, so its results may change only with a feature level.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
package topic

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	// Exchange routes all MQTT messages.
	Exchange = "amq.topic"
	// MaxBytes limits a topic or a filter.
	MaxBytes = 255
	// MaxClientBytes limits a client ID, so that the name of its queue fits.
	MaxClientBytes = MaxBytes - len(QueuePrefix+queueSuffix)
	// QueuePrefix starts the names of all queues of subscriptions.
	QueuePrefix = "mqtt-subscription-"

	queueSuffix = "qos1"
	sharePrefix = "$share/"
)

var (
	keys        = strings.NewReplacer("/", ".", ".", "/")
	bindingKeys = strings.NewReplacer("/", ".", ".", "/", "+", "*")
)

// Key returns the routing key of a topic.
func Key(topic string) string { return keys.Replace(topic) }

// FromKey is the inverse of Key. Its result need not be Valid.
func FromKey(key string) string { return keys.Replace(key) }

// BindingKey returns a key that matches at least the topics of a filter, which may be shared.
func BindingKey(filter string) string {
	_, filter = Split(filter)
	return bindingKeys.Replace(filter)
}

// IsShared reports whether a filter names a shared subscription.
func IsShared(filter string) bool { return strings.HasPrefix(filter, sharePrefix) }

// Split returns the parts of $share/GROUP/FILTER, or no group and any other filter unchanged.
func Split(filter string) (group, rest string) {
	rest, shared := strings.CutPrefix(filter, sharePrefix)
	if shared {
		group, rest, _ = strings.Cut(rest, "/")
	}
	return group, rest
}

// HasWildcard reports whether text contains + or #.
func HasWildcard(text string) bool { return strings.Contains(text, "+") || strings.Contains(text, "#") }

func isText(s string) bool {
	return s != "" && len(s) <= MaxBytes && utf8.ValidString(s) && !strings.Contains(s, "\x00")
}

// Valid reports whether a message can have this topic.
func Valid(topic string) bool { return isText(topic) && !HasWildcard(topic) }

// ValidClient reports whether a session can have this client ID.
func ValidClient(id string) bool { return isText(id) && len(id) <= MaxClientBytes }

// ValidFilter reports whether a client can subscribe to this filter.
func ValidFilter(filter string) bool {
	group, rest := Split(filter)
	valid := isText(filter) && rest != "" && (Valid(group) || !IsShared(filter))
	for more := true; more && valid; {
		var level string
		level, rest, more = strings.Cut(rest, "/")
		valid = level == "+" || level == "#" && !more || !HasWildcard(level)
	}
	return valid
}

// Match reports whether a valid filter without a group matches a valid topic.
func Match(filter, topic string) bool {
	if topic[0] == '$' && filter[0] != '$' {
		return false
	}
	for {
		want, filterRest, filterContinues := strings.Cut(filter, "/")
		level, topicRest, topicContinues := strings.Cut(topic, "/")
		switch {
		case want == "#":
			return true
		case want != "+" && want != level:
			return false
		case !filterContinues || !topicContinues:
			return filterContinues == topicContinues || filterRest == "#"
		}
		filter, topic = filterRest, topicRest
	}
}

// SessionQueue returns the name of the queue for a client's subscriptions that are not shared.
func SessionQueue(client string) string { return QueuePrefix + client + queueSuffix }

// ClientOf is the inverse of SessionQueue.
func ClientOf(queue string) (client string, ok bool) {
	if client, ok = strings.CutPrefix(queue, QueuePrefix); !ok {
		return "", false
	}
	return strings.CutSuffix(client, queueSuffix)
}

// Queue returns the name of the queue that a client's subscription is bound to.
func Queue(client, filter string) string {
	group, _ := Split(filter)
	if group == "" {
		return SessionQueue(client)
	}
	return fmt.Sprintf("%sshare-%.40s-%.16x", QueuePrefix, group, sha256.Sum256([]byte(filter)))
}

// retainedPrefix starts no name of a real exchange, because amq.* is reserved.
const retainedPrefix = "amq.mqtt.retained."

// RetainedExchange returns the exchange name that marks a queued copy of a retained message. It names
// the subscription's QoS and identifier, so that all copies can share their properties.
func RetainedExchange(qos uint8, id uint32) string {
	return fmt.Sprintf("%s%d.%d", retainedPrefix, qos, id)
}

// ParseRetainedExchange is the inverse of RetainedExchange.
func ParseRetainedExchange(name string) (qos uint8, id uint32, ok bool) {
	rest, ok := strings.CutPrefix(name, retainedPrefix)
	if !ok || len(rest) < 3 || rest[0]-'0' > 2 {
		return 0, 0, false
	}
	n, err := strconv.ParseUint(rest[2:], 10, 28)
	return rest[0] - '0', uint32(n), err == nil
}
