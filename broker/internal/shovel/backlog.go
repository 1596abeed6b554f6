package shovel

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/spool"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	// backlogBytes limits a backlog's memory, and its bodies once it has a prefetch count of messages.
	backlogBytes = windowBytes / 2
	// copyBytes is the memory that a backlog needs for each queue that lacks a message.
	copyBytes = 32
)

// backlog keeps the messages that full queues of a local exchange still lack, so that the exchange's
// other queues need not wait. They stay unacknowledged at the source. It lasts across connections,
// and belongs to the shovel's goroutine.
type backlog struct {
	machine  *fsm.Machine
	account  *inbox // only counts memory
	spool    *spool.Spool
	prefetch int
	// enabled is set if the current batch may add to the backlog.
	enabled  bool
	oneQueue func() bool // see Attachment; may be nil

	lines      map[uint64]*line // by queue number
	count      int              // messages in lines
	bytes      int              // of their bodies
	deliveries uint64           // the most that the source has counted for one of them
	due        time.Time        // of the next retry
	pause      time.Duration

	unacked  map[uint64]*partial // by tag on the current connection
	requeued requeuedPartials
	passed   bool // the current connection has delivered a message that is not in requeued
}

// line holds the messages that one queue lacks, in order.
type line struct {
	waiting []*partial
	limit   int // messages in the next retry
}

// partial is a message that has reached all its queues but those in lacking.
type partial struct {
	message     *message // nil unless it is in a line
	tag         uint64   // 0 once the source has requeued it
	fingerprint fingerprint
	lacking     map[uint64]bool
	charged     int // bytes
}

// requeuedPartials holds the messages that the source is expected to deliver again, oldest first.
type requeuedPartials map[fingerprint][]*partial

// fingerprint identifies the contents of a delivery, because AMQP gives a message no ID.
type fingerprint [sha256.Size]byte

// fingerprintOf needs the body. It ignores delivery counts, and the order of the headers, which
// RabbitMQ may sort when it adds those.
func fingerprintOf(m *message) fingerprint {
	var headers []string
	for name, v := range m.original.Properties.Headers().All() {
		if !slices.Contains(deliveryCountHeaders[:], string(name)) {
			headers = append(headers, fmt.Sprintf("%q%c%s", name, v.Tag, v.Raw))
		}
	}
	slices.Sort(headers)
	h := sha256.New()
	fmt.Fprintf(h, "%q%q%q%q", m.original.Exchange, m.original.RoutingKey, headers,
		[]byte(m.original.Properties.AppendWith(nil, amqp091.PropertyHeaders, nil)))
	h.Write(m.body)
	return fingerprint(h.Sum(nil))
}

// inUse reports whether the next send passes over full queues.
func (b *backlog) inUse() bool {
	return b.count > 0 || b.enabled && (b.oneQueue == nil || !b.oneQueue())
}

// earlier returns the requeued message that a delivery repeats, or nil.
func (b *backlog) earlier(m *message) *partial {
	if len(b.requeued) > 0 && m.original.Redelivered {
		if list := b.requeued[fingerprintOf(m)]; len(list) > 0 {
			return list[0]
		}
	}
	return nil
}

// recognize confirms the first messages of a batch if they repeat requeued ones, and returns none.
// Otherwise it returns the messages before the first such one.
func (b *backlog) recognize(batch []*message) (unknown []*message) {
	for i, m := range batch {
		p := b.earlier(m)
		switch {
		case p == nil && batch[0].confirmed:
			return nil
		case p == nil:
			b.passed, unknown = b.passed || m.only == 0, batch[:i+1]
		case len(unknown) > 0:
			return unknown
		default:
			m.confirmed, m.partial = true, p
			b.requeued[p.fingerprint] = b.requeued[p.fingerprint][1:]
			if len(b.requeued[p.fingerprint]) == 0 {
				delete(b.requeued, p.fingerprint)
			}
		}
	}
	return unknown
}

