package frontend

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// directBackend serves connections from this node's broker. Their sessions can be opened only on
// the leader, and end with its leadership.
type directBackend struct{ *broker.Broker }

func (b directBackend) open(_ context.Context, id *auth.Identity, c broker.Client, vhost string,
	r broker.Receiver) (backendSession, error) {
	s, err := b.OpenAs(id, c, vhost, r)
	if err != nil {
		return nil, err
	}
	return directSession{s}, nil
}

type directSession struct{ *broker.Session }

func (s directSession) VhostName() string { return s.Vhost.Name }

func (s directSession) watch(c *Conn, changed func()) {
	_, alarm := c.backend.Flow()
	c.Go(func() {
		for {
			select {
			case <-alarm:
				_, alarm = c.backend.Flow()
				changed()
			case <-s.Ended():
				changed()
				return
			case <-c.context.Done():
				return
			}
		}
	})
}

func (s directSession) sendSettlements() {}

func (s directSession) openChannel(id uint32) (backendChannel, error) {
	ch, err := s.Channel(id)
	if err != nil {
		return nil, err
	}
	return &directChannel{ch, s.Session}, nil
}

func (s directSession) reportDiscard(event fsm.MessageEvent, reason string, address ...string) {
	broker.ReportDiscard(s.Session, event, reason, address...)
}

func (s directSession) permitPublish(exchange, routingKey string, properties []byte) error {
	return s.PermitPublish(&broker.Publication{Exchange: exchange, RoutingKey: routingKey, Properties: properties})
}

func (s directSession) LookupExchange(name string) (found, internal bool, err error) {
	e, found := s.FindExchange(name)
	return found, e.Internal, nil
}

type directChannel struct {
	*broker.Channel
	session *broker.Session
}

func (c *directChannel) topology() Topology { return c.session }

func (c *directChannel) Publish(ctx context.Context, messages []broker.Publication, done broker.Completer) error {
	return c.session.Publish(ctx, messages, done)
}

func (c *directChannel) Submit(ctx context.Context, messages []broker.Publication, done broker.Completer) error {
	return c.session.Submit(ctx, messages, done)
}

func (c *directChannel) SendPart(ctx context.Context, upload, offset, total uint64, bytes []byte, _ bool,
	token uint64, done broker.Completer) error {
	return c.session.BodyPart(ctx, upload, offset, total, bytes, token, done)
}

func (c *directChannel) batchSettlement(kind fsm.SettleKind, tag uint64, multiple bool) error {
	return c.SettleTag(kind, tag, multiple)
}

func (c *directChannel) take(tag uint64, multiple bool) (o broker.Operation, ok bool, err error) {
	held, err := c.Take(tag, multiple)
	if err != nil {
		return o, false, err
	}
	if held.Empty() {
		c.PutBack(held)
		return o, false, nil
	}
	return broker.Operation{Held: held}, true, nil
}

func (c *directChannel) putBack(o broker.Operation) { c.PutBack(o.Held) }
