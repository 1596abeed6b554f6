package amqp

import (
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/limit/bodypool"
	"github.com/warrenmq/warren/fsm"
)

// reservation lets a connection allocate a large body at once, instead of growing it as it arrives.
// A header alone must not take much memory, so that applies to one message at a time, and only up to
// twice the size of a body that the client has really sent.
type reservation struct {
	message *incoming // whose body is from bodypool; may be nil
	largest int       // size of the largest complete body
}

// reserve allocates the body of a message whose header has arrived, if it qualifies.
func (r *reservation) reserve(m *incoming) {
	if r.message == nil && m.Body == nil && m.Size > bodypool.MinBytes &&
		m.Size <= uint64(min(2*r.largest, fsm.MaxInlineBody)) {
		r.message, m.Body, m.pooled = m, bodypool.Get(int(m.Size)), true
	}
}

// unfilled returns the bytes that are allocated but have not arrived.
func (r *reservation) unfilled() int {
	if r.message == nil {
		return 0
	}
	return cap(r.message.Body) - len(r.message.Body)
}

// end gives up the reservation if m has it.
func (r *reservation) end(m *incoming) {
	if r.message == m {
		r.message, m.pooled = nil, false
	}
}

// pooledBody returns one message's body to bodypool after its result. It implements frontend.Buffer.
type pooledBody struct {
	body   []byte
	refs   atomic.Int64
	pinned atomic.Bool
}

// Retain implements frontend.Buffer.
func (b *pooledBody) Retain(n int) { b.refs.Add(int64(n)) }

// Pin implements frontend.Buffer.
func (b *pooledBody) Pin() { b.pinned.Store(true) }

// Release implements frontend.Buffer.
func (b *pooledBody) Release() {
	if b.refs.Add(-1) == 0 && !b.pinned.Load() {
		bodypool.Put(b.body)
	}
}
