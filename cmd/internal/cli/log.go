package cli

import (
	"fmt"
	"io"
	"sync"
	"time"
)

// Limits that apply when the log output is blocked, for example by a full pipe or a suspended
// terminal.
const (
	logWriteTimeout = 100 * time.Millisecond // maximum wait for one write
	logBufferBytes  = 1 << 20                // bytes to buffer before dropping lines
)

// logWriter keeps a blocked log output from stalling the node. Write normally returns after the
// line is written, so that no lines are lost at exit. After logWriteTimeout it stops waiting,
// because the caller may hold a lock that the whole node needs.
type logWriter struct {
	to io.Writer

	mu      sync.Mutex // guards the fields below
	buffer  []byte
	dropped int           // lines dropped because the buffer was full
	drained chan struct{} // closed when the buffer has drained; nil while idle
	blocked bool          // the output is blocked, so Write does not wait
}

// Write buffers one or more lines for output. It never returns an error, because there would be
// nowhere to report it.
func (s *logWriter) Write(line []byte) (int, error) {
	s.mu.Lock()
	if len(s.buffer)+len(line) > logBufferBytes {
		s.dropped++
		s.mu.Unlock()
		return len(line), nil
	}
	s.buffer = append(s.buffer, line...)
	if s.drained == nil {
		s.drained = make(chan struct{})
		go s.drain()
	}
	drained, blocked := s.drained, s.blocked
	s.mu.Unlock()
	if blocked {
		return len(line), nil
	}
	select {
	case <-drained:
	case <-time.After(logWriteTimeout):
		s.mu.Lock()
		s.blocked = s.drained != nil
		s.mu.Unlock()
	}
	return len(line), nil
}

// drain writes buffered lines until the buffer is empty.
func (s *logWriter) drain() {
	for {
		s.mu.Lock()
		lines := s.buffer
		if s.dropped > 0 {
			lines = fmt.Appendf(lines, "dropped %d log lines because the log output was blocked\n", s.dropped)
		}
		s.buffer, s.dropped = nil, 0
		if len(lines) == 0 {
			close(s.drained)
			s.drained, s.blocked = nil, false
			s.mu.Unlock()
			return
		}
		s.mu.Unlock()
		_, _ = s.to.Write(lines)
	}
}
