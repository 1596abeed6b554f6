package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/clientsession"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/quota"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// The reasons for which a client's report is refused.
const (
	reasonNoRecord = "the cluster does not know the session: its connection was closed under the same leader, " +
		"the client was away for over 15 s, its login has changed, all nodes have restarted, " +
		"or the previous leader was not yet upgraded"
	reasonClientLate = "the client reached the new leader too late to keep its deliveries"
)

// Resume lets the client of a new session resume it under the next leader, and continues what the
// client reports of its session under an earlier one (rule 33). Only the channel of the request may
// be open, and neither Session.Close nor Session.Channel may run concurrently.
//
// Unless Resume fails, it calls answer before any delivery, with the response and the reported
// channels if they are open.
func (s *Session) Resume(ctx context.Context, f *native.Resume, answer func(*native.ResumeOK, []*Channel)) error {
	if s.record.Load() != nil {
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - a connection may send resume only once")
	}
	if err := checkReport(f); err != nil {
		return err
	}
	mayRead, err := s.resumableQueues(f)
	if err != nil {
		return err
	}
	l, digest := s.leadership, clientsession.DigestOf(f.Secret, s.permit.Identity(), s.Vhost.Number)
	l.replaceClient(ctx, digest)
	former, late, found := l.clients.absent.Claim(digest)
	if !found {
		if len(f.Channels) > 0 { // a later leader may still have the session (rule 10)
			if err := l.verify(ctx); err != nil {
				return err
			}
		}
		l.addClient(s, s.ID, digest)
		answer(&native.ResumeOK{Reason: reasonNoRecord}, nil)
		return nil
	}
	record := l.addClient(s, former.Session, digest)
	sources := record.Continue(former.Put)
	if late { // the removal of its shared sources must precede new ones
		_ = l.system.Wait(ctx) // it fails only if the connection or the leadership is ending
	}
	review := clientsession.Review(f, former.Put, s.reviewEnv(mayRead))
	response := &native.ResumeOK{Resumed: true, Consumers: review.Consumers, Deliveries: review.Deliveries}
	var channels []*Channel
	if err := s.admitReport(review.Channels); err != nil {
		response, review.Kept = &native.ResumeOK{Reason: err.Error()}, nil
	} else if channels = l.adoptClient(s, review.Channels, sources); late {
		response.Reason = reasonClientLate
	}
	if l.context.Err() != nil { // the response may only reflect that
		return proposer.NotLeaderError()
	}
	answer(response, channels)
	record.Renew(review.Kept, func() { l.start(func() { l.clients.absent.Returned(former.Put) }) })
	return nil
}

func checkReport(f *native.Resume) error {
	if err := clientsession.CheckReport(f, maxChannels-1, maxConsumers); err != nil {
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - invalid report: %v", err)
	}
	return nil
}

// resumableQueues returns the test for the queues that a client may go on reading. The web service is
// asked in advance, because other consumers wait during the review. It is asked only about the queues
// of consumers, since the client already has its deliveries.
func (s *Session) resumableQueues(f *native.Resume) (func(queue string) bool, error) {
	if !s.permit.UsesService() {
		return func(queue string) bool { return s.permitConsuming(queue) == nil }, nil
	}
	refused := map[string]bool{}
	for _, c := range f.Consumers {
		refused[c.Queue] = s.permitConsuming(c.Queue) != nil
	}
	return func(queue string) bool { return !refused[queue] }, s.permit.Undecided()
}

func (s *Session) reviewEnv(mayRead func(queue string) bool) clientsession.ReviewEnv {
	l := s.leadership
	return clientsession.ReviewEnv{Machine: l.machine, Dispatcher: l.existingDispatcher, MayRead: mayRead,
		Complete: func(queue uint64, c *link.Consumer) bool {
			want := Consumer(*c)
			err := want.ReadArguments(s.Vhost.Name)
			c.Priority, c.Timeout = want.Priority, l.ackTimeout(queue, want.Timeout)
			return err == nil
		}}
}

// admitReport returns an error if the limits do not allow the reported channels and consumers.
// Unlike a holder, a client could report more than it had.
func (s *Session) admitReport(channels []link.ChannelState) error {
	var objects []quota.Object
	for _, ch := range channels {
		objects = append(objects, quota.Channel())
		for _, c := range ch.Consumers {
			objects = append(objects, s.consumerObject(c.Consumer.Arguments, false, true))
		}
	}
	for _, o := range objects {
		if err := s.admitObject(o); err != nil {
			return err
		}
		defer s.countObject(o, -1) // the adoption counts it again
	}
	return nil
}

// adoptClient is adopt for one client's session, whose queues are held.
func (l *leadership) adoptClient(s *Session, states []link.ChannelState,
	sources map[uint64]*clientsession.Source) (channels []*Channel) {
	t := &adoption{leadership: l, queues: map[uint64]*adoptedQueue{}, sources: sources}
	for i := range states {
		channels = append(channels, t.addChannel(s, &states[i]))
	}
	t.transfer()
	t.finish(nil)
	return channels
}
