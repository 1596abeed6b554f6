package fsm

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// RabbitMQ's deduplication plugin has two modes, both of which use a dedupWindow:
//
//   - A queue with x-message-deduplication drops a message while another with the same value is in
//     the queue. Its window *tracks the queue*: each value refers to a message by sequence, so
//     every way of removing that message ends the value at once. Ended values are evicted lazily.
//   - An exchange of type x-message-deduplication has a *cache* of the values that it routed.

const (
	pluginHeader   = "x-deduplication-header"  // the message header that holds the value
	pluginArgument = "x-message-deduplication" // the queue argument and policy key
)

// pluginDeduplication reports whether a queue's settings turn on the plugin's deduplication. As in
// the plugin, its policy key takes precedence over its argument.
func (s *settings) pluginDeduplication() (on bool) {
	if f := cmp.Or(table.Find(s.policy, pluginArgument), table.Find(s.arguments, pluginArgument)); f != nil {
		on, _ = parseSwitch(f)
	}
	return on
}

// deduplication returns the rules of a queue. Warren's own settings take precedence over the
// plugin's.
func (q *queue) deduplication(r *resolvedRules) deduplication {
	if r.deduplication.header != "" || !r.pluginDeduplication {
		return r.deduplication
	}
	return deduplication{header: pluginHeader, queue: &q.messages}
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

// checkQueueDeduplication validates the plugin's argument of a new queue. Redeclarations do not
// compare it, as in RabbitMQ.
func (s *state) checkQueueDeduplication(name string, v *vhost, arguments []table.Field) Result {
	f := table.Find(arguments, pluginArgument)
	if f == nil || s.featureLevel < feature.QueueDeduplication {
		return Result{}
	}
	var reason string
	on, ok := parseSwitch(f)
	switch own := table.Find(arguments, "x-deduplication-header"); {
	case !ok:
		reason = "expected true or false; to deduplicate by another header, use the argument x-deduplication-header"
	case on && own != nil && string(own.Value) != pluginHeader:
		reason = "the argument x-deduplication-header names another header; remove one of the two"
	default:
		return Result{}
	}
	return refuse(PreconditionFailed, "invalid arg '%s' for queue '%s' in vhost '%s': %s", f.Name, name, v.name, reason)
}

// tracksQueue reports whether w remembers values only while their messages are queued. w may be
// nil.
func (w *dedupWindow) tracksQueue() bool { return w != nil && w.rules.queue != nil }

// recordQueued adds the value of q's newest message to its window, which must track the queue. A
// duplicate that bypassed the check is not recorded. The caller must call enforceDedupLimit
// afterwards.
func (s *state) recordQueued(q *queue, properties []byte) {
	w := q.window
	k, ok := w.rules.keyOf(properties)
	if !ok || s.featureLevel < feature.QueueDeduplication || w.hasKey(k, s.clock) {
		return
	}
	s.addDedupEntry(w, dedupEntry{k, int64(q.messages.Last())})
	s.pruneQueued(q, 4) // evict more than was added, so that an oversized window shrinks
}

// pruneQueued examines up to limit of the oldest values of a window that tracks q, and evicts those
// whose messages are gone. While more than half of the values have ended, it moves the others to
// the back, so that one old message does not keep all later values in memory.
func (s *state) pruneQueued(q *queue, limit int) {
	w := q.window
	if !w.tracksQueue() || w.count() == 0 {
		return
	}
	if q.messages.Len() == 0 {
		s.clearWindow(w)
		return
	}
	for ; limit > 0 && w.count() > 0; limit-- {
		oldest := *w.at(w.first)
		keep := !w.isExpired(w.first, s.clock) && w.positions[oldest.key] == w.first
		if keep && w.count() <= 2*q.messages.Len() {
			return
		}
		if s.dropOldestDedupEntry(w); keep {
			s.addDedupEntry(w, oldest)
		}
	}
}

// wouldDeduplicate predicts whether q will drop a publish as a duplicate. settles is true if the
// publish is in a transaction that may first remove the message that it duplicates.
func (q *queue) wouldDeduplicate(properties []byte, now int64, settles bool) bool {
	return !(settles && q.window.tracksQueue()) && q.window.has(properties, now)
}

// hasSettles reports whether the transaction has operations other than publishes.
func hasSettles(c *Transaction) bool {
	return slices.ContainsFunc(c.Operations, func(o Command) bool { return OpcodeOf(o) != OpPublish })
}

// DeduplicatesQueued reports whether a queue drops messages that duplicate one that it still holds.
func (m *Machine) DeduplicatesQueued(queue uint64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := m.state.queues[queue]
	return q != nil && q.window.tracksQueue()
}

// deduplication returns the rules of an exchange.
func (e *exchange) deduplication(set *settings) deduplication {
	if e.routes != deduplicating {
		return set.deduplication()
	}
	d := deduplication{header: pluginHeader, cache: true, window: maxPeriod}
	size, _ := parsePositive(table.Find(set.arguments, "x-cache-size"))
	d.size = uint64(size)
	if ttl, ok := parsePositive(table.Find(set.arguments, "x-cache-ttl")); ok {
		d.window = min(ttl, maxPeriod)
	}
	return d
}

// publishWindow returns the window that checks messages published directly to e, or nil. A cache is
// checked during routing instead.
func (e *exchange) publishWindow() *dedupWindow {
	if e.window == nil || e.window.rules.cache {
		return nil
	}
	return e.window
}

// cacheTTL returns how long, in ms, a cache remembers the value of a message.
func (d *deduplication) cacheTTL(properties []byte) int64 {
	if tag, value, found := table.Header(properties, "x-cache-ttl"); found {
		if ttl, ok := parsePositive(&table.Field{Tag: tag, Value: value}); ok {
			return min(ttl, maxPeriod)
		}
	}
	return d.window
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

// checkCacheArguments validates the arguments of an x-message-deduplication exchange. The cache is
// always replicated and durable, whatever x-cache-persistence says.
func checkCacheArguments(arguments []table.Field) Result {
	size, sized := parsePositive(table.Find(arguments, "x-cache-size"))
	ttl, where := table.Find(arguments, "x-cache-ttl"), table.Find(arguments, "x-cache-persistence")
	_, timed := parsePositive(ttl)
	switch {
	case !sized:
		return refuse(PreconditionFailed, "Missing or invalid argument, 'x-cache-size' must be an integer greater than 0")
	case size > maxDeduplicationSize:
		return refuse(PreconditionFailed, "Invalid argument, 'x-cache-size' must be at most %d, like "+
			"x-deduplication-size", maxDeduplicationSize)
	case ttl != nil && !timed:
		return refuse(PreconditionFailed, "Invalid argument, 'x-cache-ttl' must be an integer greater than 0")
	case where != nil && !isOneOf("disk", "memory")(where):
		return refuse(PreconditionFailed, "Invalid argument, 'x-cache-persistence' must be either 'disk' or 'memory'")
	case table.Find(arguments, "x-deduplication-header") != nil:
		return refuse(PreconditionFailed, "Invalid argument, 'x-deduplication-header' can't be combined with "+
			"the type '%s': remove it, or use the type 'fanout'", deduplicating)
	}
	return Result{}
}

// recordRouted updates the caches that the message that was just routed met. They remember it only
// if it was accepted, so that a refused message can be sent again. The caller must call
// enforceDedupLimit afterwards.
func (s *state) recordRouted(properties []byte, accepted bool) {
	for _, e := range s.router.duplicate {
		s.countDuplicate(e.window)
	}
	if accepted {
		for _, e := range s.router.passed {
			s.recordSeen(e.window, properties)
		}
	}
}
