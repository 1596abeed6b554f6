package fsm

import "fmt"

// deduplicationArguments lists the deduplication arguments that both exchanges and queues accept.
var deduplicationArguments = []queueArgument{
	{"x-deduplication-header", classic | quorum, nameOfHeader},
	{"x-deduplication-window", classic | quorum, beside("x-deduplication-header", integerIn(0, maxPeriod))},
	{"x-deduplication-size", classic | quorum, beside("x-deduplication-header", integerIn(1, maxDeduplicationSize))},
}

// checkHeaderName accepts a string that is a valid header name.
func nameOfHeader(f *field, all []field) string {
	if f.tag == 'S' && (len(f.value) == 0 || len(f.value) > MaxNameBytes) {
		return fmt.Sprintf(`"header name must be 1 to %d bytes long, got %d"`, MaxNameBytes, len(f.value))
	}
	return anyText(f, all)
}

// requires wraps check so that the argument is refused unless the other argument is present too.
func beside(other string, check func(*field, []field) string) func(*field, []field) string {
	return func(f *field, all []field) string {
		if find(all, other) == nil {
			return fmt.Sprintf(`"requires %s"`, other)
		}
		return check(f, all)
	}
}

// checkExchangeDeduplication validates the deduplication arguments of a new exchange.
func checkExchangeDeduplication(c *PutExchange, v *vhost, fields []field) Result {
	for i := range deduplicationArguments {
		a := &deduplicationArguments[i]
		if f := find(fields, a.name); f != nil {
			if reason := a.wrong(f, fields); reason != "" {
				return refuse(PreconditionFailed, "invalid arg '%s' for exchange '%s' in vhost '%s': %s", a.name, c.Name, v.name, reason)
			}
		}
	}
	return Result{}
}
