package holder

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/limit/smallmap"
	"github.com/warrenmq/warren/broker/internal/limit/waits"
	"github.com/warrenmq/warren/fsm"
)

// Session is a client connection that survives leader changes. Unless stated otherwise, its methods
// are those of broker.Session, except that they also wait while there is no leader. Safe for
// concurrent use.
type Session struct {
	holder   *Holder
	lane     uint64
	created  time.Time
	context  context.Context // of the connection; interrupts the methods that take none
	receiver broker.Receiver
	ended    chan struct{}
	login    *auth.Identity // as given to Open

	targets    targetCache
	gate       gate
	counters   counters
	discards   discards
	socket     atomic.Pointer[socket] // nil until MeterSocket
	unfinished atomic.Int64
	waits      waits.Account // those on this node, until the leader is told
	inOutbox   atomic.Bool
	watcher    atomic.Pointer[func()] // see Watch

	sending    sync.Mutex // keeps operations in order on the link, and guards the next two fields
	publishes  link.Publishes
	settlement link.Settlement

	// mu guards the remaining fields, and those of the session's channels.
	mu        sync.Mutex
	id        fsm.Session // zero until the leader has opened the session
	identity  []byte
	client    link.Client
	vhost     fsm.VhostInfo
	connected time.Time
	recorded  bool                  // see link.SessionState
	decisions *webservice.Decisions // likewise; nil before the first

	uplink   *uplink       // the only link whose messages the session accepts; may be nil
	ready    bool          // operations may be sent on uplink
	paused   time.Duration // Holder.paused at the time when this session last resumed
	closedAt time.Time     // when Close was called
	closing  bool          // Close was called
	over     bool          // the session has ended
	reason   string
	lost     uint64        // the first operation that was unanswered when the session ended
	changed  chan struct{} // closed when operations leave the log; nil without waiters

	log               fifo[operation]  // by number, from the first that is unanswered
	sent              uint64           // the next operation to send
	applied           uint64           // the last operation that link.Holder.Applied has covered
	awaitsReceipts    bool             // nothing may be sent until the leader has returned the receipts
	bytes             int              // of the unanswered publishes
	unansweredReplies int              // direct replies among them
	busy              bool             // the log was used since the last trim
	calls             map[uint64]*call // may be nil
	earlierCalls      []uint64         // unanswered calls that have left the log and must be sent again
	settling          fifo[delivery]   // the deliveries of unanswered settlements, in order

	channels smallmap.Map[uint32, *Channel] // including those whose close is unanswered
	credit   deliveryCredit
	replies  replyInbox
	limits   *limitQueue // nil until EnableCredit
}

// newSession returns a session that the leader does not know yet.
func (h *Holder) newSession(ctx context.Context, r broker.Receiver) *Session {
	s := &Session{holder: h, created: time.Now(), context: ctx, receiver: r, ended: make(chan struct{}),
		sent:   1,
		credit: deliveryCredit{left: link.InitialCredit, window: link.InitialCredit}}
	s.log.head, s.counters.session = 1, s
	h.mu.Lock()
	h.lastLane++
	s.lane, s.paused = h.lastLane, h.paused
	if u := h.uplink; u != nil && u == h.served && !u.hasEnded() {
		s.uplink, s.ready = u, true
	}
	h.sessions[s.lane] = s
	closed := h.closed
	h.mu.Unlock()
	if closed {
		s.end(reasonStopped)
	}
	return s
}

// Authenticate has the leader check a login, as broker.Broker.Authenticate does.
func (h *Holder) Authenticate(ctx context.Context, l auth.Login) (*auth.Identity, *auth.LoginError) {
	id, _, err := AuthenticateMQTT(ctx, h, l, "", "", nil)
	return id, err
}

// MQTTLogin is what the leader's state decides for an MQTT client.
type MQTTLogin struct {
	Vhost            string
	RabbitMQDefaults bool
}

// AuthenticateMQTT is Authenticate for a name that may start with a vhost, which only the leader can
// tell for certain. If that returns no vhost, it has used l unchanged.
func AuthenticateMQTT(ctx context.Context, h *Holder, l auth.Login, name, defaultVhost string,
	certificate []string) (*auth.Identity, MQTTLogin, *auth.LoginError) {
	s := h.newSession(ctx, nil)
	defer s.end("")
	a, err := s.call(ctx, &call{request: link.Request{Kind: link.Login, Login: &l, Name: name,
		DefaultVhost: defaultVhost, Certificate: certificate}})
	if err == nil && a.LoginError != nil {
		return nil, MQTTLogin{}, a.LoginError
	}
	id := new(auth.Identity)
	if err != nil || id.UnmarshalBinary(a.Identity) != nil {
		return nil, MQTTLogin{}, &auth.LoginError{Outcome: auth.Unavailable, Detail: reasonNoLeader}
	}
	return id, MQTTLogin{a.Name, a.RabbitMQDefaults}, nil
}

// Open starts a session, as broker.Broker.OpenAs does. ctx is the context of the connection.
func (h *Holder) Open(ctx context.Context, id *auth.Identity, client broker.Client, vhost string,
	r broker.Receiver) (*Session, error) {
	// The identity takes the answer to this leader and to later ones.
	if u := auth.ServiceUser(id); u != nil && h.service.AskVhosts(ctx, u, vhost) != nil {
		return nil, permit.ErrHeldUndecided
	}
	identity, err := id.MarshalBinary()
	if err != nil {
		return nil, err
	}
	client.User = id.Name
	s := h.newSession(ctx, r)
	s.login = id
	request := link.Request{Kind: link.Open, Identity: identity, Client: (*link.Client)(&client), Name: vhost}
	// The call must not be abandoned, or the leader could keep a session that has no client.
	if _, err = s.call(context.Background(), &call{request: request, accept: func(a *link.Answer) {
		s.id, s.identity, s.client = a.Session, identity, link.Client(client)
		s.vhost, s.connected = a.Vhost, a.Connected
	}}); err != nil {
		s.end("")
		return nil, err
	}
	return s, nil
}

