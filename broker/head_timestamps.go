package broker

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/connio"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// headRetention is how long headTimestamps keeps an unused result, at least.
const headRetention = 2 * time.Minute

// headTimestamps caches the timestamp properties of the messages at the heads of queues, so that
// repeated listings do not read a waiting backlog from disk. The zero value is empty. Safe for
// concurrent use.
type headTimestamps struct {
	mu            sync.Mutex
	recent, older map[headKey]headTimestamp // older holds what was last used before rotated
	rotated       time.Time

	large *connio.Pool // bounds the memory for reading large messages; may be nil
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

// lookup returns the timestamp property of the message with the given sequence. ok is false if it
// has none or cannot be read now.
func (h *headTimestamps) lookup(m *fsm.Machine, key headKey, sequence uint64) (timestamp uint64, ok bool) {
	h.mu.Lock()
	t, cached := h.recent[key]
	if !cached {
		t = h.older[key]
	}
	h.mu.Unlock()
	if t.sequence != sequence {
		if size := m.NextKeptSize(key.queue, sequence); size > connio.LargeBody {
			if !h.large.TryAcquire(key.queue, int64(size)) {
				return 0, false
			}
			defer h.large.Release(int64(size))
		}
		// If the message was consumed meanwhile, Read returns its successor, which is the new head.
		head, _, err := m.Read(key.queue, sequence, 1, 1, nil)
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
func (h *headTimestamps) expire(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Sub(h.rotated) >= headRetention {
		h.recent, h.older, h.rotated = nil, h.recent, now
	}
}
