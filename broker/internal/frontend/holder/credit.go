package holder

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link"
)

const (
	// maxWindow is the most bytes of deliveries that may be in flight to a session.
	maxWindow = 1 << 20
	// A session's window doubles while it uses half of it within growthInterval.
	growthInterval = 20 * time.Millisecond
	// The windows of all sessions together grow by at most 1/growthShare of Options.MaxInFlight.
	growthShare = 4
	// idleWindow is the time without a renewal after which a window may shrink to its initial size.
	idleWindow = time.Second
)

// deliveryCredit tracks how many bytes of deliveries the leader may still send. The window is large
// only while the client keeps up, because all of it may arrive after the client has stopped reading.
//
// The last delivery may exceed the credit. The holder renews credit only while the client's buffer is
// nearly empty, so the leader can tell from the deficit how much is buffered.
type deliveryCredit struct {
	left, window int
	unsent       int           // the change of left that is not sent yet; negative to revoke credit
	granted      time.Duration // when credit was last added
}

// take returns the credit to send.
func (c *deliveryCredit) take() (bytes int) {
	bytes, c.unsent = c.unsent, 0
	return bytes
}

// renewCredit lets the leader send more if half of the window is used and the client can take it.
// The caller holds mu.
func (s *Session) renewCredit() {
	c := &s.credit
	if s.over || c.left > c.window/2 || !s.receiver.Writable() { // the front end calls Drained later
		return
	}
	now := s.now()
	if now-c.granted >= growthInterval {
		s.setWindow(max(c.window/2, link.InitialCredit))
	} else if s.holder.growth.Load() < s.holder.maxInFlight/growthShare {
		s.setWindow(min(2*c.window, maxWindow))
	}
	c.unsent += max(c.window-c.left, 0)
	c.left, c.granted = max(c.window, c.left), now
	s.holder.outbox.flushLater(s)
}

func (s *Session) setWindow(bytes int) {
	s.holder.growth.Add(int64(bytes - s.credit.window))
	s.credit.window = bytes
}

// resetWindow returns the window to its initial size, and revokes the credit beyond that. The caller
// holds mu.
func (s *Session) resetWindow() {
	s.setWindow(link.InitialCredit)
	surplus := max(s.credit.left-link.InitialCredit, 0)
	s.credit.left -= surplus
	s.credit.unsent -= surplus
}

// trimWindow resets a window that is no longer used, so that others can grow. The caller holds mu.
func (s *Session) trimWindow() {
	if s.credit.window > link.InitialCredit && s.now()-s.credit.granted > idleWindow {
		s.resetWindow()
		s.holder.outbox.flushLater(s)
	}
}

// restartCredit prepares the credit for a new leader, which learns it from the report. A deficit
// stays, or every leader change would add a message to the buffer of a client that does not read.
// The caller holds mu.
func (s *Session) restartCredit() {
	s.resetWindow()
	s.credit.unsent = 0
}
