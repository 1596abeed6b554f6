package broker

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/follow"
	"github.com/warrenmq/warren/broker/internal/leader/largebody"
	"github.com/warrenmq/warren/broker/internal/leader/metering"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/broker/internal/limit/quota"
	"github.com/warrenmq/warren/broker/internal/limit/smallmap"
	"github.com/warrenmq/warren/broker/internal/limit/waits"
	"github.com/warrenmq/warren/cluster/ratelog"
	"github.com/warrenmq/warren/fsm"
)

// Client describes the client of a session.
type Client struct {
	Name        string // the name that the client supplied
	Peer        string // the client's address, as HOST:PORT
	Local       string // the address that the client connected to
	User        string
	Protocol    string
	Mechanism   string // the authentication mechanism
	TLS, Cipher string // the TLS version and cipher suite; "" without TLS
	// CertSubject, CertIssuer and CertValidity describe the client's verified certificate, if any.
	CertSubject, CertIssuer, CertValidity string

	Properties []byte // AMQP client properties: a field table without its length prefix
	ChannelMax uint16 // negotiated, as are FrameMax and Heartbeat; 0 if the protocol has no such setting
	FrameMax   uint32
	Heartbeat  time.Duration

	// Node is the ID of the node that holds a resumable connection, and "" for other connections.
	Node string
}

func (c *Client) protocol() protocols.Protocol { return protocols.Named(c.Protocol) }

// Session is one client connection on the leader. It ends with the leadership that accepted it.
// Methods that take a context block until the state machine has applied their request. Safe for
// concurrent use.
type Session struct {
	ID        fsm.Session
	Client    Client
	Vhost     fsm.VhostInfo
	Connected time.Time

	machine *fsm.Machine
	flow    *flow.Controller
	control *accessControl
	stats   *counters
	log     *sessionLog

	leadership  *leadership
	operator    bool   // opened by Operate; not counted as a connection
	serial      uint64 // unique within the leadership
	mqttID      string // "" unless the client speaks MQTT
	receiver    Receiver
	attachment  *attachment                  // nil unless a holder can resume the session
	record      atomic.Pointer[clientRecord] // nil unless the client can resume the session; see Resume
	submissions *proposer.Queue
	ended       chan struct{} // closed when the session ends
	admission   flow.Admission
	waits       waits.Account
	exchanges   exchangeCache
	permit      *permit.Checker
	traced      *follow.Client // the client as traces show it
	// resuming is set while the session, its channels and its consumers are rebuilt after a leader
	// change. They are then neither reported nor counted as new.
	resuming atomic.Bool
	// interrupted is set if the session ends through no fault of its client. See abandonedKind.
	interrupted atomic.Bool

	consumers     atomic.Int64  // consumers on all channels
	streamUnacked atomic.Int64  // see dispatch.Consumer
	begunUploads  atomic.Int64  // uploads begun and not dropped
	moveUploads   atomic.Uint64 // counter that numbers the large bodies uploaded by Move

	meters      metering.Session
	uploads     largebody.Account
	replyBudget *connio.ReplyBudget

	mu       sync.Mutex
	closed   bool                           // guarded by mu
	reason   string                         // why the broker or an operator ended the session; guarded by mu
	channels smallmap.Map[uint32, *Channel] // guarded by mu
	owns     bool                           // the session may own exclusive queues or uploads; guarded by mu
	// autoAcked is the position in the broker's own submission queue up to which commands must be
	// applied to cover the auto-acks of the session's former consumers. Guarded by mu.
	autoAcked uint64
}

// sessionLog is the logger that all sessions share, with the rate limits of the warnings that a client
// can cause at will.
type sessionLog struct {
	*slog.Logger
	ignoredArguments, replyDrops, connectionLimit ratelog.Limiter
}

// Ended returns a channel that is closed when the session ends: because the leadership ended, an
// operator closed it, its vhost was deleted, or Close was called. The front end must then close the
// connection and call Close.
func (s *Session) Ended() <-chan struct{} { return s.ended }

// Reason returns why the broker or an operator ended the session, once Ended is closed. It is "" if
// the leadership ended or Close was called.
func (s *Session) Reason() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reason
}

// end ends the session on the broker's initiative. With a reason, a resumable session does not resume.
func (s *Session) end(reason string) { s.terminate(reason, reason != "") }

