package arguments

import (
	"slices"
	"strconv"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// recentArguments are not checked by RabbitMQ before 4.3, so applications send them with any queue
// type, and add, change or drop them in a redeclaration.
var recentArguments = []string{
	"x-consumer-timeout", "x-consumer-disconnected-timeout", "x-delayed-retry-type", "x-delayed-retry-min",
	"x-delayed-retry-max", "x-delayed-retry-multiplier", "x-stream-filter-size-bytes",
}

func (a *queueArgument) isRecent() bool { return slices.Contains(recentArguments, a.name) }

// toleratesValue reports whether a value that fails validation is stored without effect. An
// invalid retry setting is refused, because ignoring it would redeliver messages without a delay.
func (a *queueArgument) toleratesValue(f *table.Field) bool {
	switch a.name {
	case "x-consumer-timeout", "x-consumer-disconnected-timeout", "x-stream-filter-size-bytes",
		"x-queue-master-locator":
		return true
	case "x-queue-leader-locator":
		return f.Tag == 'S' && string(f.Value) == "min-masters"
	}
	return false
}

// toleratesChange reports whether a redeclaration may differ in the argument from a queue of the
// given types. current is the queue's value, or nil.
func (a *queueArgument) toleratesChange(types QueueTypes, current *table.Field) bool {
	// RabbitMQ compares only a classic queue's own arguments, and a queue without a type is one.
	foreign := a.types&Classic == 0 || a.name == "x-queue-leader-locator"
	return a.isRecent() || foreign && types&Classic != 0 && current == nil
}

// disguisedInteger returns the value of a recent argument that is a whole number in the form of
// text or a float, as configuration files and some languages produce.
func disguisedInteger(f *table.Field) (n int64, ok bool) {
	if !slices.Contains(recentArguments, f.Name) {
		return 0, false
	}
	if x, isFloat := f.Float(); isFloat {
		const exact = 1 << 53 // outside this range, and for NaN, the conversion depends on the platform
		if x >= 0 && x <= exact && float64(int64(x)) == x {
			return int64(x), true
		}
	}
	if f.Tag != 'S' {
		return 0, false
	}
	n, err := strconv.ParseInt(string(f.Value), 10, 64)
	return n, err == nil
}

// CheckIgnored refuses an argument that is accepted for compatibility, but would have no effect.
func (c *Queue) CheckIgnored() command.Result {
	received, current := c.parse()
	for i := range queueArguments {
		a := &queueArguments[i]
		f, stored := table.Find(received, a.name), table.Find(current, a.name)
		switch {
		case f == nil:
		case !c.Exists && a.isRecent():
			if reason := a.validate(f, received); reason != "" {
				return c.invalid("arg", a.name, ": "+reason+suggestValue(f, received))
			}
		case c.Exists && a.toleratesChange(DeclaredTypes(current), stored) && !sameArgument(f, stored):
			return c.inequivalent(a.name, received, current)
		}
	}
	return command.Result{}
}
