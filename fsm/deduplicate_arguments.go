package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/table"
)

// deduplicationArguments lists the deduplication arguments that both exchanges and queues accept.
var deduplicationArguments = []queueArgument{
	{"x-deduplication-header", classic | quorum, checkHeaderName},
	{"x-deduplication-window", classic | quorum, requires("x-deduplication-header", integerIn(0, maxPeriod))},
	{"x-deduplication-size", classic | quorum, requires("x-deduplication-header", integerIn(1, maxDeduplicationSize))},
}

// checkHeaderName accepts a string that is a valid header name.
func checkHeaderName(f *table.Field, all []table.Field) string {
	if f.Tag == 'S' && (len(f.Value) == 0 || len(f.Value) > MaxNameBytes) {
		return fmt.Sprintf(`"header name must be 1 to %d bytes long, got %d"`, MaxNameBytes, len(f.Value))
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

// checkExchangeDeduplication validates the deduplication arguments of a new exchange.
func checkExchangeDeduplication(c *PutExchange, v *vhost, fields []table.Field) Result {
	for i := range deduplicationArguments {
		a := &deduplicationArguments[i]
		if f := table.Find(fields, a.name); f != nil {
			if reason := a.validate(f, fields); reason != "" {
				return refuse(PreconditionFailed, "invalid arg '%s' for exchange '%s' in vhost '%s': %s", a.name, c.Name, v.name, reason)
			}
		}
	}
	return Result{}
}