// keep takes over a confirmed message of the inbox, and reports whether a queue lacks it.
func (b *backlog) keep(m *message, from *inbox) bool {
	p := m.partial
	if p == nil {
		return false
	}
	p.tag, b.unacked[m.tag] = m.tag, p
	if len(p.lacking) == 0 {
		return false
	}
	b.deliveries = max(b.deliveries, m.deliveries)
	if p.message != nil {
		return true
	}
	// The properties are cloned, because they may share the body's buffer.
	p.message = &message{exchange: strings.Clone(m.exchange), routingKey: strings.Clone(m.routingKey),
		properties: slices.Clone(m.properties), body: m.body, stored: m.stored, bodySize: max(len(m.body), m.bodySize)}
	if m.stored != nil {
		p.message.file, from.lent = from.lent, nil
	} else if len(m.body) > smallBody && b.account.bytes+m.size > b.budget(from)/2 {
		b.moveToFile(p.message)
	}
	p.message.size = sizeOf(len(m.properties), len(p.message.body))
	p.charged = p.message.size + messageOverhead + copyBytes*len(p.lacking)
	b.account.update(func() { b.account.charge(p.charged) })
	b.count, b.bytes = b.count+1, b.bytes+p.message.bodySize
	for queue := range p.lacking {
		if b.lines[queue] == nil {
			b.lines[queue], b.due, b.pause = &line{limit: 1}, time.Time{}, 0
		}
		b.lines[queue].waiting = append(b.lines[queue].waiting, p)
	}
	return true
}

// moveToFile moves a body to the spool, if that can take it.
func (b *backlog) moveToFile(m *message) {
	if m.file = b.spool.Create(b.account.vhost, m.bodySize); m.file == nil {
		return
	}
	m.file.Append(m.body)
	if m.file.Close() != nil {
		m.removeFile()
		return
	}
	m.body = nil
	m.leaveInFile()
}

// budget returns the bytes that the backlog may use: half of what other shovels leave for reading ahead.
func (b *backlog) budget(own *inbox) int {
	m := own.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(min(backlogBytes, (m.limit/2-(m.used-own.bytes-b.account.bytes))/2), reservedBytes)
}

// full reports whether the next batch has to wait.
func (b *backlog) full(own *inbox) bool {
	if b.count == 0 {
		return false
	}
	budget := b.budget(own)
	return b.account.bytes >= budget || b.count >= b.prefetch && b.bytes >= budget
}

// advance removes the first message of a queue's line. It returns the tag to acknowledge, or 0.
func (b *backlog) advance(queue uint64) (tag uint64) {
	l := b.lines[queue]
	p := l.waiting[0]
	l.waiting[0], l.waiting = nil, l.waiting[1:]
	if len(l.waiting) == 0 {
		delete(b.lines, queue)
	}
	delete(p.lacking, queue)
	if len(p.lacking) > 0 {
		return 0
	}
	b.free(p)
	return p.tag
}

func (b *backlog) free(p *partial) {
	b.count, b.bytes = b.count-1, b.bytes-p.message.bodySize
	if b.count == 0 {
		b.deliveries = 0
	}
	p.message.removeFile()
	p.message = nil
	b.account.release(p.charged)
}

// disconnected records that the source has requeued its deliveries. It forgets those of earlier
// connections that the source has passed over, and so no longer has.
func (b *backlog) disconnected() {
	if b.passed {
		clear(b.requeued)
	}
	again := requeuedPartials{}
	for _, tag := range slices.Sorted(maps.Keys(b.unacked)) {
		p := b.unacked[tag]
		p.tag, again[p.fingerprint] = 0, append(again[p.fingerprint], p)
	}
	for f, list := range again {
		b.requeued[f] = append(list, b.requeued[f]...)
	}
	b.unacked, b.passed = map[uint64]*partial{}, false
}

// close frees the messages. requeued remains valid for a restart of the shovel.
func (b *backlog) close() {
	for _, l := range b.lines {
		for _, p := range l.waiting {
			if p.message != nil {
				b.free(p)
			}
		}
	}
}

// describe names the queue that lacks the most messages. It returns "" if the backlog is empty.
func (b *backlog) describe() string {
	var worst uint64
	most := 0
	for queue, l := range b.lines {
		if n := len(l.waiting); n > most || n == most && queue < worst {
			worst, most = queue, n
		}
	}
	if most == 0 {
		return ""
	}
	q, _ := b.machine.QueueByNumber(worst)
	if len(b.lines) > 1 {
		return fmt.Sprintf("%s (and %d more)", queueIsFull(q.Name), len(b.lines)-1)
	}
	return queueIsFull(q.Name)
}

func queueIsFull(name string) string { return fmt.Sprintf("queue %q is full", name) }
