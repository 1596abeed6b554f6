package fsm

import (
	"slices"
	"strconv"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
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
func (a *queueArgument) toleratesChange(types queueTypes, current *table.Field) bool {
	// RabbitMQ compares only a classic queue's own arguments, and a queue without a type is one.
	foreign := a.types&classic == 0 || a.name == "x-queue-leader-locator"
	return a.isRecent() || foreign && types&classic != 0 && current == nil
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

// CheckIgnoredArguments returns a refusal that names an argument which the declaration may carry for
// compatibility with RabbitMQ, but which would have no effect: its value is invalid, or the queue
// exists with another value. Otherwise it returns OK.
func (m *Machine) CheckIgnoredArguments(c *PutQueue) Result {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := m.state.vhosts[c.Vhost]
	if v == nil || m.state.featureLevel < feature.LenientDeclare {
		return Result{}
	}
	q := v.queues[c.Name]
	arguments, _ := m.state.resolveArguments(c, v, q)
	received, _ := table.Parse(arguments, nil)
	var current []table.Field
	if q != nil {
		current, _ = table.Parse(q.arguments, nil)
	}
	for i := range queueArguments {
		a := &queueArguments[i]
		f, stored := table.Find(received, a.name), table.Find(current, a.name)
		switch {
		case f == nil:
		case q == nil && a.isRecent():
			if reason := a.validate(f, received); reason != "" {
				return invalidForQueue("arg", a.name, c, v, ": "+reason)
			}
		case q != nil && a.toleratesChange(declaredTypes(current), stored) && !sameArgument(f, stored):
			return inequivalentArgument(a.name, c, v, received, current)
		}
	}
	return Result{}
}
