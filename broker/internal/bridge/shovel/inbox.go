package shovel

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/spool"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Limits on the bytes of one shovel's messages. A larger message is held alone.
const (
	windowBytes     = 32 << 20
	reservedBytes   = 64 << 10 // available even if other shovels have used up the shared memory
	smallBody       = 4 << 10  // is never left in a local source
	vhostBytes      = 1 << 20  // like reservedBytes, for all shovels of a vhost
	batchBytes      = 8 << 20
	messageOverhead = 256
)

// message is a delivery from the source.
type message struct {
	tag                  uint64
	redelivered          bool   // by a remote source, which may have added its count to the headers
	repeated             bool   // by a local source
	deliveries           uint64 // earlier ones, if the source counts them
	exchange, routingKey string
	properties           amqp091.PropertyBytes
	body                 []byte
	size                 int    // bytes charged to the inbox
	offset, after        uint64 // in a source stream: its own offset, and the position before it
	origin               uint64 // identifies that stream: see position.Digest and position.Number
	confirmed            bool
	dropped              bool   // it is confirmed, but has reached no queue
	unreserve            func() // releases the memory reserved for sending the body; may be nil

	// These fields are set only by a remote source.
	checksum uint32 // of the body
	arrived  time.Time

	file *spool.File // holds the body and then the properties, while they are not in memory
	// stored reads the body, if that was left in a local source or in its file. Such a message is sent alone.
	stored   func() (body []byte, found bool, err error)
	bodySize int // in file, or stored
}

// memory accounts for the messages of all shovels. Only half of it is used to read ahead, so that
// shovels with a stalled destination leave room for the others.
type memory struct {
	limit int

	mu    sync.Mutex    // also guards the fields of every inbox
	used  int           // guarded by mu
	freed chan struct{} // closed when used drops; nil if no goroutine waits; guarded by mu

	vhosts map[uint64]usage // guarded by mu
}

// usage is the memory of one vhost's shovels, in bytes.
type usage struct {
	all      int
	reserved int // the first reservedBytes of each shovel
}

// changed returns a channel that is closed when memory is freed. The caller holds mu.
func (m *memory) changed() <-chan struct{} {
	if m.freed == nil {
		m.freed = make(chan struct{})
	}
	return m.freed
}

// Results of inbox.take other than messages and failures.
var (
	errIdle   = errors.New("no message has arrived")
	errPaused = errors.New("the source has stopped delivering, as requested")
)

// inbox holds the deliveries of one connection to a source until they are confirmed.
type inbox struct {
	memory   *memory
	vhost    uint64 // the shovel's own
	progress *progress
	prefetch int           // the shovel's src-prefetch-count
	arrived  chan struct{} // capacity 1
	released sync.Cond     // on memory.mu
	// incoming is called before a body is read into memory; may be nil. See Broker.ReserveIncoming.
	incoming func(body int) (release func())

	// lent is the file of the last message that take returned with a stored body, until release or close.
	lent *spool.File

	queue    []*message
	spooled  int // messages at the end of queue that are in files
	arrivals arrivals
	bytes    int   // reserved and not released
	overflow bool  // a body was left in the source, and the inbox has not been empty since
	paused   bool  // take has yet to return errPaused
	err      error // why no more messages arrive
}

func newInbox(m *memory, vhost uint64, p *progress, prefetch int) *inbox {
	return &inbox{memory: m, vhost: vhost, progress: p, prefetch: prefetch, arrived: make(chan struct{}, 1),
		released: sync.Cond{L: &m.mu}}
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
	return in.bytes+size <= windowBytes && m.used+size <= m.limit/2 ||
		in.bytes == 0 && (m.used < m.limit || size <= reservedBytes) || in.guaranteed(size)
}

// guaranteed reports whether a message fits whatever other vhosts hold. The caller holds the lock.
func (in *inbox) guaranteed(size int) bool {
	own := in.memory.vhosts[in.vhost]
	return in.bytes+size <= reservedBytes && own.reserved < in.memory.limit/2 ||
		in.bytes == 0 && own.all+size <= vhostBytes
}

