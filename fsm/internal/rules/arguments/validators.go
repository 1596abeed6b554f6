package arguments

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// The validators in this file return RabbitMQ's error reason for an invalid value, or "" for a
// valid one.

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

// oneOf returns a validator that accepts the argument's choices. A %s in reason is replaced by the
// invalid value.
func oneOf(reason string) func(*table.Field, []table.Field) string {
	return func(f *table.Field, _ []table.Field) string {
		switch {
		case f.Tag != 'S':
			return unacceptable(f)
		case slices.Contains(choices[f.Name], string(f.Value)):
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
	case len(f.Value) > command.MaxNameBytes:
		return fmt.Sprintf(`"routing key must be at most %d bytes long, got %d"`, command.MaxNameBytes, len(f.Value))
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

// checkHeaderName accepts a string that is a valid header name.
func checkHeaderName(f *table.Field, all []table.Field) string {
	if f.Tag == 'S' && (len(f.Value) == 0 || len(f.Value) > command.MaxNameBytes) {
		return fmt.Sprintf(`"header name must be 1 to %d bytes long, got %d"`, command.MaxNameBytes, len(f.Value))
	}
	return anyText(f, all)
}

// requires wraps check so that the argument is refused unless the other argument is present too.
func requires(other string, check func(*table.Field, []table.Field) string) func(*table.Field, []table.Field) string {
	return func(f *table.Field, all []table.Field) string {
		if table.Find(all, other) == nil {
			return fmt.Sprintf(`"requires %s"`, other)
		}
		return check(f, all)
	}
}
