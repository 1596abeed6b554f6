package amqp

import (
	"sync"
	"sync/atomic"
)

// arenaBytes is the size of an arena. It equals the largest read that the frame reader makes.
const arenaBytes = 64 << 10

// arena is pooled memory for the messages that a busy connection received in one socket read. It
// saves an allocation per message, and is reused once all its messages are in the log.
type arena struct {
	memory [arenaBytes]byte
	used   int
	refs   atomic.Int64 // number of its publishes that await a result, plus one while the connection is filling it
	pinned atomic.Bool  // true if its memory may still be in use when refs reaches zero, so it must not be reused
}

var arenaPool = sync.Pool{New: func() any { return new(arena) }}

// allocate returns an empty slice with the given capacity, in which amqp091.Content stores an
// incoming message. While the connection is busy, small slices come from its pooled memory block
// (its arena) instead of the heap.
func (n *connection) allocate(size int) []byte {
	if !n.reader.Busy() || size > arenaBytes/4 {
		return make([]byte, 0, size)
	}
	if n.arena != nil && n.arena.used+size > arenaBytes {
		n.releaseArena()
	}
	if n.arena == nil {
		n.arena = arenaPool.Get().(*arena)
		n.arena.used = 0
		n.arena.pinned.Store(false)
		n.arena.refs.Store(1)
	}
	n.frameInArena = true
	a := n.arena
	a.used += size
	return a.memory[a.used-size : a.used-size : a.used]
}

// releaseArena submits the batched publishes and stops allocating from the connection's current
// pooled memory block (its arena). The arena is not reused if it may hold a partly received
// message.
func (n *connection) releaseArena() {
	if a := n.arena; a != nil {
		n.session.Flush()
		if n.incompleteInArenas > 0 {
			a.Pin()
		}
		n.arena = nil
		a.Release()
	}
}

// Retain implements frontend.Buffer.
func (a *arena) Retain(n int) { a.refs.Add(int64(n)) }

// Pin implements frontend.Buffer.
func (a *arena) Pin() { a.pinned.Store(true) }

// Release implements frontend.Buffer.
func (a *arena) Release() {
	if a.refs.Add(-1) == 0 && !a.pinned.Load() {
		arenaPool.Put(a)
	}
}
