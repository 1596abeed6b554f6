package amqp10

import "github.com/warrenmq/warren/protocol/amqp10"

// setPaused closes the incoming window, unless there is no alarm, or opens it. A session with a blocked
// message is paused, because its remaining credit could fill the request queue, which would stop the
// settlements of the whole connection. The flow is repeated, since some clients miscalculate a window
// that their transfers have overrun. The caller holds the connection's mu.
func (s *session) setPaused(paused bool) {
	was := s.paused
	if s.paused = paused && s.conn.broker.HasAlarm(); s.paused || was {
		s.sendFlow(amqp10.Flow{})
	}
}

// abandonBlocked drops the messages for which the client's detach would wait until an alarm ends. That
// is possible only if no other link of the session has any.
func (l *inbound) abandonBlocked() {
	s := l.session
	s.conn.mu.Lock()
	abandon := s.conn.broker.HasAlarm() && s.publishers[l.serial] == l && l.kind <= anonymousTarget && l.pending > 0
	for _, other := range s.publishers {
		abandon = abandon && (other == l || other.pending == 0)
	}
	if l.abandoned = abandon; abandon {
		s.setPaused(false)
	}
	s.conn.mu.Unlock()
	if abandon {
		s.AbandonBlocked()
	}
}
