package stream

import (
	"fmt"
	"time"
)

const (
	pingInterval = time.Second
	// A new leader waits for a member only while it hears from it, so a stream pings more often
	// during its first earlyPeriod.
	earlyPingInterval = 200 * time.Millisecond
	earlyPeriod       = 2 * time.Second
	// connectionSilence is the silence after which the dialer replaces a connection.
	connectionSilence = 3 * time.Second
)

// watch is the watcher goroutine. It returns when the stream has ended. It measures silence by
// adding up its own intervals instead of reading the clock, so a pause of this process counts as one
// interval at most.
func (s *Stream) watch(silence time.Duration) {
	interval := earlyPingInterval
	timer := time.NewTimer(interval)
	defer timer.Stop()
	var age, quiet time.Duration
	for {
		select {
		case <-s.done:
			return
		case <-timer.C:
		}
		quiet += interval
		if s.tick(interval) {
			quiet = 0
		} else if quiet >= silence {
			s.end(fmt.Errorf("%w: nothing has arrived for %v", ErrSilent, silence))
			return
		}
		age += interval
		if age >= earlyPeriod {
			interval = pingInterval
		}
		timer.Reset(interval)
	}
}

// tick schedules a ping and drops a silent connection. It reports whether the peer was heard during
// the interval. A handshake does not count, because it does not show that messages get through.
func (s *Stream) tick(interval time.Duration) (heard bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	heard, s.listened = s.listened || s.handling, false
	c := s.conn
	if c == nil {
		return heard
	}
	s.pingDue = true
	s.wakeWriter.Signal()
	c.quiet += interval
	if heard {
		c.quiet = 0
	} else if c.dialed && c.quiet >= connectionSilence {
		s.dropLocked(c)
	}
	return heard
}
