package frontend

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/frontend/holder"
	"github.com/warrenmq/warren/fsm"
)

// holderBackend serves connections from this node's holder. Their sessions can be opened on any
// node, and survive leader changes.
type holderBackend struct{ *holder.Holder }

func (b holderBackend) open(ctx context.Context, id *auth.Identity, c broker.Client, vhost string,
	r broker.Receiver) (backendSession, error) {
	s, err := b.Open(ctx, id, c, vhost, r)
	if err != nil {
		return nil, err
	}
	return holderSession{s}, nil
}

type holderSession struct{ *holder.Session }

func (s holderSession) openChannel(id uint32) (backendChannel, error) {
	ch, err := s.Channel(id)
	if err != nil {
		return nil, err
	}
	return holderChannel{ch}, nil
}

func (s holderSession) reportDiscard(event fsm.MessageEvent, reason string, address ...string) {
	holder.ReportDiscard(s.Session, event, reason, address...)
}

func (s holderSession) permitPublish(exchange, routingKey string, properties []byte) error {
	return s.PermitPublish(&broker.Publication{Exchange: exchange, RoutingKey: routingKey, Properties: properties})
}

func (s holderSession) watch(_ *Conn, changed func()) { holder.Watch(s.Session, changed) }

func (s holderSession) Interrupt() { holder.Interrupt(s.Session) }

func (s holderSession) sendSettlements() { holder.SendSettlements(s.Session) }

type holderChannel struct{ *holder.Channel }

func (c holderChannel) Interrupt() { holder.InterruptChannel(c.Channel) }

func (c holderChannel) topology() Topology { return c.Channel }

func (c holderChannel) batchSettlement(kind fsm.SettleKind, tag uint64, multiple bool) error {
	return holder.BatchSettlement(c.Channel, kind, tag, multiple)
}

func (c holderChannel) take(tag uint64, multiple bool) (o broker.Operation, ok bool, err error) {
	o.Ranges, err = c.Take(tag, multiple)
	return o, err == nil && len(o.Ranges) > 0, err
}

func (c holderChannel) putBack(o broker.Operation) { c.PutBack(o.Ranges) }
