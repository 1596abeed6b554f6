package stream

import (
	"fmt"
	"time"
)

// read is the reader goroutine. It returns when the stream has ended. An incomplete frame stays in
// its buffer, and the next connection completes it.
func (s *Stream) read() {
	buffer := chunks.Get().(*chunk) // larger than any frame
	defer chunks.Put(buffer)
	large := assembler{partial: map[uint64]*partialMessage{}}
	filled := 0
	for c := s.awaitConnection(); c != nil; c = s.awaitConnection() {
		n, readErr := c.Read(buffer[filled:])
		if n > 0 && s.admit(c, n) {
			filled += n
			rest, err := s.handleFrames(buffer[:filled], &large)
			if err != nil {
				s.end(err)
			}
			if len(rest) < filled {
				filled = copy(buffer[:], rest)
			}
			s.setHandling(false)
		}
		if readErr != nil {
			s.drop(c)
		}
	}
}

// awaitConnection returns the current connection, or nil once the stream has ended.
func (s *Stream) awaitConnection() *connection {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.err == nil {
		if s.conn != nil {
			return s.conn
		}
		s.wakeReader.Wait()
	}
	return nil
}

// admit counts n bytes that were read from c. It returns false if c was dropped meanwhile: the next
// handshake does not include those bytes, so the peer sends them again.
func (s *Stream) admit(c *connection, n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c != s.conn {
		return false
	}
	s.received += uint64(n)
	s.handling = true
	if s.received-s.reported >= ackThreshold {
		s.wakeWriter.Signal()
	}
	return true
}

func (s *Stream) setHandling(handling bool) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handling, s.listened, s.heard = handling, true, now
}

// handleFrames handles the complete frames at the start of b, and returns the remaining bytes.
func (s *Stream) handleFrames(b []byte, large *assembler) (rest []byte, err error) {
	for err == nil && len(b) >= headerSize && !s.ended.Load() {
		kind, lane, size := parseHeader(b)
		end := headerSize
		if kind == frameMessage || kind == framePiece {
			if size > LargeMessage {
				return nil, fmt.Errorf("%w: a frame of %d bytes", errProtocol, size)
			}
			end += int(size)
			if end > len(b) {
				break
			}
		}
		err = s.handleFrame(kind, lane, size, b[headerSize:end:end], large)
		b = b[end:]
	}
	return b, err
}

func (s *Stream) handleFrame(kind frameKind, lane uint64, size uint32, payload []byte, large *assembler) error {
	switch kind {
	case frameMessage:
		return s.handler.Receive(lane, payload)
	case frameLarge:
		return large.begin(lane, size)
	case framePiece:
		message, err := large.add(lane, payload)
		if message == nil {
			return err
		}
		return s.handler.Receive(lane, message)
	case frameAck:
		drained, err := s.acknowledge(lane, size == 1)
		if drained {
			s.handler.Drained()
		}
		return err
	case frameClose:
		return fmt.Errorf("%w: it closed the stream", ErrGone)
	}
	return fmt.Errorf("%w: unknown frame kind %d", errProtocol, kind)
}