// keepOrLeave drops the body of a local delivery unless there is memory for it. The caller holds the
// lock.
func (in *inbox) keepOrLeave(m *message) {
	if size := sizeOf(len(m.properties), len(m.body)); in.memory.used+size <= in.memory.limit || in.guaranteed(size) {
		m.stored = nil
		return
	}
	// The other fields may refer to the body's buffer.
	m.exchange, m.routingKey = strings.Clone(m.exchange), strings.Clone(m.routingKey)
	m.properties, m.bodySize, m.body, in.overflow = slices.Clone(m.properties), len(m.body), nil, true
}

// charge adds bytes, which may be negative, to the accounts. The caller holds the lock.
func (in *inbox) charge(bytes int) {
	m := in.memory
	own := m.vhosts[in.vhost]
	own.all += bytes
	own.reserved += min(in.bytes+bytes, reservedBytes) - min(in.bytes, reservedBytes)
	m.vhosts[in.vhost] = own
	if own.all == 0 {
		delete(m.vhosts, in.vhost)
	}
	in.bytes += bytes
	in.overflow = in.overflow && in.bytes > 0
	m.used += bytes
	if bytes > 0 {
		return
	}
	in.released.Broadcast()
	if m.freed != nil {
		close(m.freed)
		m.freed = nil
	}
}

// wantsMore reports whether another message may be requested. The caller holds the lock.
func (in *inbox) wantsMore() bool {
	return in.spooled == 0 && !in.overflow && in.fits(0) && (in.bytes == 0 || !in.arrivals.requeued)
}

func (in *inbox) hasRoom() bool {
	in.memory.mu.Lock()
	defer in.memory.mu.Unlock()
	return in.err == nil && in.wantsMore()
}

// awaitRoom waits until hasRoom is true. It returns false if the inbox has ended. An empty inbox
// always wants more, so only its own releases wake the caller, not those of every other shovel.
func (in *inbox) awaitRoom() bool {
	m := in.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	for in.err == nil && !in.wantsMore() {
		in.released.Wait()
	}
	return in.err == nil
}

// reserve charges size bytes if they fit. Otherwise it returns a channel that is closed when they
// may, or nil if the inbox has ended.
func (in *inbox) reserve(size int) (reserved bool, retry <-chan struct{}) {
	in.memory.mu.Lock()
	defer in.memory.mu.Unlock()
	switch {
	case in.err != nil:
		return false, nil
	case in.spooled > 0: // a later message must not take the memory that an earlier one needs
		return false, in.memory.changed()
	}
	fits := in.fits(size)
	in.progress.starved.Store(!fits && in.bytes == 0)
	if !fits {
		return false, in.memory.changed()
	}
	in.charge(size)
	return true, nil
}

// put adds a message, for which reserved bytes have been charged already. A message in a file must
// have its size set.
func (in *inbox) put(m *message, reserved int) {
	refused := false
	in.update(func() {
		if refused = in.err != nil; refused {
			return
		}
		if m.stored != nil {
			in.keepOrLeave(m)
		}
		if m.file != nil {
			in.spooled++
		} else if m.size = sizeOf(len(m.properties), len(m.body)); m.size != reserved {
			in.charge(m.size - reserved)
		}
		in.arrivals.record(m, in.prefetch)
		in.queue = append(in.queue, m)
		in.progress.pending.Add(1)
	})
	if refused {
		m.removeFile()
	}
}

func (m *message) removeFile() {
	if m.file != nil {
		m.file.Remove()
		m.file = nil
	}
}

func sizeOf(properties, body int) int { return properties + body + messageOverhead }

// release frees the memory of messages that take returned.
func (in *inbox) release(bytes int) {
	in.removeLent()
	in.memory.mu.Lock()
	defer in.memory.mu.Unlock()
	in.charge(-bytes)
}