// isOpen reports whether a leader has opened the session. The caller holds mu.
func (s *Session) isOpen() bool { return s.id != fsm.Session{} }

// isKnownToLeader reports whether a leader may have state for the session.
func (s *Session) isKnownToLeader() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isOpen() || s.ready && !s.uplink.hasEnded()
}

// VhostName returns the name of the session's vhost.
func (s *Session) VhostName() string { return s.vhost.Name } // constant once Open has returned

// Ended returns a channel that is closed when the session ends: because it could not resume, because
// the leader ended it, or after Close.
func (s *Session) Ended() <-chan struct{} { return s.ended }

// Reason returns why the session ended, or "" if Close ended it.
func (s *Session) Reason() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reason
}

// Close closes the channels and ends the session. Settled waits until that is applied.
func (s *Session) Close() { s.close(false) }

// Interrupt is broker.Session.Interrupt. It is no method, because those are public.
func Interrupt(s *Session) { s.close(true) }

func (s *Session) close(interrupted bool) {
	s.mu.Lock()
	channels := slices.Collect(s.channels.Values())
	s.mu.Unlock()
	for _, ch := range channels {
		ch.counters.sendPending()
	}
	s.counters.send()
	s.mu.Lock()
	for ch := range s.channels.Values() {
		ch.markClosed()
	}
	s.pushNotice(&link.Notice{Kind: link.Close, Interrupted: interrupted})
	s.closing, s.closedAt = true, time.Now()
	s.mu.Unlock()
	s.flush()
}

func (s *Session) end(reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endLocked(reason)
}

// endLocked ends the session and fails its unanswered operations. The caller holds mu.
func (s *Session) endLocked(reason string) {
	if s.over {
		return
	}
	s.over, s.ready, s.reason = true, false, reason
	for s.lost = s.log.head; s.lost < s.log.tail() && s.log.at(s.lost).answered; {
		s.lost++
	}
	failure := s.endError()
	for number := s.log.head; number < s.log.tail(); number++ {
		s.completePublish(number, link.Outcome{Code: failure.Code, Message: failure.Message})
	}
	s.log.pop(s.log.len())
	s.settling.pop(s.settling.len())
	for ch := range s.channels.Values() {
		ch.markClosed()
	}
	s.calls, s.earlierCalls = nil, nil
	s.resetWindow()
	close(s.ended)
	s.notifyWatcher()
	h := s.holder
	h.mu.Lock()
	delete(h.sessions, s.lane)
	h.mu.Unlock()
}

// endError returns the error for the operations of a session that is closing or has ended. The
// caller holds mu.
func (s *Session) endError() *broker.Error {
	if s.reason == "" {
		return &broker.Error{Code: broker.LeadershipLost, Message: "LEADERSHIP_LOST - the connection is closed"}
	}
	return &broker.Error{Code: broker.LeadershipLost, Message: "LEADERSHIP_LOST - " + s.reason}
}

// handleEvent handles an event for the session. The caller holds mu.
func (s *Session) handleEvent(e *link.Event) {
	switch ch := s.channels.Get(e.Channel); {
	case e.Kind == link.End:
		s.holder.stats.countLoss(e.Loss, 1)
		s.endLocked(e.Reason)
	case e.Kind == link.Recorded:
		s.recorded = true
	case e.Kind == link.Receipts:
		s.applyReceipts(e.Receipts)
	case e.Kind == link.Decided:
		if s.decisions == nil {
			s.decisions = new(webservice.Decisions)
		}
		s.decisions.Apply(e.Decisions)
	case e.Kind == link.AccessChanged:
		s.reportAccessChange()
	case e.Kind == link.CloseSoon:
		if w, ok := s.receiver.(StreamWatcher); ok {
			w.CloseSoon(e.Reason)
		}
	case e.Kind == link.Gate:
		s.gate.set(e.On)
	case e.Kind == link.LimitApplied && s.limits != nil:
		s.limitApplied(e.Number)
	case e.Kind == link.LimitsConfirmed && s.limits != nil:
		s.limitsConfirmed()
	case ch == nil:
	case e.Kind == link.Cancelled:
		ch.cancelled(e)
	case e.Kind == link.Activity:
		ch.reportActivity(e)
	case e.Kind == link.Expired:
		ch.expired(e)
	case e.Kind == link.Skipped:
		ch.consumers.Get(e.Number).skippedTo(e.Next)
	case e.Kind == link.Restamped && ch.consumers.Get(e.Number) != nil:
		ch.consumers.Get(e.Number).Stamp = e.Stamp
	}
}

// trim frees the memory that a past burst left behind, if the session has been idle since the last
// call.
func (s *Session) trim() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replies.forgetSenders()
	if s.closing { // its close may have waited long enough
		s.holder.outbox.flushLater(s)
	}
	s.trimWindow()
	if !s.busy {
		s.log.trim()
		s.settling.trim()
		for ch := range s.channels.Values() {
			ch.unacked.trim()
		}
		if s.sending.TryLock() {
			s.publishes.List, s.settlement.Tags = nil, nil
			s.sending.Unlock()
		}
	}
	s.busy = false
}
