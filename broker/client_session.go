package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/clientsession"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/limit/quota"
	"github.com/warrenmq/warren/fsm"
)

// replaceTimeout is how long a client's new connection waits for its previous one to be closed.
const replaceTimeout = time.Second

// clientRecord is the part of a Session that lets its client resume it without a holder.
type clientRecord struct {
	*clientsession.Record
	closed chan struct{} // closed once Session.Close has submitted its commands
}

// clientSessions holds a leadership's sessions that have a clientRecord.
type clientSessions struct {
	absent *clientsession.Absent // set before the leadership serves

	// The leadership's mu guards these maps.
	byDigest map[clientsession.Digest]*Session
	byOwner  map[fsm.Session]*Session
}

// awaitClients holds the queues of the clients that may resume their sessions. It must precede
// adopt.
func (l *leadership) awaitClients() {
	joined := func(c *dispatch.Consumer) link.Stamp {
		if stamp := consumerOf(c).adopted; stamp != (link.Stamp{}) {
			return stamp
		}
		return link.Stamp{Fence: l.links.fence + 1} // after those of all earlier leaderships
	}
	l.clients.absent = clientsession.NewAbsent(clientsession.AbsentEnv{
		System: l.system, Logger: l.log.Logger, Dispatcher: l.dispatcher,
		Joined: func(a, b *dispatch.Consumer) int { return joined(a).Compare(joined(b)) },
		End:    func(id fsm.Session) { l.endRecord(fsm.SessionRecord{Session: id}) },
	}, l.machine.ClientRecords())
}

// addClient gives a session its record, which has the given ID.
func (l *leadership) addClient(s *Session, id fsm.Session, digest clientsession.Digest) *clientRecord {
	env := clientsession.Env{Submissions: s.submissions, Machine: l.machine, NextStamp: l.links.nextStamp,
		Unacked: func() map[uint64]bool { return unackedQueues(s.listChannels()) }}
	r := &clientRecord{clientsession.NewRecord(env, id, digest), make(chan struct{})}
	s.record.Store(r)
	s.keepLogin() // the end of the client's previous session has dropped it
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clients.byDigest[digest], l.clients.byOwner[id] = s, s
	return r
}

// removeClient undoes addClient. The caller holds mu.
func (l *leadership) removeClient(s *Session) {
	if r := s.record.Load(); r != nil {
		if l.clients.byDigest[r.Digest] == s {
			delete(l.clients.byDigest, r.Digest)
			if !l.closed { // otherwise the client returns to the next leader
				l.control.open.Drop(s.permit.Identity())
			}
		}
		delete(l.clients.byOwner, r.ID)
		close(r.closed)
	}
}

// replaceClient ends the session that a client still has on this leader, because the client has
// given up that connection. It then waits until the session's queues and consumers are gone.
func (l *leadership) replaceClient(ctx context.Context, digest clientsession.Digest) {
	l.mu.Lock()
	former := l.clients.byDigest[digest]
	l.mu.Unlock()
	if former == nil {
		return
	}
	former.end("the client has connected again")
	ctx, cancel := context.WithTimeout(ctx, replaceTimeout)
	defer cancel()
	select {
	case <-former.record.Load().closed:
		_ = former.Settled(ctx) // otherwise the client finds its queues locked, and retries
	case <-ctx.Done():
	}
}

// ownerOf returns the ID under which a session owns exclusive queues.
func ownerOf(s *Session) fsm.Session {
	if r := s.record.Load(); r != nil {
		return r.ID
	}
	return s.ID
}

// consumerObject is quota.Consumer for a consumer of the session.
func (s *Session) consumerObject(arguments []byte, first, counted bool) quota.Object {
	o := quota.Consumer(arguments, first, counted)
	if s.record.Load() != nil {
		return quota.WithSource(o)
	}
	return o
}

// useSource returns what issues the tickets for a get or a new consumer, and the function that must
// return before the first delivery. Both are nil unless the client can resume its session.
func (s *Session) useSource(d *dispatch.Dispatcher, consumer, exclusive bool) (*clientsession.Source, func(context.Context) error) {
	r := s.record.Load()
	if r == nil {
		return nil, nil
	}
	return r.Use(d.Queue(), consumer, exclusive), r.Await
}

// ticketFor returns the value of Delivery.ticket for a message. source may be nil. The caller holds
// mu.
func (ch *Channel) ticketFor(source *clientsession.Source, m *fsm.Message) *ticket {
	if source == nil {
		return nil
	}
	if ch.ticket == nil {
		ch.ticket = new(ticket)
	}
	ch.ticket.bytes = source.Ticket(&ch.ticket.buffer,
		fsm.KeptDelivery{Sequence: m.Sequence, Requeues: m.DeliveryCount + m.Uncounted})
	return ch.ticket
}

// ticket is the ticket of a channel's latest delivery.
type ticket struct {
	bytes  []byte
	buffer clientsession.TicketBuffer
}

// Ticket returns what proves the delivery in a Resume, or nil. It must not be retained.
func (d *Delivery) Ticket() []byte {
	if d.ticket == nil {
		return nil
	}
	return d.ticket.bytes
}

// unackedQueues returns the queues from which the channels have unacknowledged deliveries.
func unackedQueues(channels []*Channel) map[uint64]bool {
	queues := map[uint64]bool{}
	for _, ch := range channels {
		var last *dispatch.Dispatcher
		ch.mu.Lock()
		for e := range ch.unacked.All {
			if e.Dispatcher != last {
				last, queues[e.Dispatcher.Queue().Number] = e.Dispatcher, true
			}
		}
		ch.mu.Unlock()
	}
	return queues
}

// Interrupt is Session.Close for a connection that Warren has ended. Its deliveries use no attempt.
func (s *Session) Interrupt() {
	s.interrupted.Store(true)
	s.Close()
}

// Suspend is Session.Interrupt for a node that is shutting down. If the client can resume the session,
// it leaves the session's queues and deliveries to the next leader.
func (s *Session) Suspend() {
	l := s.leadership
	if s.record.Load() == nil || l.isClosed() {
		s.Interrupt()
		return
	}
	for _, ch := range s.listChannels() {
		ch.mu.Lock()
		for c := range ch.consumers.Values() {
			ch.window.Remove(&c.Consumer)
		}
		ch.mu.Unlock()
	}
	l.start(func() {
		<-l.links.context.Done()
		s.Close()
	})
}