// terminate is end. Unless interrupted is set, the session's deliveries count as failed.
func (s *Session) terminate(reason string, interrupted bool) {
	var forced []proposer.Submission
	if s.attachment != nil && reason != "" {
		forced = submissionsOf(forcedEnd(s.machine, s.ID, s.attachment.link.member.server))
	}
	s.mu.Lock()
	first := !s.closed
	if first {
		s.closed, s.reason = true, reason
		s.interrupted.CompareAndSwap(false, interrupted)
		if forced != nil { // before anything reacts to the end, such as by requeuing deliveries
			_ = s.submissions.Submit(context.Background(), false, forced...)
		}
		close(s.ended)
	}
	s.mu.Unlock()
	if first && reason != "" && reason != reasonUnreachable { // see traceLostNode
		ReportDiscard(s, fsm.MessageDropped, "the broker closed the connection, and the rest of its input is ignored")
	}
	if first && forced != nil {
		s.leadership.start(s.attachment.awaitEnd)
	}
}

func (s *Session) closeChannels() {
	for _, ch := range s.listChannels() {
		ch.Close()
	}
}

// ownsObjects reports whether the session may have exclusive queues or uploads.
func (s *Session) ownsObjects() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.owns
}

// Close ends the session. It closes the channels, requeues their unacknowledged deliveries, and
// deletes the session's exclusive queues and uploads. It waits for the log only if the session has
// at least term.DropStep exclusive queues.
func (s *Session) Close() {
	record := s.record.Load()
	recorded := record != nil && record.Close()
	s.closeChannels()
	s.submissions.Seal() // stop running requests from creating anything after the cleanup below
	owns := s.ownsObjects()
	if owns || recorded {
		s.deleteExclusiveQueues()
	}
	if recorded && (!owns || record.ID != s.ID) {
		s.submissions.Post(fsm.ClientGone{Session: record.ID})
	}
	if owns || s.attachment != nil {
		gone := proposer.NewSubmission(fsm.ClientGone{Session: s.ID}, nil)
		if gone.Lazy = !owns; s.attachment != nil {
			gone.Operation = s.attachment.closeOp
		}
		_ = s.submissions.Submit(context.Background(), false, gone) // or else the next leader cleans up
	}
	s.end("")
	s.closeChannels() // one that was opened meanwhile would count towards the user's limit forever
	l := s.leadership
	l.ledger.CloseSession(&s.meters, s.countsAsClosed())
	l.mu.Lock()
	if l.sessions[s.ID] == s {
		delete(l.sessions, s.ID)
		l.removeClient(s)
		l.sessionShares.Add(s.tenant(), -1)
		s.countObject(s.asObject(), -1)
		s.reportConnection(fsm.EventConnectionClosed)
		if !s.operator {
			s.stats.connections.Add(-1)
		}
	}
	l.mu.Unlock()
}

// Channel opens the channel with the given number.
func (s *Session) Channel(id uint32) (_ *Channel, err error) {
	if err := s.admitObject(quota.Channel()); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			s.countObject(quota.Channel(), -1)
		}
	}()
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return nil, notServing(s.leadership.node)
	case s.channels.Get(id) != nil:
		return nil, errorf(fsm.CommandInvalid, "CHANNEL_ERROR - channel %d is already open", id)
	case s.channels.Len() >= maxChannels:
		return nil, errorf(fsm.NotAllowed, "NOT_ALLOWED - a connection may have at most %d channels", maxChannels)
	}
	return s.addChannel(id), nil
}

// addChannel opens a channel that the caller has counted. The caller holds mu.
func (s *Session) addChannel(id uint32) *Channel {
	ch := newChannel(id, s)
	s.channels.Set(id, ch)
	s.reportChannel(fsm.EventChannelCreated, id)
	s.stats.channels.Add(1)
	return ch
}

func (s *Session) removeChannel(ch *Channel) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.channels.Get(ch.ID) == ch {
		s.channels.Delete(ch.ID)
		s.reportChannel(fsm.EventChannelClosed, ch.ID)
		s.stats.channels.Add(-1)
		s.countObject(quota.Channel(), -1)
	}
}

// Drained tells the broker that the session's Receiver is writable again.
func (s *Session) Drained() {
	channels := s.listChannels()
	for _, ch := range channels { // deliver direct replies first, because their publishers may be blocked
		ch.mu.Lock()
		ch.flushReplies()
		ch.mu.Unlock()
	}
	for _, ch := range channels {
		ch.mu.Lock()
		ch.window.Unpark()
		ch.mu.Unlock()
	}
}

// listChannels returns the session's channels.
func (s *Session) listChannels() []*Channel {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(s.channels.Values())
}

