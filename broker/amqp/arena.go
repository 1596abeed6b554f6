package amqp

import (
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/fsm"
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
	n.flush()
	if a := n.arena; a != nil {
		if n.incompleteInArenas > 0 {
			a.pinned.Store(true)
		}
		n.arena = nil
		a.release(1)
	}
}

// pinArena keeps the connection's current pooled memory block (its arena) from being reused,
// because one of the messages in it may still be read after that message is written to the Raft
// log.
func (n *connection) pinArena() {
	if n.arena != nil {
		n.arena.pinned.Store(true)
	}
}

func (a *arena) release(publishes int64) {
	if a.refs.Add(-publishes) == 0 && !a.pinned.Load() {
		arenaPool.Put(a)
	}
}

// arenaCompleter receives the results of publishes whose messages are stored in a pooled memory
// block (an arena). It passes each result to the channel and releases one reference to the arena.
type arenaCompleter struct {
	*channel
	arena *arena
}

// Complete implements broker.Completer.
func (a *arenaCompleter) Complete(number uint64, r fsm.Result) {
	a.channel.Complete(number, r)
	if r.Code >= 600 { // the outcome is unknown, so the proposer may still be encoding the message
		a.arena.pinned.Store(true)
	}
	a.arena.release(1)
}
