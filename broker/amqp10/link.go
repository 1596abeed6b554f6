package amqp10

import (
	"bytes"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const (
	maxLinks    = 256 // per session; as many again may be refused and await the client's detach
	maxLinkName = 1024
)

// link is what both directions of a link share.
type link struct {
	session *session
	role    role
	name    string
	handle  uint32
	serial  uint32 // unlike the handle, not reused soon

	clientFailed bool // the client's detach has an error; only requests use it

	// The connection's mu guards these fields.
	state linkState
	terms linkTerms
	cause error // why the server detaches the link
}

type linkState uint8

const (
	attaching linkState = iota
	attached
	detaching
	detached
)

// role is an *inbound or an *outbound.
type role interface {
	// open runs as a request. It checks the client's attach, and fills in the server's terminus.
	open(request, reply *amqp10.Attach) error
	// start follows the server's attach, with the connection's mu held.
	start()
	// flow handles a flow of the client, on the reader.
	flow(f amqp10.Flow)
	// close runs as a request before the server's detach, also if open has failed.
	close() error
}

func (s *session) attach(body amqp10.Value) error {
	var a amqp10.Attach
	if err := amqp10.Decode(bytes.Clone(body), &a); err != nil {
		return err
	}
	var refusal error
	switch {
	case s.links[a.Handle] != nil:
		s.fail(amqp10.Errorf(amqp10.HandleInUse, "handle %d already has a link", a.Handle))
		return nil
	case len(s.links) >= maxLinks:
		refusal = amqp10.Errorf(amqp10.ResourceLimitExceeded, "a session may have at most %d links", maxLinks)
	case len(a.Name) > maxLinkName:
		refusal = amqp10.Errorf(amqp10.InvalidField, "the link's name is longer than %d bytes", maxLinkName)
	case a.SenderSettleMode.N > amqp10.Mixed || a.ReceiverSettleMode.N > 1:
		refusal = amqp10.Errorf(amqp10.InvalidField, "unknown snd-settle-mode or rcv-settle-mode")
	}
	if len(s.links) >= 2*maxLinks {
		s.fail(refusal)
		return nil
	}
	s.lastLink = (s.lastLink + 1) & serialMask
	l := &link{session: s, handle: a.Handle, serial: s.lastLink}
	if refusal == nil {
		l.name = a.Name
	}
	if a.Receiver {
		l.role = newOutbound(l, &a)
	} else {
		l.role = &inbound{link: l, count: a.InitialDeliveryCount.N}
	}
	s.links[a.Handle] = l
	s.Do(len(body), func() error { return l.answerAttach(&a, refusal) })
	return nil
}

// answerAttach opens the link unless there is an error already. A refused link is attached without the
// server's terminus, and then detached with the cause.
func (l *link) answerAttach(a *amqp10.Attach, err error) error {
	s, n := l.session, l.session.conn
	refusal := amqp10.Attach{Name: a.Name, Handle: a.Handle, Receiver: !a.Receiver, SenderSettleMode: a.SenderSettleMode}
	if a.Receiver {
		refusal.InitialDeliveryCount = amqp10.Some(firstSerial)
	}
	reply := refusal
	if err == nil {
		err = l.role.open(a, &reply)
	}
	if interrupted(err) {
		return err
	}
	tooLarge := amqp10.Errorf(amqp10.FrameSizeTooSmall, "the answer to attach exceeds the max-frame-size of %d", n.frameSize)
	if len(amqp10.AppendFrame(nil, 0, &refusal)) > n.frameSize {
		return sessionError{tooLarge}
	}
	if err == nil && len(amqp10.AppendFrame(nil, 0, &reply)) > n.frameSize {
		err = tooLarge
	}
	n.mu.Lock()
	if err != nil {
		reply, l.cause = refusal, err
	}
	send(s, &reply)
	if err == nil && l.state == attaching {
		l.state, l.terms = attached, termsOf(&reply)
		l.role.start()
	}
	n.mu.Unlock()
	if err != nil {
		return l.finish(true)
	}
	return nil
}

func (s *session) detach(body amqp10.Value) error {
	var d amqp10.Detach
	if err := amqp10.Decode(body, &d); err != nil {
		return err
	}
	l := s.link(d.Handle)
	if l == nil {
		return nil
	}
	delete(s.links, d.Handle)
	if in, ok := l.role.(*inbound); ok {
		in.discardPartial()
		in.abandonBlocked()
		s.abandonTransactions(in)
	}
	closed, failed := d.Closed, d.Error != nil
	s.Do(0, func() error {
		l.clientFailed = failed
		return l.finish(closed)
	})
	return nil
}

// fail detaches the link with an error. It does not block, and any goroutine may call it.
func (l *link) fail(cause error) {
	l.session.conn.mu.Lock()
	defer l.session.conn.mu.Unlock()
	l.failLocked(cause)
}

func (l *link) failLocked(cause error) {
	if l.cause == nil {
		l.cause = cause
	}
	if l.state < detaching {
		l.state = detaching
		l.session.DoLater(func() error { return l.finish(true) })
	}
}

// finish is the request that closes the link, and sends the server's detach once that is applied.
func (l *link) finish(closed bool) error {
	s, n := l.session, l.session.conn
	n.mu.Lock()
	done := l.state == detached
	l.state = max(l.state, detaching)
	n.mu.Unlock()
	if done {
		return nil
	}
	if err := l.role.close(); err != nil {
		return sessionError{err}
	}
	if err := s.deleteTemporary(l); err != nil {
		return err
	}
	n.mu.Lock()
	cause := l.cause
	l.state = detached
	send(s, &amqp10.Detach{Handle: l.handle, Closed: closed, Error: encodeError(cause)})
	n.mu.Unlock()
	if cause != nil {
		n.warn("detached AMQP 1.0 link", cause)
	}
	return nil
}

// declareTemporary creates a queue that ends with the link.
func (l *link) declareTemporary(queue broker.Queue) (name string, err error) {
	q, err := l.session.DeclareQueue(l.session.Context(), queue)
	if err == nil {
		l.session.conn.mu.Lock()
		defer l.session.conn.mu.Unlock()
		l.session.temporary[l] = q.Name
	}
	return q.Name, err
}

// deleteTemporary deletes that queue of a link or, with nil, of all links. If this is refused, the queue
// ends with the connection.
func (s *session) deleteTemporary(l *link) error {
	var names []string
	s.conn.mu.Lock()
	for owner, name := range s.temporary {
		if l == nil || owner == l {
			names = append(names, name)
			delete(s.temporary, owner)
		}
	}
	s.conn.mu.Unlock()
	for _, name := range names {
		if _, err := s.DeleteQueue(s.conn.Context(), name, false, false); interrupted(err) {
			return err
		}
	}
	return nil
}

func queueDeleted(name string) error {
	return amqp10.Errorf(amqp10.ResourceDeleted, "queue '%s' was deleted", name)
}
