package cli

import (
	"fmt"
	"io"
	"sync"
	"time"
)

// Bounds of what a node does for a log that nobody reads: a pipe whose other end stands still, a terminal that was stopped.
const (
	logPatience = 100 * time.Millisecond // for one line to be written
	logWaiting  = 1 << 20                // bytes that wait after that; what would be more is left out
)

// steadyLog writes what a node logs and returns when it is written, so that nothing is missing when the process ends. When that
// takes long it no longer waits: whoever logs may hold what the whole node waits for.
type steadyLog struct {
	to io.Writer

	mu      sync.Mutex // guards all below
	waiting []byte
	missing int           // lines that were left out
	written chan struct{} // closed by write when nothing waits any more; nil while nothing does
	late    bool          // nobody waits for it
}

// Write takes a line, or some. It returns no error: nobody would hear of it.
func (s *steadyLog) Write(line []byte) (int, error) {
	s.mu.Lock()
	if len(s.waiting)+len(line) > logWaiting {
		s.missing++
		s.mu.Unlock()
		return len(line), nil
	}
	s.waiting = append(s.waiting, line...)
	if s.written == nil {
		s.written = make(chan struct{})
		go s.write()
	}
	written, late := s.written, s.late
	s.mu.Unlock()
	if late {
		return len(line), nil
	}
	select {
	case <-written:
	case <-time.After(logPatience):
		s.mu.Lock()
		s.late = s.written != nil
		s.mu.Unlock()
	}
	return len(line), nil
}

// write writes until nothing waits.
func (s *steadyLog) write() {
	for {
		s.mu.Lock()
		lines := s.waiting
		if s.missing > 0 {
			lines = fmt.Appendf(lines, "%d lines are missing here: nobody read the log\n", s.missing)
		}
		s.waiting, s.missing = nil, 0
		if len(lines) == 0 {
			close(s.written)
			s.written, s.late = nil, false
			s.mu.Unlock()
			return
		}
		s.mu.Unlock()
		_, _ = s.to.Write(lines)
	}
}
