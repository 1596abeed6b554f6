package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// Defaults and limits of header-based deduplication.
const (
	defaultDeduplicationWindow = 10 * 60 * 1000 // ms
	defaultDeduplicationSize   = 100_000        // values per exchange or queue
	maxDeduplicationSize       = 1_000_000
	// maxDedupEntries limits the values in all deduplication windows together, at about 60 bytes of
	// memory each. Above the limit, the largest window evicts its oldest values.
	maxDedupEntries = 4 << 20
	// dedupEvictBatch is the number of values evicted at once above the limit, and the maximum
	// number that one log entry expires.
	dedupEvictBatch = 1000
)

// deduplication configures how an exchange or a queue detects duplicates: messages are duplicates
// if they have equal values in one header.
type deduplication struct {
	header string // empty if deduplication is off
	window int64  // ms after which a value is forgotten; 0 means never
	size   uint64 // number of later values after which a value is forgotten

	// At most one of these selects a mode of RabbitMQ's plugin. See deduplicate_plugin.go.
	cache bool            // each value has its own TTL, by default window
	queue *msgstore.Queue // a value is remembered while its message is in this queue
}

func (s *settings) deduplication() (d deduplication) {
	d.header, _ = s.text("x-deduplication-header")
	if d.window = s.integer("x-deduplication-window"); d.window < 0 {
		d.window = defaultDeduplicationWindow
	}
	size := s.integer("x-deduplication-size")
	if size <= 0 {
		size = defaultDeduplicationSize
	}
	d.size = min(uint64(size), maxDeduplicationSize)
	return d
}

// valueKey identifies a header value by 128 bits of a cryptographic hash. Two values have the same
// key exactly when a headers exchange would consider them equal.
type valueKey [2]uint64

// keyOf returns a hash of the value of the message's deduplication header. ok is false if the
// header is missing or void.
func (d *deduplication) keyOf(properties []byte) (k valueKey, ok bool) {
	tag, value, ok := table.Header(properties, d.header)
	if !ok || tag == 'V' {
		return k, false
	}
	var short [128]byte
	sum := sha256.Sum256(table.AppendCanonical(short[:0], tag, value))
	return valueKey{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}, true
}

// checkDuplicate reports whether w has already seen a message with these properties, and counts the
// duplicate if so. A nil window reports no duplicates.
func (s *state) checkDuplicate(w *dedupWindow, properties []byte) bool {
	if !w.has(properties, s.clock) {
		return false
	}
	s.countDuplicate(w)
	return true
}

func (s *state) countDuplicate(w *dedupWindow) {
	s.counters.deduplicated++
	s.sum -= w.digest()
	w.duplicates++
	s.sum += w.digest()
}

// recordSeen adds the message's deduplication value to w. The caller must call enforceDedupLimit
// afterwards. A window that tracks a queue is filled by recordQueued instead.
func (s *state) recordSeen(w *dedupWindow, properties []byte) {
	if w == nil || w.tracksQueue() {
		return
	}
	k, ok := w.rules.keyOf(properties)
	if !ok {
		return
	}
	entry := dedupEntry{k, s.clock}
	if w.rules.cache {
		entry.at += w.rules.cacheTTL(properties)
	}
	s.addDedupEntry(w, entry)
	for range 2 { // evict more than was added, so that an oversized window shrinks
		if w.first == w.next || !w.isExpired(w.first, s.clock) {
			break
		}
		s.dropOldestDedupEntry(w)
	}
}

// enforceDedupLimit evicts values from the largest deduplication window until all windows together
// are within the limit. It must run only after all destination queues have recorded a message.
// Before that, which window is largest depends on the routing order, which differs between nodes.
// v is the vhost of the message.
func (s *state) enforceDedupLimit(v *vhost) {
	s.enforceVhostDedupLimit(v)
	for s.dedupEntries > s.dedupLimit {
		largest := s.largestWindow()
		for range min(largest.count(), dedupEvictBatch) {
			s.dropOldestDedupEntry(largest)
		}
	}
}

// filterDuplicates returns the queues that have not seen the message, and records it in those that
// will accept it. refused is true if any of them is full.
func (s *state) filterDuplicates(queues []*queue, properties []byte, body uint64) (fresh []*queue, refused bool) {
	fresh = queues[:0] // filter in place; queues is the router's scratch slice
	for _, q := range queues {
		if s.checkDuplicate(q.window, properties) {
			continue
		}
		fresh = append(fresh, q)
		if s.entry.capacityChecked || q.hasCapacity(1, body) {
			s.recordSeen(q.window, properties)
		} else {
			refused = true
		}
	}
	return fresh, refused
}

// expireDedupEntries evicts a batch of expired deduplication values, so that idle exchanges and
// queues release their memory too.
func (s *state) expireDedupEntries() {
	for range dedupEvictBatch {
		if len(s.expiringWindows) == 0 || s.expiringWindows[0].nextExpiry() > s.clock {
			return
		}
		s.dropOldestDedupEntry(s.expiringWindows[0].dedupWindow)
	}
}

// deduplicationArguments lists the deduplication arguments that both exchanges and queues accept.
var deduplicationArguments = []queueArgument{
	{"x-deduplication-header", classic | quorum | stream, checkHeaderName},
	{"x-deduplication-window", classic | quorum | stream, requires("x-deduplication-header", integerIn(0, maxPeriod))},
	{"x-deduplication-size", classic | quorum | stream, requires("x-deduplication-header", integerIn(1, maxDeduplicationSize))},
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
				return refuse(PreconditionFailed, "invalid arg '%s' for exchange '%s' in vhost '%s': %s",
					a.name, c.Name, v.name, reason)
			}
		}
	}
	return Result{}
}
