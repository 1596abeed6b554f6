package metering

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/connio"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// headRetention is how long Heads keeps an unused result, at least.
const headRetention = 2 * time.Minute

// Heads caches the timestamp properties of the messages at the heads of queues, so that
// repeated listings do not read a waiting backlog from disk. Safe for concurrent use.
type Heads struct {
	Machine *fsm.Machine
	Large   *connio.Pool // bounds the memory for reading large messages; may be nil

	mu            sync.Mutex
	recent, older map[headKey]headTimestamp // older holds what was last used before rotated
	rotated       time.Time
}

// headKey identifies a queue's oldest message, or its oldest ready one.
type headKey struct {
	queue uint64
	ready bool
}

type headTimestamp struct {
	sequence uint64
	value    uint64
	present  bool
}

// Timestamp returns the earlier of the timestamp properties of a queue's oldest message and its
// oldest ready message, given their sequences. ok is false if neither has one.
func (h *Heads) Timestamp(queue, oldest, oldestReady uint64) (timestamp uint64, ok bool) {
	timestamp, ok = h.lookup(headKey{queue: queue}, oldest)
	if oldestReady > oldest {
		ready, found := h.lookup(headKey{queue, true}, oldestReady)
		if found && (!ok || ready < timestamp) {
			return ready, true
		}
	}
	return timestamp, ok
}

// lookup returns the timestamp property of the message with the given sequence. ok is false if it
// has none or cannot be read now.
func (h *Heads) lookup(key headKey, sequence uint64) (timestamp uint64, ok bool) {
	h.mu.Lock()
	t, cached := h.recent[key]
	if !cached {
		t = h.older[key]
	}
	h.mu.Unlock()
	if t.sequence != sequence {
		if size := h.Machine.NextKeptSize(key.queue, sequence); size > connio.LargeBody {
			if !h.Large.TryAcquire(key.queue, int64(size)) {
				return 0, false
			}
			defer h.Large.Release(int64(size))
		}
		// If the message was consumed meanwhile, Read returns its successor, which is the new head.
		head, _, err := h.Machine.Read(key.queue, sequence, 1, 1, nil)
		if err != nil || len(head) == 0 {
			return 0, false
		}
		t = headTimestamp{sequence: head[0].Sequence}
		if value, _ := amqp091.PropertyBytes(head[0].Properties).Value(amqp091.PropertyTimestamp); len(value) == 8 {
			t.value, t.present = binary.BigEndian.Uint64(value), true
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.recent == nil {
		h.recent = map[headKey]headTimestamp{}
	}
	h.recent[key] = t
	return t.value, t.present
}

// expire drops the results that have not been used for a while.
func (h *Heads) expire(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Sub(h.rotated) >= headRetention {
		h.recent, h.older, h.rotated = nil, h.recent, now
	}
}
