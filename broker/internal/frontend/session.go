package frontend

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/limit/smallmap"
)

// Handler is a protocol's side of a session. Other goroutines call it with locks held, so no method
// may block or call the broker. A handler that embeds its *Conn gets Writable and Full.
type Handler interface {
	broker.Receiver
	// Blocked reports that an alarm blocks a publish of the client. reason is "" when the alarm ends.
	Blocked(reason string)
}

// AlarmHandler is a Handler whose protocol can stop a client before it publishes.
type AlarmHandler interface {
	// AlarmChanged reports that the result of [Session.HasAlarm] may have changed.
	AlarmChanged()
}

// Session is a client's session in one vhost. When it ends, its connection is interrupted.
type Session struct {
	conn    *Conn
	backend backendSession
	alarms  alarms
	limits  sizeLimits
	handler Handler

	// Only the reader uses these fields.
	batch      publishBatch
	settling   bool // settlements are batched
	lastUpload uint64
	closed     bool

	queued      atomic.Int64 // publishes in the channels' request queues
	txBytes     atomic.Int64 // bytes published in uncommitted transactions
	interrupted atomic.Bool

	checking sync.Mutex // held by check; precedes all other locks

	mu       sync.Mutex                     // guards the fields below
	channels smallmap.Map[uint32, *Channel] // only the reader adds entries
	blocked  bool                           // as last reported to the handler
	draining bool                           // reading has stopped, but queued requests still run
}

// Open starts the connection's only session. [Conn.Describe] completes client.
func (c *Conn) Open(id *auth.Identity, client broker.Client, vhost string, h Handler) (*Session, error) {
	var b backendSession
	err := c.ClaimSocket(vhost, id.Name, func() (err error) {
		b, err = c.backend.open(c.context, id, c.Describe(client), vhost, h)
		return err
	})
	if err != nil {
		return nil, err
	}
	c.session = &Session{conn: c, backend: b, alarms: c.backend, limits: c.options.Broker, handler: h}
	c.Attach(b)
	b.watch(c, c.session.checkLater)
	c.session.checkLater()
	return c.session, nil
}

// Vhost returns the name of the session's vhost. Any goroutine may call it.
func (s *Session) Vhost() string { return s.backend.VhostName() }

// HasAlarm reports whether an alarm blocks publishes. Any goroutine may call it, with any lock.
func (s *Session) HasAlarm() bool { return s.alarms.Blocked() }

// UpdateSecret replaces the token that the client logged in with. A request may call it.
func (s *Session) UpdateSecret(secret string) error {
	return s.backend.UpdateSecret(s.conn.context, secret)
}

// Channel returns the channel with the given number, or nil. Any goroutine may call it.
func (s *Session) Channel(number uint32) *Channel {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.channels.Get(number)
}

// Channels returns the channels whose numbers are in use, in no particular order.
func (s *Session) Channels() []*Channel {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(s.channels.Values())
}

// ChannelCount returns how many channel numbers are in use.
func (s *Session) ChannelCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.channels.Len()
}

// Drain waits for the requests received so far, and cancels the connection's context. Publishes
// that an alarm blocks are abandoned. Unless the client waits for the outcome, the wait is limited,
// because other clients need the session's messages and exclusive queues.
func (s *Session) Drain(clientWaits bool) {
	s.Flush()
	if !clientWaits {
		defer time.AfterFunc(cleanupTimeout, s.conn.cancel).Stop()
	}
	s.mu.Lock()
	s.draining = true
	s.mu.Unlock()
	if s.alarms.Blocked() { // the watcher handles an alarm that starts later
		s.abortBlockedPublishes()
	}
	for _, c := range s.Channels() {
		c.requests.Rest()
		c.reportUncommitted()
		c.tx = nil // frees it before the closing handshake
	}
	s.conn.cancel()
}

// Interrupted reports whether the end of the connection has made a request fail.
func (s *Session) Interrupted() bool { return s.interrupted.Load() }

// Close follows Drain. It cancels the session's consumers, requeues its unacknowledged deliveries
// and deletes its exclusive queues, and waits until that is applied (rule 10). It fails if the
// session ends first; a leader then cleans up on its own. It fails with [ErrDropped] if the close has
// dropped publishes without confirms.
func (s *Session) Close() error {
	s.closed = true
	if s.conn.stopping.Load() {
		s.backend.Interrupt()
	} else {
		s.backend.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
	defer cancel()
	if s.backend.Settled(ctx) != nil {
		return s.endError()
	}
	var dropped int64
	for _, c := range s.Channels() {
		dropped += c.dropped.Load()
	}
	if dropped > 0 {
		return droppedError(dropped)
	}
	return nil
}

// Reason returns why the broker or the holder ended the session, or "" if neither gave a reason.
func (s *Session) Reason() string { return s.backend.Reason() }

func (s *Session) endError() error { return errorf(Forced, "%s", cmp.Or(s.Reason(), LeaderChanged)) }

// hasEnded reports whether the session has ended. The watcher may not have noticed yet.
func (s *Session) hasEnded() bool {
	select {
	case <-s.backend.Ended():
		return true
	default:
		return false
	}
}

// checkLater starts the watcher. It does not block.
func (s *Session) checkLater() { s.conn.Go(s.check) }

// check is the watcher. It applies the current alarm, and interrupts the connection if the session
// has ended.
func (s *Session) check() {
	s.checking.Lock()
	defer s.checking.Unlock()
	if s.conn.context.Err() != nil {
		return
	}
	reason, _ := s.alarms.Flow()
	if h, ok := s.handler.(AlarmHandler); ok {
		h.AlarmChanged()
	}
	if reason == "" {
		s.setBlocked("")
	} else {
		s.abortBlockedPublishes()
		s.blockIfQueued()
	}
	if s.hasEnded() {
		s.conn.interrupt(s.endError())
	}
}

// abortBlockedPublishes abandons the blocked publishes of every closing channel, or of all channels
// if the session is draining.
func (s *Session) abortBlockedPublishes() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.channels.Values() {
		if s.draining || !c.IsOpen() {
			c.stopPublishing()
		}
	}
}

// block tells the handler that an alarm blocks a publish.
func (s *Session) block(reason string) {
	if reason != "" {
		s.setBlocked(reason)
	}
	if !s.alarms.Blocked() { // the alarm may have ended already, and the watcher would not notice again
		s.setBlocked("")
	}
}

// blockIfQueued reports an alarm that blocks publishes that are already queued. The client may be
// waiting for their confirms, so no further publish would trigger the report.
func (s *Session) blockIfQueued() {
	if s.queued.Load() > 0 && s.alarms.Blocked() {
		s.block(s.alarms.ShortOf())
	}
}

func (s *Session) setBlocked(reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if blocked := reason != ""; blocked != s.blocked {
		s.blocked = blocked
		s.handler.Blocked(reason)
	}
}
