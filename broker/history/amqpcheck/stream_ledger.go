package amqpcheck

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history"
)

// streamLedger records what the clients of the streams send and receive. Most checks need the whole
// log, and therefore run in finish. It is safe for concurrent use.
type streamLedger struct {
	history *history.History

	mu            sync.Mutex        // guards the fields below, and all records once they are added
	entries       map[string]*entry // by ID
	log           []*entry          // by offset; nil where nothing was delivered yet
	subscriptions []*subscription
	cursors       map[*cursor]*cursorRecord
	counts        StreamCounts
}

// entry is the record of a message published to the streams.
type entry struct {
	id, publisher string
	number        int // increases with each publish of the publisher
	label         string

	size       int       // as the size limit counts it
	sent       time.Time // when it was published
	known      time.Time // when it was first confirmed, committed or delivered; may be zero
	offset     int       // -1 until it is delivered
	rolledBack bool
}

// subscription is the record of a stream's consumer.
type subscription struct {
	stream  stream
	filter  filter
	start   start
	cursor  *cursor // may be nil
	conn    *conn
	channel string

	asked, started time.Time // when basic.consume was sent, and when it was answered
	left           time.Time // when the client began to end it; may be zero
	holds          int       // unsettled deliveries, with a cursor
	spans          []span    // the offsets delivered, without redeliveries
}

// span is a run of consecutive offsets that a subscription received.
type span struct {
	from, to int       // to is exclusive
	at       time.Time // when the first was received
}

// cursorRecord is what the consumers of a cursor did.
type cursorRecord struct {
	consumers   []*subscription // those that have not left
	finishes    map[int][]finish
	checkpoints []*checkpoint
	sightings   []sighting
	overlaps    []overlap
}

// finish is an acknowledgement or rejection of an offset.
type finish struct {
	sent   time.Time
	output *entry // the message of its transaction, or nil
}

// checkpoint is an offset that a cursor must have reached once some settlements are applied.
type checkpoint struct {
	by       *subscription
	offset   int
	sent     time.Time // no settlement was sent later
	active   bool      // the consumer had not been cancelled
	output   *entry    // the message of their transaction, or nil
	answered time.Time // without a transaction: when close-ok showed that they were applied; may be zero
}

// sighting shows that a cursor had reached an offset.
type sighting struct {
	at     time.Time
	offset int
	by     string
}

// overlap is a delivery to one consumer of a cursor while another one held deliveries. At most one
// of their connections can still have been served.
type overlap struct {
	at               time.Time
	holder, receiver *subscription
}

func (s *subscription) String() string {
	if s.cursor != nil {
		return fmt.Sprintf("cursor %s of stream %s", s.cursor.name, s.stream.name)
	}
	return fmt.Sprintf("stream %s (from %v, filter %q)", s.stream.name, s.start.argument(), s.filter)
}

func newStreamLedger(h *history.History) *streamLedger {
	l := &streamLedger{history: h, entries: map[string]*entry{}, cursors: map[*cursor]*cursorRecord{}}
	for _, c := range cursors {
		l.cursors[c] = &cursorRecord{finishes: map[int][]finish{}}
	}
	return l
}

// publishing records a message before it is sent.
func (l *streamLedger) publishing(e *entry, size int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.size, e.sent, l.entries[e.id] = size, time.Now(), e
}

// confirmed records a confirm or a commit-ok.
func (l *streamLedger) confirmed(e *entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.noteKnown()
}

func (e *entry) noteKnown() {
	if e.known.IsZero() {
		e.known = time.Now()
	}
}

// rollingBack records that a message's transaction will not be committed.
func (l *streamLedger) rollingBack(e *entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.rolledBack = true
}

// subscribing records a subscription before it is requested.
func (l *streamLedger) subscribing(s *subscription) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.asked, l.subscriptions = time.Now(), append(l.subscriptions, s)
	if c := l.cursors[s.cursor]; c != nil {
		c.consumers = append(c.consumers, s)
	}
}

// subscribed records the end of the wait for consume-ok.
func (l *streamLedger) subscribed(s *subscription, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.started = time.Now(); ok {
		l.counts.Subscriptions++
	}
}