func (in *inbox) removeLent() {
	if in.lent != nil {
		in.lent.Remove()
		in.lent = nil
	}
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
// It keeps the first if that had been requeued before, because the source may have dropped it now.
func (in *inbox) fail(err error) {
	in.end(err)
	in.discard(true)
}

func (in *inbox) discard(keepRequeued bool) {
	var discarded []*message
	in.update(func() {
		discarded, in.queue, in.spooled = in.queue, nil, 0
		if keepRequeued && len(discarded) > 0 && discarded[0].deliveries > 0 && discarded[0].file == nil {
			in.queue, discarded = discarded[:1:1], discarded[1:]
		}
	})
	for _, m := range discarded {
		m.removeFile()
	}
}

// close frees all memory and files, and returns what has arrived. It must not be followed by release.
func (in *inbox) close() (a arrivals) {
	in.end(context.Canceled)
	in.discard(false)
	in.removeLent()
	in.update(func() {
		in.charge(-in.bytes)
		in.progress.starved.Store(false)
		a = in.arrivals
	})
	return a
}

// take waits for messages and returns up to limit of them. It returns none if interrupt is closed,
// and errIdle if idle is positive and passes.
func (in *inbox) take(ctx context.Context, limit int, idle time.Duration, interrupt <-chan struct{}) ([]*message, error) {
	var timeout <-chan time.Time
	if idle > 0 {
		timeout = time.After(idle)
	}
	for ctx.Err() == nil {
		if batch, err := in.poll(limit); err != nil {
			return nil, err
		} else if len(batch) > 0 {
			return in.load(batch)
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

// poll removes the next batch from the queue, and charges those of its messages that are in files.
// If the first one does not fit, its body stays in the file, because other vhosts may never free
// their memory.
func (in *inbox) poll(limit int) (batch []*message, err error) {
	in.memory.mu.Lock()
	defer in.memory.mu.Unlock()
	switch {
	case len(in.queue) > 0:
		n := prefixLength(in.queue[:min(limit, len(in.queue))], batchBytes)
		batch = make([]*message, 0, n)
		for _, m := range in.queue[:n] {
			if m.file != nil {
				if fits := in.fits(m.size); !fits && len(batch) > 0 {
					break
				} else if !fits {
					m.leaveInFile()
				}
				in.charge(m.size)
				in.spooled--
			}
			if batch = append(batch, m); m.stored != nil {
				break
			}
		}
		in.progress.starved.Store(false)
		clear(in.queue[:len(batch)])
		in.queue = in.queue[len(batch):]
		return batch, nil
	case in.paused && in.err == nil:
		in.paused = false
		return nil, errPaused
	}
	return nil, in.err
}

func (m *message) leaveInFile() {
	file := m.file
	m.size -= m.bodySize
	m.stored = func() ([]byte, bool, error) {
		body, err := file.ReadRange(0, m.bodySize)
		return body, true, err
	}
}

// load reads the messages of a batch that are in files.
func (in *inbox) load(batch []*message) (_ []*message, err error) {
	for _, m := range batch {
		if m.file != nil && m.stored != nil { // it is alone
			in.lent, m.file = m.file, nil
			m.properties, err = in.lent.ReadRange(m.bodySize, m.size-messageOverhead)
		} else if m.file != nil && err == nil {
			if in.incoming != nil {
				m.unreserve = in.incoming(m.bodySize)
			}
			var contents []byte
			if contents, err = m.file.Read(); err == nil {
				m.body, m.properties = contents[:m.bodySize:m.bodySize], contents[m.bodySize:]
			}
		}
		m.removeFile()
	}
	if err != nil {
		return nil, fmt.Errorf("read a delivery from disk: %w", err)
	}
	return batch, nil
}

// prefixLength returns how many of the first messages fit into the given bytes, but at least one.
// A message with a stored body fits only alone.
func prefixLength(list []*message, bytes int) int {
	for i, m := range list {
		bytes -= m.size
		if bytes < 0 || m.stored != nil {
			return max(i, 1)
		}
	}
	return len(list)
}
