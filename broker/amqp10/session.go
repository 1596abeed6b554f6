package amqp10

import (
	"math"

	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// openWindow is the server's incoming and outgoing window. Link credit and TCP limit a client instead.
const openWindow = math.MaxInt32

// firstSerial starts the server's transfer IDs, delivery IDs and delivery counts. Tests raise it.
var firstSerial uint32

// session is one session of a connection. It implements frontend.ChannelHandler.
type session struct {
	*frontend.Channel
	conn      *connection
	number    uint16
	outcomes  outcomes
	unsettled unsettledSet

	// Only the reader uses these fields.
	links        map[uint32]*link // by handle, until the client detaches them
	lastLink     uint32
	transactions map[string]*transaction // declared here and undischarged, by ID
	found        []delivery              // scratch space
	endReceived  bool

	// The connection's mu guards these fields.
	consumers    map[string]*outbound // by consumer tag
	publishers   map[uint32]*inbound  // by serial
	temporary    map[*link]string     // the queues of dynamic nodes and subscriptions
	nextIncoming uint32               // transfer ID
	window       window
	announced    announcedWindow
	unconfirmed  []retired // see confirmLater
	paused       bool      // the incoming window is closed
	stopped      bool      // nothing more is sent
}

// begin starts a session.
func (n *connection) begin(f *amqp10.Frame) error {
	var b amqp10.Begin
	if err := amqp10.Decode(f.Body, &b); err != nil {
		return err
	}
	number := uint32(f.Channel) + 1
	if old := n.sessions[f.Channel]; old != nil && old.endReceived {
		old.AwaitIdle()
	}
	if n.Context().Err() != nil {
		return frontend.ErrInterrupted
	}
	if n.broker.Channel(number) != nil || b.RemoteChannel.Set {
		return amqp10.Errorf(amqp10.IllegalState, "channel %d already has a session, or answers no begin", f.Channel)
	}
	s := &session{conn: n, number: f.Channel, links: map[uint32]*link{}, transactions: map[string]*transaction{},
		consumers: map[string]*outbound{}, publishers: map[uint32]*inbound{}, temporary: map[*link]string{},
		nextIncoming: b.NextOutgoingID}
	var err error
	if s.Channel, err = n.broker.OpenChannel(number, s); interrupted(err) {
		return err
	}
	n.sendValue(f.Channel, amqp10.Append(nil, &amqp10.Begin{RemoteChannel: amqp10.Some(uint32(f.Channel)),
		NextOutgoingID: firstSerial, IncomingWindow: openWindow, OutgoingWindow: openWindow, HandleMax: amqp10.Some(maxLinks - 1)}))
	if err != nil {
		n.refused[f.Channel] = true
		s.Failed(err)
		return nil
	}
	s.window = window{out: n.Out, channel: f.Channel, maxPayload: n.frameSize - transferOverhead, unsettled: &s.unsettled,
		nextTransfer: firstSerial, nextDelivery: firstSerial, frames: b.IncomingWindow}
	s.outcomes.out, s.outcomes.channel = n.Out, f.Channel
	s.announced = announcedWindow{b.NextOutgoingID, b.OutgoingWindow}
	s.EnableCredit()
	s.EnableConfirms()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sessions[f.Channel] = s
	return nil
}

// serve handles a frame. A returned error closes the connection.
func (s *session) serve(d amqp10.Descriptor, f *amqp10.Frame) error {
	switch {
	case d == amqp10.TypeEnd:
		s.endReceived = true
		s.releaseLinks()
		s.Close(func() {
			s.Remove()
			s.stop(amqp10.TypeEnd.Of())
		})
	case !s.IsOpen():
		s.conn.discard(f)
	case d == amqp10.TypeTransfer:
		return s.transfer(f)
	case d == amqp10.TypeDisposition:
		return s.disposition(f.Body)
	case d == amqp10.TypeFlow:
		return s.flow(f.Body)
	case d == amqp10.TypeAttach:
		return s.attach(f.Body)
	default:
		return s.detach(f.Body)
	}
	return nil
}

// link returns the link with a handle. If there is none, it ends the session and returns nil.
func (s *session) link(handle uint32) *link {
	l := s.links[handle]
	if l == nil {
		s.fail(amqp10.Errorf(amqp10.UnattachedHandle, "handle %d has no link", handle))
	}
	return l
}

func (s *session) flow(body amqp10.Value) error {
	var f amqp10.Flow
	if err := amqp10.Decode(body, &f); err != nil {
		return err
	}
	s.conn.mu.Lock()
	sent := s.window.update(f.NextIncomingID.Or(firstSerial), f.IncomingWindow)
	s.announced = announcedWindow{f.NextOutgoingID, f.OutgoingWindow}
	if f.Echo && !f.Handle.Set {
		s.sendFlow(amqp10.Flow{})
	}
	s.conn.mu.Unlock()
	if sent != nil {
		s.SettleNow(fsm.Acknowledge, sent...)
	}
	if f.Handle.Set {
		if l := s.link(f.Handle.N); l != nil {
			l.role.flow(f)
		}
	}
	return nil
}

// send sends a performative, after the outcomes that are due. The caller holds the connection's mu.
func send[P amqp10.Composite](s *session, p P) {
	if !s.stopped {
		s.conn.Out.AppendBehind(func(b []byte) []byte { return amqp10.AppendFrame(b, s.number, p) })
	}
}

// sendFlow adds the session's state to f, and sends it. The caller holds the connection's mu.
func (s *session) sendFlow(f amqp10.Flow) {
	s.completeFlow(&f)
	send(s, &f)
}

func (s *session) completeFlow(f *amqp10.Flow) {
	f.NextIncomingID, f.NextOutgoingID = amqp10.Some(s.nextIncoming), s.window.nextTransfer
	if f.OutgoingWindow = openWindow; !s.paused {
		f.IncomingWindow = openWindow
	}
}

// fail ends the session after its earlier requests. Only the reader may call it.
func (s *session) fail(err error) {
	s.releaseLinks()
	s.Fail(sessionError{err})
}

// releaseLinks frees what closing the channel does not. Only the reader may call it.
func (s *session) releaseLinks() {
	s.discardPartial()
	if s.conn.broker.HasAlarm() { // blocked publishes may have filled the request queue
		s.AbandonBlocked()
	}
	s.leaveTransactions()
	s.Do(0, func() error { return s.deleteTemporary(nil) })
	s.links, s.transactions = nil, nil
}

func (s *session) discardPartial() {
	for _, l := range s.links {
		if in, ok := l.role.(*inbound); ok {
			in.discardPartial()
		}
	}
}

// stop drops what waits to be sent, and sends end, unless that is nil. Later calls do nothing.
func (s *session) stop(end amqp10.Value) {
	s.unsettled.take(func(delivery) bool { return true })
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if s.stopped {
		return
	}
	s.stopped = true
	for _, l := range s.consumers {
		l.dropUnsent()
	}
	clear(s.consumers)
	clear(s.publishers)
	if end != nil {
		s.conn.sendValue(s.number, end)
	}
}

// Failed implements frontend.ChannelHandler.
func (s *session) Failed(err error) {
	s.conn.warn("ended AMQP 1.0 session after a client error", err)
	s.stop(amqp10.TypeEnd.Of(encodeError(err)))
	s.conn.Go(func() { _ = s.deleteTemporary(nil) }) // the channel runs no more requests
}

// PublishError implements frontend.ChannelHandler.
func (s *session) PublishError(err error) error { return sessionError{err} }