// leaving records that a subscription is about to be cancelled or closed.
func (l *streamLedger) leaving(s *subscription) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.cursors[s.cursor]; c != nil && s.left.IsZero() {
		s.left, c.consumers = time.Now(), slices.DeleteFunc(c.consumers, func(o *subscription) bool { return o == s })
	}
}

// delivered records a delivery, and checks it against the filter and all earlier deliveries.
func (l *streamLedger) delivered(s *subscription, d delivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.entries[d.id]
	switch {
	case e == nil || e.rolledBack:
		l.history.Violation("%v delivered %q, which was rolled back or never published", s, d.id)
		return
	case e.offset >= 0 && e.offset != d.offset:
		l.history.Violation("DUPLICATE: %v delivered message %s at offset %d, but it was seen at %d", s, e.id, d.offset, e.offset)
		return
	case d.offset >= len(l.entries):
		l.history.Violation("%v delivered offset %d after only %d publishes", s, d.offset, len(l.entries))
		return
	case d.offset < len(l.log) && l.log[d.offset] != nil && l.log[d.offset] != e:
		l.history.Violation("DIVERGED: %v delivered message %s at offset %d, where %s was seen", s, e.id, d.offset, l.log[d.offset].id)
		return
	case !s.filter.selects(e.label):
		l.history.Violation("%v delivered offset %d, whose filter value is %q", s, d.offset, e.label)
	}
	for len(l.log) <= d.offset {
		l.log = append(l.log, nil)
	}
	l.log[d.offset], e.offset = e, d.offset
	e.noteKnown()
	l.counts.Delivered++
	switch last := len(s.spans) - 1; {
	case d.redelivered:
		l.counts.Redelivered++
	case last >= 0 && s.spans[last].to == d.offset:
		s.spans[last].to++
	default:
		s.spans = append(s.spans, span{d.offset, d.offset + 1, time.Now()})
	}
	if c := l.cursors[s.cursor]; c != nil && s.left.IsZero() {
		s.holds++
		c.noteOverlaps(s)
	}
}

// noteOverlaps asks the connections for proof that they are served, if a consumer has received a
// message while another one holds some.
func (c *cursorRecord) noteOverlaps(receiver *subscription) {
	for _, holder := range c.consumers {
		if holder != receiver && holder.holds > 0 {
			c.overlaps = append(c.overlaps, overlap{time.Now(), holder, receiver})
			signal(holder.conn.doubted)
			signal(receiver.conn.doubted)
		}
	}
}

// holding records how many deliveries a subscription holds, before a settlement is sent.
func (l *streamLedger) holding(s *subscription, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.holds = n
}

// finishing records acknowledgements or rejections before they are sent or committed. output is the
// message of their transaction, or nil.
func (l *streamLedger) finishing(s *subscription, offsets []int, output *entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.cursors[s.cursor]; c != nil {
		for _, offset := range offsets {
			c.finishes[offset] = append(c.finishes[offset], finish{time.Now(), output})
		}
	}
}

// checkpoint records that a subscription has acknowledged or rejected all its deliveries below an
// offset. output is the message of the last transaction, or nil.
func (l *streamLedger) checkpoint(s *subscription, offset int, output *entry) *checkpoint {
	l.mu.Lock()
	defer l.mu.Unlock()
	p, c := &checkpoint{by: s, offset: offset, sent: time.Now(), active: s.left.IsZero(), output: output}, l.cursors[s.cursor]
	c.checkpoints = append(c.checkpoints, p)
	return p
}

// answered records the close-ok that follows a checkpoint. p may be nil.
func (l *streamLedger) answered(p *checkpoint) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p != nil {
		p.answered = time.Now()
	}
}

// sawCursor records the position of a cursor in a node's state.
func (l *streamLedger) sawCursor(c *cursor, offset int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.cursors[c]
	r.sightings = append(r.sightings, sighting{time.Now(), offset, "a node"})
}

// length returns the offset after the highest one delivered.
func (l *streamLedger) length() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.log)
}

// knowsMatch reports whether a message that a filter selects was delivered at or after an offset.
func (l *streamLedger) knowsMatch(f filter, from int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.log[min(from, len(l.log)):], func(e *entry) bool { return e != nil && f.selects(e.label) })
}

// sentSince returns how many messages were published at or after a time. It scans all messages.
func (l *streamLedger) sentSince(t time.Time) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if !e.sent.Before(t) {
			n++
		}
	}
	return n
}
