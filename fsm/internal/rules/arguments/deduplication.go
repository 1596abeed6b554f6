package arguments

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// Defaults and limits of header-based deduplication.
const (
	defaultDeduplicationWindow = 10 * 60 * 1000 // ms
	defaultDeduplicationSize   = 100_000        // values per exchange or queue
	maxDeduplicationSize       = 1_000_000
)

const (
	pluginHeader   = "x-deduplication-header"  // the message header that holds the value
	pluginArgument = "x-message-deduplication" // the queue argument and policy key
)

// Deduplication configures how an exchange or a queue detects duplicates: messages are duplicates
// if they have equal values in one header.
type Deduplication struct {
	Header string // empty if deduplication is off
	Window int64  // ms after which a value is forgotten; 0 means never
	Size   uint64 // number of later values after which a value is forgotten

	// At most one of these selects a mode of RabbitMQ's plugin.
	Cache       bool // each value has its own TTL, by default Window
	WhileQueued bool // a value is remembered while its message is in the queue
}

func (s *Settings) deduplication() (d Deduplication) {
	d.Header, _ = s.Text("x-deduplication-header")
	if d.Window = s.Integer("x-deduplication-window"); d.Window < 0 {
		d.Window = defaultDeduplicationWindow
	}
	size := s.Integer("x-deduplication-size")
	if size <= 0 {
		size = defaultDeduplicationSize
	}
	d.Size = min(uint64(size), maxDeduplicationSize)
	return d
}

// QueueDeduplication returns the rules of a queue. Warren's own settings take precedence over the
// plugin's. As in the plugin, its policy key takes precedence over its argument.
func (s *Settings) QueueDeduplication() Deduplication {
	own := s.deduplication()
	f := cmp.Or(table.Find(s.Policy, pluginArgument), table.Find(s.Arguments, pluginArgument))
	if f != nil && own.Header == "" {
		if on, _ := parseSwitch(f); on {
			return Deduplication{Header: pluginHeader, WhileQueued: true}
		}
	}
	return own
}

// ExchangeDeduplication returns the rules of an exchange that routes as the given type.
func (s *Settings) ExchangeDeduplication(routes string) Deduplication {
	if routes != route.Deduplicating {
		return s.deduplication()
	}
	d := Deduplication{Header: pluginHeader, Cache: true, Window: MaxPeriod}
	size, _ := parsePositive(table.Find(s.Arguments, "x-cache-size"))
	d.Size = uint64(size)
	if ttl, ok := parsePositive(table.Find(s.Arguments, "x-cache-ttl")); ok {
		d.Window = min(ttl, MaxPeriod)
	}
	return d
}

// CacheTTL returns how long, in ms, a cache remembers the value of a message.
func (d *Deduplication) CacheTTL(properties []byte) int64 {
	if tag, value, found := table.Header(properties, "x-cache-ttl"); found {
		if ttl, ok := parsePositive(&table.Field{Tag: tag, Value: value}); ok {
			return min(ttl, MaxPeriod)
		}
	}
	return d.Window
}

// deduplicationArguments lists the deduplication arguments that both exchanges and queues accept.
var deduplicationArguments = []queueArgument{
	{"x-deduplication-header", Classic | Quorum | Stream, checkHeaderName},
	{"x-deduplication-window", Classic | Quorum | Stream, requires("x-deduplication-header", integerIn(0, MaxPeriod))},
	{"x-deduplication-size", Classic | Quorum | Stream, requires("x-deduplication-header", integerIn(1, maxDeduplicationSize))},
}

// checkDeduplication validates the plugin's argument of a new queue. Redeclarations do not compare
// it, as in RabbitMQ.
func (c *Queue) checkDeduplication(arguments []table.Field) command.Result {
	f := table.Find(arguments, pluginArgument)
	if f == nil || c.Level < feature.QueueDeduplication {
		return command.Result{}
	}
	var reason string
	on, ok := parseSwitch(f)
	switch own := table.Find(arguments, "x-deduplication-header"); {
	case !ok:
		reason = "expected true or false; to deduplicate by another header, use the argument x-deduplication-header"
	case on && own != nil && string(own.Value) != pluginHeader:
		reason = "the argument x-deduplication-header names another header; remove one of the two"
	default:
		return command.Result{}
	}
	return c.invalid("arg", f.Name, ": "+reason)
}

// checkCacheArguments validates the arguments of an x-message-deduplication exchange. The cache is
// always replicated and durable, whatever x-cache-persistence says.
func checkCacheArguments(arguments []table.Field) command.Result {
	size, sized := parsePositive(table.Find(arguments, "x-cache-size"))
	ttl, where := table.Find(arguments, "x-cache-ttl"), table.Find(arguments, "x-cache-persistence")
	_, timed := parsePositive(ttl)
	switch {
	case !sized:
		return command.Invalid("Missing or invalid argument, 'x-cache-size' must be an integer greater than 0")
	case size > maxDeduplicationSize:
		return command.Invalid("Invalid argument, 'x-cache-size' must be at most %d, like "+
			"x-deduplication-size", maxDeduplicationSize)
	case ttl != nil && !timed:
		return command.Invalid("Invalid argument, 'x-cache-ttl' must be an integer greater than 0")
	case where != nil && !isOneOf("disk", "memory")(where):
		return command.Invalid("Invalid argument, 'x-cache-persistence' must be either 'disk' or 'memory'")
	case table.Find(arguments, "x-deduplication-header") != nil:
		return command.Invalid("Invalid argument, 'x-deduplication-header' can't be combined with "+
			"the type '%s': remove it, or use the type 'fanout'", route.Deduplicating)
	}
	return command.Result{}
}

// parseSwitch reads a boolean, which some clients and forms send as text or as 0 or 1.
func parseSwitch(f *table.Field) (on, ok bool) {
	switch strings.ToLower(f.Text()) {
	case "true", "1":
		return true, true
	case "false", "0", "undefined":
		return false, true
	}
	return false, false
}

// parsePositive reads a positive integer, which may be given as text. f may be nil.
func parsePositive(f *table.Field) (n int64, ok bool) {
	if f == nil {
		return 0, false
	}
	if n, ok = f.Integer(); !ok && f.Tag == 'S' {
		var err error
		n, err = strconv.ParseInt(string(f.Value), 10, 64)
		ok = err == nil
	}
	return n, ok && n > 0
}
