package metering

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/leader/redrive"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// headRetention is how long Heads keeps an unused result, at least.
const headRetention = 2 * time.Minute

// Heads caches some properties of the messages at the heads of queues, so that
// repeated listings do not read a waiting backlog from disk. Safe for concurrent use.
type Heads struct {
	Machine *fsm.Machine
	Large   *connio.Pool // bounds the memory for reading large messages; may be nil

	mu            sync.Mutex
	recent, older map[headKey]headInfo // older holds what was last used before rotated
	rotated       time.Time
}

// headKey identifies a queue's oldest message, or its oldest ready one.
type headKey struct {
	queue uint64
	ready bool
}

type headInfo struct {
	sequence uint64
	value    uint64 // the timestamp property, if present
	present  bool
	origin   string // the queue that first dead-lettered the message, if any
}

// Timestamp returns the earlier of the timestamp properties of a queue's oldest message and its
// oldest ready message, given their sequences. ok is false if neither has one.
func (h *Heads) Timestamp(queue, oldest, oldestReady uint64) (timestamp uint64, ok bool) {
	first := h.lookup(headKey{queue: queue}, oldest)
	if oldestReady > oldest {
		ready := h.lookup(headKey{queue, true}, oldestReady)
		if ready.present && (!first.present || ready.value < first.value) {
			return ready.value, true
		}
	}
	return first.value, first.present
}

// Origin returns the queue that first dead-lettered a queue's oldest message, given its sequence. It
// is "" if the message is not a dead letter.
func (h *Heads) Origin(queue, oldest uint64) string {
	return h.lookup(headKey{queue: queue}, oldest).origin
}

// lookup describes the message with the given sequence. The result is zero if it cannot be read now.
func (h *Heads) lookup(key headKey, sequence uint64) headInfo {
	h.mu.Lock()
	t, cached := h.recent[key]
	if !cached {
		t = h.older[key]
	}
	h.mu.Unlock()
	if t.sequence != sequence {
		if size := h.Machine.NextKeptSize(key.queue, sequence); size > connio.LargeBody {
			if !h.Large.TryAcquire(key.queue, int64(size)) {
				return headInfo{}
			}
			defer h.Large.Release(int64(size))
		}
		// If the message was consumed meanwhile, Read returns its successor, which is the new head.
		head, _, err := h.Machine.Read(key.queue, sequence, 1, 1, nil)
		if err != nil || len(head) == 0 {
			return headInfo{}
		}
		convert.Expand(&head[0], "")
		t = headInfo{sequence: head[0].Sequence}
		if death, ok := redrive.FirstDeath(head[0].Properties); ok {
			t.origin = death.Queue
		}
		if value, _ := amqp091.PropertyBytes(head[0].Properties).Value(amqp091.PropertyTimestamp); len(value) == 8 {
			t.value, t.present = binary.BigEndian.Uint64(value), true
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.recent == nil {
		h.recent = map[headKey]headInfo{}
	}
	h.recent[key] = t
	return t
}

// expire drops the results that have not been used for a while.
func (h *Heads) expire(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Sub(h.rotated) >= headRetention {
		h.recent, h.older, h.rotated = nil, h.recent, now
	}
}
