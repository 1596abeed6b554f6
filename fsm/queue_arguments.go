package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// maxPeriod is the longest TTL, delay or expiry period, in ms.
const maxPeriod = table.MaxExpiration

// queueArgument describes a recognized queue.declare argument. Other arguments are stored but
// ignored.
type queueArgument struct {
	name     string
	types    queueTypes // the queue types that accept the argument
	validate func(value *table.Field, all []table.Field) (reason string)
}

// queueTypes is a bit set of x-queue-type values. A queue declared without a type accepts the
// arguments of both classic and quorum queues, in any combination.
type queueTypes uint8

const (
	classic queueTypes = 1 << iota
	quorum
	stream
)

// queueArguments lists the recognized arguments in the order in which RabbitMQ validates them.
var queueArguments = append([]queueArgument{
	{"x-queue-type", classic | quorum | stream, oneOf(`"unsupported queue type '%s'"`, "classic", "quorum", "stream")},
	{"x-expires", classic | quorum, integerIn(1, maxPeriod)},
	{"x-message-ttl", classic | quorum, integerIn(0, maxPeriod)},
	{"x-dead-letter-exchange", classic | quorum, anyText},
	{"x-dead-letter-routing-key", classic | quorum, checkDeadLetterKey},
	{"x-dead-letter-strategy", quorum, oneOf("invalid_dlx_strategy", "at-most-once", "at-least-once")},
	{"x-max-length", classic | quorum, integerIn(0, unlimited)},
	{"x-max-length-bytes", classic | quorum | stream, integerIn(0, unlimited)},
	{"x-max-in-memory-length", quorum, integerIn(0, unlimited)},
	{"x-max-in-memory-bytes", quorum, integerIn(0, unlimited)},
	{"x-max-priority", classic, checkMaxPriority},
	{"x-overflow", classic | quorum, oneOf("invalid_overflow", "drop-head", "reject-publish", "reject-publish-dlx")},
	{"x-queue-mode", classic, oneOf(`"unsupported queue mode '%s'"`, "default", "lazy")},
	{"x-queue-version", classic, checkQueueVersion},
	{"x-single-active-consumer", classic | quorum, boolean},
	{"x-queue-master-locator", classic, anyText},
	{"x-queue-leader-locator", classic | quorum | stream, oneOf("invalid_queue_locator_arg", "client-local", "balanced", "random", "least-leaders")},
	{"x-quorum-initial-group-size", quorum, integerIn(1, unlimited)},
	{"x-delivery-limit", quorum, anything},
	{"x-consumer-timeout", quorum, integerIn(0, unlimited)},
	{"x-consumer-disconnected-timeout", quorum, integerIn(0, unlimited)},
	{"x-delayed-retry-type", quorum, oneOf("invalid_delayed_retry_type", "disabled", "all", "failed", "returned")},
	{"x-delayed-retry-min", quorum, integerIn(0, unlimited)},
	{"x-delayed-retry-max", quorum, integerIn(0, unlimited)},
	{"x-delayed-retry-multiplier", quorum, integerIn(1, maxRetryMultiplier)},
	{"x-max-age", stream, checkMaxAge},
	{"x-stream-max-segment-size-bytes", stream, integerIn(0, unlimited)},
	{"x-stream-filter-size-bytes", stream, anything},
	{"x-group-key", classic | quorum, checkGroupKey},
}, deduplicationArguments...)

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

// declaredTypes returns the queue types selected by the x-queue-type argument.
func declaredTypes(fields []table.Field) queueTypes {
	if f := table.Find(fields, "x-queue-type"); f != nil && f.Tag == 'S' {
		switch string(f.Value) {
		case "classic":
			return classic
		case "quorum":
			return quorum
		case "stream":
			return stream
		}
	}
	return classic | quorum
}

func invalidForQueue(kind, name string, c *PutQueue, v *vhost, detail string) Result {
	return refuse(PreconditionFailed, "invalid %s '%s' for queue '%s' in vhost '%s'%s", kind, name, c.Name, v.name, detail)
}

func inequivalentArgument(name string, c *PutQueue, v *vhost, received, current []table.Field) Result {
	is, was := table.DescribeBoth(table.Find(received, name), table.Find(current, name))
	return inequivalent(name, "queue", c.Name, v, is, was)
}

// checkQueueArguments validates the arguments and flags of a new queue at a feature level.
func checkQueueArguments(c *PutQueue, v *vhost, fields []table.Field, level uint16) Result {
	lenient := level >= feature.LenientDeclare
	invalid := func(kind, name, detail string) Result { return invalidForQueue(kind, name, c, v, detail) }
	types, typeName := declaredTypes(fields), "classic"
	if types == stream && level < LevelStreams {
		return invalid("arg", "x-queue-type", `: "unsupported queue type 'stream'"`)
	}
	if types&classic == 0 {
		typeName = string(table.Find(fields, "x-queue-type").Value)
		if strings.HasPrefix(c.Name, "amq.gen-") {
			return refuse(PreconditionFailed, "Cannot declare a server-named queue for type rabbit_%s_queue", typeName)
		}
	}
	if f := table.Find(fields, "x-dead-letter-exchange"); f != nil && f.Tag != 'S' {
		return refuse(PreconditionFailed, "invalid type '%s' for arg '%s' in queue '%s' in vhost '%s'",
			f.TypeName(), f.Name, c.Name, v.name)
	}
	if f := table.Find(fields, "x-queue-type"); f != nil {
		if reason := queueArguments[0].validate(f, fields); reason != "" {
			return invalid("arg", f.Name, ": "+reason+suggestName(string(f.Value), "classic", "quorum", "stream"))
		}
	}
	for i := range queueArguments {
		a := &queueArguments[i]
		if a.types&types == 0 && table.Find(fields, a.name) != nil && !(lenient && a.isRecent()) {
			return invalid("arg", a.name, " of queue type rabbit_"+typeName+"_queue")
		}
	}
	for i := range queueArguments {
		a := &queueArguments[i]
		if f := table.Find(fields, a.name); f != nil && !(lenient && a.toleratesValue(f)) {
			if reason := a.validate(f, fields); reason != "" {
				return invalid("arg", a.name, ": "+reason)
			}
		}
	}
	switch {
	case types&classic != 0:
	case c.AutoDelete:
		return invalid("property", "auto-delete", "")
	case c.Exclusive:
		return invalid("property", "exclusive-owner", "")
	case !c.Durable:
		return invalid("property", "non-durable", "")
	case types == stream:
		return checkStreamArguments(c, v, fields)
	}
	return Result{}
}