// leave removes a consumer from its dispatcher. If that deletes an auto-delete queue, it returns
// the delete command's position in the session's submission queue. A later call of Session.Settled
// waits for the deletion and for the consumer's auto-acks.
func (s *Session) leave(c *consumer) (deleted uint64) {
	deleted, autoAcked := c.Dispatcher.Leave(&c.Consumer, s.submissions)
	s.mu.Lock()
	s.autoAcked = max(s.autoAcked, autoAcked)
	s.mu.Unlock()
	return deleted
}

// Settled waits until everything that the session has submitted so far is applied, including the
// effects of closed channels and cancelled consumers, such as their auto-acks. It may be called
// after Close.
func (s *Session) Settled(ctx context.Context) error {
	if err := s.submissions.Wait(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	autoAcked := s.autoAcked
	s.mu.Unlock()
	return s.leadership.system.WaitFor(ctx, autoAcked)
}

// deliverPublished waits until the session's earlier publishes are applied, and then delivers as
// many of a queue's messages as its consumers can take.
func (s *Session) deliverPublished(ctx context.Context, d *dispatch.Dispatcher) error {
	if err := s.submissions.WaitVisible(ctx); err != nil {
		return err
	}
	return d.Flush(ctx)
}

// verify confirms that this node is still the leader in this term, so that its state reflects
// everything confirmed to any client (rule 10).
func (l *leadership) verify(ctx context.Context) error {
	attempt := func() error {
		ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
		defer cancel()
		return l.node.VerifyLeader(ctx)
	}
	err := attempt()
	// Raft does not answer while it waits for the disk, and a stall must not fail the request.
	for errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil && !l.isClosed() &&
		l.node.Stats().DiskStalled {
		err = attempt()
	}
	if err != nil {
		return errorf(NoLeader, "NO_LEADER - this node could not confirm its leadership: %v", err)
	}
	if l.isClosed() {
		return proposer.NotLeaderError()
	}
	return nil
}

// queue looks up a queue and checks that it is not exclusive to another session.
func (s *Session) queue(name string) (fsm.QueueInfo, error) {
	q, ok := s.machine.Queue(s.Vhost.Number, name)
	if !ok {
		return q, s.noQueue(name)
	}
	if q.Exclusive && q.Owner != ownerOf(s) {
		return q, errorf(fsm.ResourceLocked,
			"RESOURCE_LOCKED - cannot obtain exclusive access to locked queue '%s' in vhost '%s'. It could be originally declared on another connection or the exclusive property value does not match that of the original declaration.",
			name, s.Vhost.Name)
	}
	return q, nil
}

// findQueue is like findDispatcher, but waits while absent clients may hold the queue's messages.
func (s *Session) findQueue(ctx context.Context, name string) (fsm.QueueInfo, *dispatch.Dispatcher, error) {
	q, d, err := s.findDispatcher(ctx, name)
	if err != nil || !d.IsHeld() {
		return q, d, err
	}
	if err := d.AwaitRelease(ctx); err != nil {
		return q, nil, err
	}
	return s.findDispatcher(ctx, name)
}

// findDispatcher is like Session.queue, but also returns the queue's dispatcher. It verifies
// leadership before it reports NotFound.
func (s *Session) findDispatcher(ctx context.Context, name string) (fsm.QueueInfo, *dispatch.Dispatcher, error) {
	q, err := s.queue(name)
	if err == nil && !dispatch.IsTarget(ctx, q.Number) {
		err = errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - the queue has another id; it was deleted and declared again")
	}
	if err == nil {
		if d := s.leadership.dispatcher(q.Number); d != nil {
			return q, d, nil
		}
		err = s.noQueue(name)
	}
	if AsError(err).Code == fsm.NotFound {
		if verifyErr := s.leadership.verify(ctx); verifyErr != nil {
			err = verifyErr
		}
	}
	return q, nil, err
}

func (s *Session) noQueue(name string) error { return s.leadership.noQueue(name, s.Vhost.Name) }

// noQueue returns the error for a missing queue. After the leadership has ended that is NotLeader,
// because the queue may still exist in the cluster.
func (l *leadership) noQueue(name, vhost string) error {
	if l.context.Err() != nil {
		return proposer.NotLeaderError()
	}
	return errorf(fsm.NotFound, "NOT_FOUND - no queue '%s' in vhost '%s'", name, vhost) // shovels match its start
}

func (s *Session) markOwner() {
	s.mu.Lock()
	s.owns = true
	s.mu.Unlock()
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

func contains(name, filter string) bool { return filter == "" || strings.Contains(name, filter) }
