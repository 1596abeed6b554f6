package arguments

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// MaxPeriod is the longest TTL, delay or expiry period, in ms.
const MaxPeriod = table.MaxExpiration

// queueArgument describes a recognized queue.declare argument. Other arguments are stored but
// ignored.
type queueArgument struct {
	name     string
	types    QueueTypes // the queue types that accept the argument
	validate func(value *table.Field, all []table.Field) (reason string)
}

// queueArguments lists the recognized arguments in the order in which RabbitMQ validates them.
var queueArguments = append([]queueArgument{
	{"x-queue-type", Classic | Quorum | Stream, oneOf(`"unsupported queue type '%s'"`)},
	{"x-expires", Classic | Quorum, integerIn(1, MaxPeriod)},
	{"x-message-ttl", Classic | Quorum, integerIn(0, MaxPeriod)},
	{"x-dead-letter-exchange", Classic | Quorum, anyText},
	{"x-dead-letter-routing-key", Classic | Quorum, checkDeadLetterKey},
	{"x-dead-letter-strategy", Quorum, oneOf("invalid_dlx_strategy")},
	{"x-max-length", Classic | Quorum, integerIn(0, unlimited)},
	{"x-max-length-bytes", Classic | Quorum | Stream, integerIn(0, unlimited)},
	{"x-max-in-memory-length", Quorum, integerIn(0, unlimited)},
	{"x-max-in-memory-bytes", Quorum, integerIn(0, unlimited)},
	{"x-max-priority", Classic, checkMaxPriority},
	{"x-overflow", Classic | Quorum, oneOf("invalid_overflow")},
	{"x-queue-mode", Classic, oneOf(`"unsupported queue mode '%s'"`)},
	{"x-queue-version", Classic, checkQueueVersion},
	{"x-single-active-consumer", Classic | Quorum, boolean},
	{"x-queue-master-locator", Classic, anyText},
	{"x-queue-leader-locator", Classic | Quorum | Stream, oneOf("invalid_queue_locator_arg")},
	{"x-quorum-initial-group-size", Quorum, integerIn(1, unlimited)},
	{"x-delivery-limit", Quorum, anything},
	{"x-consumer-timeout", Quorum, integerIn(0, unlimited)},
	{"x-consumer-disconnected-timeout", Quorum, integerIn(0, unlimited)},
	{"x-delayed-retry-type", Quorum, oneOf("invalid_delayed_retry_type")},
	{"x-delayed-retry-min", Quorum, integerIn(0, unlimited)},
	{"x-delayed-retry-max", Quorum, integerIn(0, unlimited)},
	{"x-delayed-retry-multiplier", Quorum, integerIn(1, maxRetryMultiplier)},
	{"x-max-age", Stream, checkMaxAge},
	{"x-stream-max-segment-size-bytes", Stream, integerIn(0, unlimited)},
	{"x-stream-filter-size-bytes", Stream, anything},
	{"x-group-key", Classic | Quorum, checkGroupKey},
}, deduplicationArguments...)

// choices has the valid values of the arguments that oneOf validates.
var choices = map[string][]string{
	"x-queue-type":           {"classic", "quorum", "stream"},
	"x-dead-letter-strategy": {"at-most-once", "at-least-once"},
	"x-overflow":             {"drop-head", "reject-publish", "reject-publish-dlx"},
	"x-queue-mode":           {"default", "lazy"},
	"x-queue-leader-locator": {"client-local", "balanced", "random", "least-leaders"},
	"x-delayed-retry-type":   {"disabled", "all", "failed", "returned"},
}

// QueueArgumentNames returns the names of the arguments that a queue's declaration recognizes.
func QueueArgumentNames() []string {
	names := make([]string, len(queueArguments))
	for i := range queueArguments {
		names[i] = queueArguments[i].name
	}
	return names
}

func findQueueArgument(name string) *queueArgument {
	if at := slices.IndexFunc(queueArguments, func(a queueArgument) bool { return a.name == name }); at >= 0 {
		return &queueArguments[at]
	}
	return nil
}