// firstInequivalent returns the name of the first argument in which a redeclaration differs from
// the existing queue, or "". It ignores arguments that do not apply to the queue's type, and treats
// a missing x-queue-type as classic.
func firstInequivalent(received, current []table.Field, level uint16) string {
	types, lenient := declaredTypes(current), level >= feature.LenientDeclare
	for i := range queueArguments {
		a := &queueArguments[i]
		if a.types&types == 0 {
			continue
		}
		x, y := table.Find(received, a.name), table.Find(current, a.name)
		if a.name == "x-queue-type" && isClassic(x) && isClassic(y) || lenient && a.toleratesChange(types, y) {
			continue
		}
		if !sameArgument(x, y) && !(level >= feature.ArgumentValues && sameMeaning(x, y)) {
			return a.name
		}
	}
	// Other queue types store this argument unchecked.
	if name := "x-initial-cluster-size"; types == stream && !sameArgument(table.Find(received, name), table.Find(current, name)) {
		return name
	}
	return ""
}

// sameMeaning reports whether two values of an argument, which may be nil, differ only in spelling.
func sameMeaning(x, y *table.Field) bool {
	switch {
	case x == nil || y == nil:
	case x.Name == "x-max-age":
		return isInterval(x) && intervalOf(x) == intervalOf(y)
	case x.Name == "x-queue-leader-locator":
		balanced := isOneOf("balanced", "random", "least-leaders", "min-masters")
		return balanced(x) && balanced(y)
	}
	return false
}

func isClassic(f *table.Field) bool { return f == nil || f.Tag == 'S' && string(f.Value) == "classic" }

// The validators below return RabbitMQ's error reason for an invalid value, or "" for a valid one.

func unacceptable(f *table.Field) string { return fmt.Sprintf("{unacceptable_type,%s}", f.TypeName()) }

func anything(*table.Field, []table.Field) string { return "" }

func anyText(f *table.Field, _ []table.Field) string {
	if f.Tag != 'S' {
		return unacceptable(f)
	}
	return ""
}

func boolean(f *table.Field, _ []table.Field) string {
	if f.Tag != 't' {
		return unacceptable(f)
	}
	return ""
}

// oneOf returns a validator that accepts the given strings. A %s in reason is replaced by the
// invalid value.
func oneOf(reason string, texts ...string) func(*table.Field, []table.Field) string {
	return func(f *table.Field, _ []table.Field) string {
		switch {
		case f.Tag != 'S':
			return unacceptable(f)
		case slices.Contains(texts, string(f.Value)):
			return ""
		case strings.Contains(reason, "%s"):
			return fmt.Sprintf(reason, f.Value)
		}
		return reason
	}
}

// checkDeadLetterKey accepts a valid routing key if a dead-letter exchange is also set.
func checkDeadLetterKey(f *table.Field, all []table.Field) string {
	switch {
	case f.Tag != 'S':
		return unacceptable(f)
	case table.Find(all, "x-dead-letter-exchange") == nil:
		return "routing_key_but_no_dlx_defined"
	case len(f.Value) > MaxNameBytes:
		return fmt.Sprintf(`"routing key must be at most %d bytes long, got %d"`, MaxNameBytes, len(f.Value))
	}
	return ""
}

// checkGroupKey refuses message groups in combination with length limits or delayed retries. Length
// limits count ready messages, but a message waiting for its group's consumer is neither ready nor
// unacknowledged. A delayed retry would let later messages of the group overtake the retried one.
func checkGroupKey(f *table.Field, all []table.Field) string {
	for _, other := range []string{"x-max-length", "x-max-length-bytes", "x-delayed-retry-min"} {
		if table.Find(all, other) != nil {
			return "a queue with groups cannot have " + other
		}
	}
	return checkHeaderName(f, all)
}

const unlimited = 1<<63 - 1

func integerIn(low, high int64) func(*table.Field, []table.Field) string {
	return func(f *table.Field, _ []table.Field) string {
		x, ok := f.Integer()
		switch {
		case !ok:
			return fmt.Sprintf(`"expected integer, got %s"`, f.TypeName())
		case x < 0:
			return fmt.Sprintf("{value_negative,%d}", x)
		case x < low:
			return "{value_zero,0}"
		case x > high:
			return fmt.Sprintf("{value_too_large,%d}", x)
		}
		return ""
	}
}

func checkMaxPriority(f *table.Field, all []table.Field) string {
	if x, ok := f.Integer(); ok && x > 255 {
		return fmt.Sprintf("{max_value_exceeded,%d}", x)
	}
	return integerIn(0, 255)(f, all)
}

func checkQueueVersion(f *table.Field, all []table.Field) string {
	if x, ok := f.Integer(); ok && x >= 0 && x != 1 && x != 2 {
		return fmt.Sprintf(`"unsupported queue version '%d'"`, x)
	}
	return integerIn(0, 2)(f, all)
}
