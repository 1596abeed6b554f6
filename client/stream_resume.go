package client

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/protocol/native"
)

// streamState is what a consumer needs to continue reading a stream after a reconnection.
type streamState struct {
	hasCursor bool
	required  bool   // the consumer has StreamOptions
	arguments []byte // the consumer's arguments other than x-stream-offset

	// The broker's first confirmation sets these fields.
	id    uint64 // see native.StreamConsumeOK.Stream
	start uint64

	// next is the offset after the last delivery that the application has received. Consumer.forward
	// holds offering from before it offers a delivery until it has updated next.
	next     atomic.Uint64
	offering sync.Mutex

	// These fields are for a cursor, and are guarded by the connection's mu. See
	// native.HeldConsumer.
	received uint64
	requeued map[uint64]bool
}

// prepare takes the state from a consumer's options, and returns its encoded arguments.
func (t *streamState) prepare(o *ConsumeOptions) (encoded []byte, err error) {
	var all map[string]any
	if all, t.required, err = o.arguments(); err != nil {
		return nil, err
	}
	if encoded, err = native.EncodeTable(nil, all); err != nil {
		return nil, err
	}
	_, t.hasCursor = all[cursorName]
	delete(all, offsetName)
	t.arguments, err = native.EncodeTable(nil, all)
	return encoded, err
}

// tracked reports whether the client keeps the consumer's position, which it does for a stream
// without a cursor.
func (t *streamState) tracked() bool { return t.id != 0 && !t.hasCursor }

// label records a delivery's offset, if it is from a stream.
func (t *streamState) label(d *Delivery) error {
	if t.id == 0 {
		return nil
	}
	offset, ok := d.Headers[offsetName].(int64)
	if !ok || offset < 0 {
		return errors.New("no valid " + offsetName + " header")
	}
	d.offset, d.fromStream, d.once = uint64(offset), true, t.tracked()
	return nil
}

// noteReceived records the offset of a delivery from a cursor.
func (s *Consumer) noteReceived(d *Delivery) {
	s.ch.conn.mu.Lock()
	defer s.ch.conn.mu.Unlock()
	if e := s.ch.held.find(d.DeliveryTag); e != nil {
		e.offset = d.offset
	}
	s.stream.received = max(s.stream.received, d.offset+1)
	delete(s.stream.requeued, d.offset)
}

// noteStreamRequeue makes the next leader deliver a message from a cursor again, because the log
// does not record a stream's requeues. It returns the delivery's entry, which it has removed, or
// false for another kind of delivery. The caller holds the connection's mu.
func (ch *Channel) noteStreamRequeue(tag uint64) (removed held, ok bool) {
	e := ch.held.find(tag)
	if e == nil || e.consumer == nil || e.consumer.stream.id == 0 {
		return removed, false
	}
	removed, t := *e, &e.consumer.stream
	if t.requeued == nil {
		t.requeued = map[uint64]bool{}
	}
	t.requeued[e.offset] = true
	ch.held.remove(tag)
	return removed, true
}

// confirm handles the broker's first confirmation of the consumer. The caller holds the connection's
// mu.
func (s *Consumer) confirm(ok *native.SoleConsumeOK) {
	s.confirmed, s.sole = true, ok.Sole
	if s.ch.consumers[s.Tag()] != s { // the consumer is ending
		return
	}
	s.stream.id, s.stream.start = ok.Stream, ok.Offset
	s.stream.next.Store(ok.Offset)
	if s.stream.tracked() && !s.forwards() {
		s.startForwarding()
	}
}

// resumption returns the request that starts the consumer again, after a reconnection that has lost
// it. The caller holds the connection's mu.
func (s *Consumer) resumption() native.Consume {
	s.pushed.Store(0)
	s.stream.received, s.stream.requeued = 0, nil
	f := s.request
	if t := &s.stream; t.tracked() {
		// An int64 cannot fail to encode.
		f.Arguments, _ = native.EncodeTable(slices.Clip(t.arguments), map[string]any{offsetName: int64(t.next.Load())})
	}
	return f
}

// resumed handles the confirmation of a restored consumer, before its first delivery. It ends a
// consumer whose stream was replaced, because the offsets now belong to other messages. The caller
// holds the connection's mu.
func (s *Consumer) resumed(ok *native.StreamConsumeOK) {
	c, t := s.ch.conn, &s.stream
	switch next := t.next.Load(); {
	case s.ch.consumers[s.Tag()] != s:
	case ok.Stream != t.id:
		s.abandonLocked()
		err := fmt.Errorf("%w: queue %q was deleted and declared again during a reconnection", ErrCancelled, s.request.Queue)
		c.wg.Go(func() { s.end(err) })
	case t.tracked() && ok.Offset != next:
		t.next.Store(ok.Offset)
		c.wg.Go(func() { // the logger is the application's code, which must not run with mu held
			c.o.log.Warn("a stream no longer has the offset at which its consumer stopped", "queue", s.request.Queue,
				"offset", next, "continued_at", ok.Offset)
		})
	}
}
