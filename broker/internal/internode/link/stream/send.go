package stream

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"
)

// ackThreshold is how many received bytes cause an acknowledgement to be written on its own. Below
// it, the acknowledgement waits for the next message or ping.
const ackThreshold = 256 << 10

// scratch holds the buffers into which Send encodes, so that encode runs without the stream's lock.
var scratch = sync.Pool{New: func() any { return new(make([]byte, headerSize, 1<<10)) }}

// Send queues a message, which consists of what encode appends to its argument, followed by body.
// It never blocks, works before the first connection, and does nothing after the end. encode runs
// before Send returns, and may be nil.
//
// A body above LargeMessage is retained and must not change afterwards; any other is copied. A
// message above MaxMessage ends the stream with ErrTooLarge.
func (s *Stream) Send(lane uint64, encode func(b []byte) []byte, body []byte) {
	buffer := scratch.Get().(*[]byte)
	frame := (*buffer)[:headerSize]
	if encode != nil {
		frame = encode(frame)
	}
	reusable := cap(frame) <= 2*LargeMessage
	switch head := frame[headerSize:]; {
	case len(head)+len(body) <= LargeMessage:
		appendHeader(frame[:0], frameMessage, lane, len(head)+len(body))
		s.sendSmall(lane, frame, body)
	case len(head)+len(body) > MaxMessage:
		s.end(fmt.Errorf("%w: %d bytes, and the limit is %d", ErrTooLarge, len(head)+len(body), MaxMessage))
	default:
		if reusable {
			head = slices.Clone(head)
		}
		if len(body) <= LargeMessage {
			body = slices.Clone(body)
		}
		s.sendLarge(lane, head, body)
	}
	if reusable {
		*buffer = frame
	}
	scratch.Put(buffer)
}

func (s *Stream) sendSmall(lane uint64, start, rest []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return
	}
	if !s.large.hold(lane, start, rest) {
		s.out.append(start)
		s.out.append(rest)
	}
	s.queued()
}

func (s *Stream) sendLarge(lane uint64, head, body []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.large.add(lane, head, body)
		s.queued()
	}
}

// flushPoll is the interval at which Flush checks its progress.
const flushPoll = time.Millisecond

// Flush waits until the peer has received the messages sent so far, or the stream or ctx has ended.
func (s *Stream) Flush(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait := func(done func() bool) bool {
		for !done() && s.err == nil && ctx.Err() == nil {
			s.mu.Unlock()
			<-time.After(flushPoll)
			s.mu.Lock()
		}
		return s.err == nil
	}
	if wait(func() bool { return len(s.large.lanes) == 0 }) {
		s.out.appendHeader(frameAck, s.reported, 1)
		s.wakeWriter.Signal()
		end := s.out.end
		wait(func() bool { return s.out.acked >= end })
	}
}

// queued is called with mu held after a message was added.
func (s *Stream) queued() {
	if s.load() > maxLoad {
		s.full.Store(true)
	}
	s.wakeWriter.Signal()
}

// load returns the number of bytes that Writable considers. The caller holds mu.
func (s *Stream) load() uint64 { return s.out.end - s.out.acked + uint64(s.large.held) }

// write is the writer goroutine. It returns when the stream has ended and has no connection.
func (s *Stream) write() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		c, b := s.conn, s.nextWrite()
		if b == nil {
			if s.err != nil {
				s.dropLocked(c)
				return
			}
			s.wakeWriter.Wait()
			// Let the goroutines that are ready to run add their messages to this write. An idle node
			// has none, so this adds no latency.
			s.mu.Unlock()
			runtime.Gosched()
			s.mu.Lock()
			continue
		}
		s.mu.Unlock()
		_, err := c.Write(b)
		s.mu.Lock()
		if err != nil {
			// An acceptor goes on reading, because the dialer's frameClose may be waiting there. A
			// dialer learns of the end from its next handshake.
			c.unwritable = true
			if c.dialed {
				s.dropLocked(c)
			}
		}
	}
}

// nextWrite returns the bytes to write to the current connection, or nil. Only the writer calls it,
// with mu held, so no chunk is recycled during a write.
func (s *Stream) nextWrite() []byte {
	s.out.trim()
	if s.conn == nil || s.conn.unwritable {
		return nil
	}
	if s.err == nil {
		s.large.feed(&s.out)
		unreported := s.received - s.reported
		if s.pingDue || unreported >= ackThreshold || unreported > 0 && s.out.sent < s.out.end {
			s.out.appendHeader(frameAck, s.received, 0)
			s.reported, s.pingDue = s.received, false
		}
	}
	return s.out.take()
}

// acknowledge records that the peer has the given number of bytes. Lower numbers than before are
// normal, because acknowledgements are resent like all other bytes.
func (s *Stream) acknowledge(position uint64, reply bool) (drained bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if position > s.out.sent {
		return false, fmt.Errorf("%w: %d bytes acknowledged, but %d sent", errProtocol, position, s.out.sent)
	}
	s.out.acked = max(s.out.acked, position)
	if s.pingDue = s.pingDue || reply; reply || len(s.large.lanes) > 0 {
		s.wakeWriter.Signal()
	}
	return s.load() <= resumeLoad && s.full.CompareAndSwap(true, false), nil
}
