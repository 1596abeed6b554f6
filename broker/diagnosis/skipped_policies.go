package diagnosis

import (
	"fmt"
	"slices"
	"strings"
)

// unsupportedKeys lists, by queue type, the keys that make RabbitMQ 4.2 pass over a whole policy.
var unsupportedKeys = map[string][]string{
	"classic": {"max-age", "stream-max-segment-size-bytes", "initial-cluster-size", "delivery-limit",
		"dead-letter-strategy", "max-in-memory-length", "max-in-memory-bytes", "target-group-size"},
	"quorum": {"max-age", "stream-max-segment-size-bytes", "initial-cluster-size", "max-priority", "queue-mode",
		"ha-mode", "ha-params", "ha-sync-mode", "ha-promote-on-shutdown", "ha-promote-on-failure",
		"queue-master-locator"},
	"stream": {"expires", "message-ttl", "dead-letter-exchange", "dead-letter-routing-key", "dead-letter-strategy",
		"max-length", "max-in-memory-length", "max-in-memory-bytes", "max-priority", "overflow", "queue-mode",
		"delivery-limit", "target-group-size", "ha-mode", "ha-params", "ha-sync-mode", "ha-promote-on-shutdown",
		"ha-promote-on-failure", "queue-master-locator"},
}

// SkippingKey returns a key of a policy for which RabbitMQ passes over the whole policy when it
// configures a queue of the given type, or "".
func SkippingKey(queueType string, hasKey func(string) bool) string {
	if at := slices.IndexFunc(unsupportedKeys[queueType], hasKey); at >= 0 {
		return unsupportedKeys[queueType][at]
	}
	return ""
}

// skippedByRabbitMQ names the keys that remove messages from queues which the policy spares in
// RabbitMQ.
func (d Declaration) skippedByRabbitMQ(applyTo string) (warnings []string) {
	hasKey := func(key string) bool { return d.Arguments[key] != nil }
	for _, kind := range []string{"classic", "quorum"} {
		removing := []string{"expires", "max-length", "max-length-bytes", "message-ttl"}
		if kind == "quorum" {
			removing = append(removing, "delivery-limit")
		}
		removing = slices.DeleteFunc(removing, func(key string) bool { return !hasKey(key) })
		cause := SkippingKey(kind, hasKey)
		if cause != "" && len(removing) > 0 && slices.Contains([]string{"", "all", "queues", kind + "_queues"}, applyTo) {
			warnings = append(warnings, fmt.Sprintf("Warren applies %s to %s queues too, where RabbitMQ skips a policy "+
				"with %s; to spare them, narrow apply-to", strings.Join(removing, ", "), kind, cause))
		}
	}
	return warnings
}
