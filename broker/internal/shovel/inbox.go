package shovel

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// Limits on the bytes of one shovel's messages. A larger message is held alone.
const (
	windowBytes     = 32 << 20
	reservedBytes   = 64 << 10 // available even if other shovels have used up the shared memory
	batchBytes      = 8 << 20
	messageOverhead = 256
)

// message is a delivery from the source.
type message struct {
	tag                  uint64
	redelivered          bool
	exchange, routingKey string
	properties           amqp091.PropertyBytes
	body                 []byte
	size                 int    // bytes charged to the inbox
	offset, after        uint64 // in a source stream: its own offset, and the position before it
	confirmed            bool
	unreserve            func() // ends the effect of Broker.ReserveIncoming; may be nil
}

// memory accounts for the messages of all shovels. Only half of it is used to read ahead, so that
// shovels with a stalled destination leave room for the others.
type memory struct {
	limit int

	mu    sync.Mutex    // also guards the fields of every inbox
	used  int           // guarded by mu
	freed chan struct{} // closed when used drops; nil if no goroutine waits; guarded by mu
}

// Results of inbox.take other than messages and failures.
var (
	errIdle   = errors.New("no message has arrived")
	errPaused = errors.New("the source has stopped delivering, as requested")
)

// inbox holds the deliveries of one connection to a source until they are confirmed.
type inbox struct {
	memory  *memory
	pending *atomic.Int64 // counts arrivals
	arrived chan struct{} // capacity 1

	queue  []*message
	bytes  int   // reserved and not released
	paused bool  // take has yet to return errPaused
	err    error // why no more messages arrive
}

func newInbox(m *memory, pending *atomic.Int64) *inbox {
	return &inbox{memory: m, pending: pending, arrived: make(chan struct{}, 1)}
}

// update runs change under the lock and wakes take.
func (in *inbox) update(change func()) {
	in.memory.mu.Lock()
	change()
	in.memory.mu.Unlock()
	signal(in.arrived)
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// fits reports whether a message may be added. The caller holds the lock.
func (in *inbox) fits(size int) bool {
	m := in.memory
	return in.bytes+size <= reservedBytes || in.bytes == 0 && m.used < m.limit ||
		in.bytes+size <= windowBytes && m.used+size <= m.limit/2
}

// charge adds bytes, which may be negative, to the accounts. The caller holds the lock.
func (in *inbox) charge(bytes int) {
	m := in.memory
	in.bytes += bytes
	m.used += bytes
	if bytes <= 0 && m.freed != nil {
		close(m.freed)
		m.freed = nil
	}
}

func (in *inbox) hasRoom() bool {
	in.memory.mu.Lock()
	defer in.memory.mu.Unlock()
	return in.err == nil && in.fits(0)
}

// reserve waits until size bytes fit and charges them. It returns false if the inbox has ended.
func (in *inbox) reserve(size int) bool {
	m := in.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	for in.err == nil && !in.fits(size) {
		if m.freed == nil {
			m.freed = make(chan struct{})
		}
		freed := m.freed
		m.mu.Unlock()
		<-freed
		m.mu.Lock()
	}
	if in.err == nil && size > 0 {
		in.charge(size)
	}
	return in.err == nil
}

// put adds a message, for which reserved bytes have been charged already.
func (in *inbox) put(m *message, reserved int) {
	in.update(func() {
		if in.err != nil {
			return
		}
		if m.size = sizeOf(len(m.properties), len(m.body)); m.size != reserved {
			in.charge(m.size - reserved)
		}
		in.queue = append(in.queue, m)
		in.pending.Add(1)
	})
}

func sizeOf(properties, body int) int { return properties + body + messageOverhead }

// release frees the memory of messages that take returned.
func (in *inbox) release(bytes int) {
	in.memory.mu.Lock()
	defer in.memory.mu.Unlock()
	in.charge(-bytes)
}

// pause makes take return errPaused once, after the messages that have arrived.
func (in *inbox) pause() { in.update(func() { in.paused = true }) }

// end refuses further messages. take returns err after those that have arrived.
func (in *inbox) end(err error) {
	in.update(func() {
		if in.err == nil {
			in.err = err
			in.charge(0) // wakes reserve
		}
	})
}

// fail is end for a source that has requeued its deliveries, so it discards the waiting messages.
func (in *inbox) fail(err error) {
	in.end(err)
	in.update(func() { in.queue = nil })
}

// close frees all memory. It must not be followed by release.
func (in *inbox) close() {
	in.fail(context.Canceled)
	in.update(func() { in.charge(-in.bytes) })
}

// take waits for messages and returns up to limit of them. It returns none if interrupt is closed,
// and errIdle if idle is positive and passes.
func (in *inbox) take(ctx context.Context, limit int, idle time.Duration, interrupt <-chan struct{}) ([]*message, error) {
	var timeout <-chan time.Time
	if idle > 0 {
		timeout = time.After(idle)
	}
	for ctx.Err() == nil {
		if batch, err := in.poll(limit); len(batch) > 0 || err != nil {
			return batch, err
		}
		select {
		case <-in.arrived:
		case <-ctx.Done():
		case <-interrupt:
			return nil, nil
		case <-timeout:
			return nil, errIdle
		}
	}
	return nil, ctx.Err()
}

func (in *inbox) poll(limit int) ([]*message, error) {
	in.memory.mu.Lock()
	defer in.memory.mu.Unlock()
	switch {
	case len(in.queue) > 0:
		n := prefixLength(in.queue[:min(limit, len(in.queue))], batchBytes)
		batch := slices.Clone(in.queue[:n])
		clear(in.queue[:n])
		in.queue = in.queue[n:]
		return batch, nil
	case in.paused && in.err == nil:
		in.paused = false
		return nil, errPaused
	}
	return nil, in.err
}

// prefixLength returns how many of the first messages fit into the given bytes, but at least one.
func prefixLength(list []*message, bytes int) int {
	for i, m := range list {
		if bytes -= m.size; bytes < 0 {
			return max(i, 1)
		}
	}
	return len(list)
}
