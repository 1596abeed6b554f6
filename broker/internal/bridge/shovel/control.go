package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/bridge/shovel/amqpclient"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Control is a connection that changes the topology of a source's vhost. It is separate from the
// consumer's, because a refused request closes the channel, which would requeue the deliveries.
type Control interface {
	link
	// Cluster returns the name of the source's cluster, or "".
	Cluster() string
	// IsRabbitMQ3 reports whether the source needs ForRabbitMQ3.
	IsRabbitMQ3() bool
	// Done is closed when the connection has failed.
	Done() <-chan struct{}
	// Do performs declarations, deletions and changes of bindings, of which all but the last must have
	// NoWait. It returns the counts of a queue that the last one declares. Calls must not overlap.
	Do(ctx context.Context, methods ...amqp091.Method) (broker.QueueState, error)
}

// Refusal returns the reply code with which Control.Do was refused, or 0.
func Refusal(err error) amqp091.Code {
	if hasCode(err, fsm.NotFound) || hasCode(err, fsm.PreconditionFailed) || hasCode(err, fsm.AccessRefused) {
		return amqp091.Code(broker.AsError(err).Code)
	}
	return serverCode(err)
}

// RefusalText returns a broker's reply text. It contains users' names, so match it from its start.
func RefusalText(err error) string {
	if e, ok := errors.AsType[*amqpclient.ServerError](err); ok {
		return e.Text
	}
	return broker.AsError(err).Message
}

// openControl connects to the URI of an end, which may also be remote.
func openControl(ctx context.Context, config *Config, e localEnd) (_ Control, err error) {
	if e.uri.Local {
		c := &localControl{cluster: config.Broker.ClusterName()}
		return c, c.open(ctx, e, noDeliveries{}, func(error) {})
	}
	c := new(remoteControl)
	c.conn, err = config.dialer(e.name).Open(ctx, e.uri, c)
	return c, err
}

// remoteControl is also an amqpclient.Handler that expects nothing.
type remoteControl struct{ remoteLink }

func (*remoteControl) Admit(amqp091.Method, int, int) bool                   { return false }
func (*remoteControl) Message(amqp091.Method, amqp091.PropertyBytes, []byte) {}
func (*remoteControl) Method(amqp091.Method)                                 {}

func (c *remoteControl) Cluster() string       { return c.conn.Cluster() }
func (c *remoteControl) IsRabbitMQ3() bool     { return c.conn.IsRabbitMQ3() }
func (c *remoteControl) Done() <-chan struct{} { return c.life().Done() }

func (c *remoteControl) Do(ctx context.Context, methods ...amqp091.Method) (state broker.QueueState, err error) {
	reply, err := amqpclient.Call[amqp091.Method](ctx, c.conn, methods...)
	if ok, declared := reply.(*amqp091.QueueDeclareOk); declared {
		state = broker.QueueState{Name: ok.Queue, Ready: uint64(ok.MessageCount), Consumers: ok.ConsumerCount}
	}
	if serverCode(err) != 0 {
		_, failure := amqpclient.Call[*amqp091.ChannelOpenOk](ctx, c.conn, &amqp091.ChannelOpen{})
		err = cmp.Or(failure, err)
	}
	return state, err
}

type localControl struct {
	localLink
	cluster string
}

func (c *localControl) Cluster() string       { return c.cluster }
func (c *localControl) IsRabbitMQ3() bool     { return false }
func (c *localControl) Done() <-chan struct{} { return c.life().Done() }

func (c *localControl) Do(ctx context.Context, methods ...amqp091.Method) (state broker.QueueState, err error) {
	for s := c.session; len(methods) > 0 && err == nil; methods = methods[1:] {
		if c.life().Err() != nil {
			return state, context.Cause(c.life())
		}
		switch m := methods[0].(type) {
		case *amqp091.QueueDeclare:
			if m.Passive {
				return s.QueueExists(ctx, m.Queue)
			}
			state, err = s.DeclareQueue(ctx,
				broker.Queue{Name: m.Queue, Durable: m.Durable, AutoDelete: m.AutoDelete, Arguments: m.Arguments})
		case *amqp091.ExchangeDeclare:
			if m.Passive {
				return state, s.ExchangeExists(ctx, m.Exchange)
			}
			err = s.DeclareExchange(ctx, broker.Exchange{Name: m.Exchange, Kind: m.Type, Durable: m.Durable,
				AutoDelete: m.AutoDelete, Internal: m.Internal, Arguments: m.Arguments})
		case *amqp091.QueueDelete:
			_, err = s.DeleteQueue(ctx, m.Queue, m.IfUnused, m.IfEmpty)
		case *amqp091.ExchangeDelete:
			err = s.DeleteExchange(ctx, m.Exchange, m.IfUnused)
		case *amqp091.QueueBind:
			err = s.Bind(ctx, broker.Binding{Kind: fsm.ToQueue, Destination: m.Queue, Source: m.Exchange,
				Key: m.RoutingKey, Arguments: m.Arguments})
		case *amqp091.QueueUnbind:
			err = s.Unbind(ctx, broker.Binding{Kind: fsm.ToQueue, Destination: m.Queue, Source: m.Exchange,
				Key: m.RoutingKey, Arguments: m.Arguments})
		case *amqp091.ExchangeBind:
			err = s.Bind(ctx, exchangeBinding(m))
		case *amqp091.ExchangeUnbind:
			err = s.Unbind(ctx, exchangeBinding((*amqp091.ExchangeBind)(m)))
		default:
			err = fmt.Errorf("%v does not change topology", m.ID())
		}
	}
	return state, err
}

func exchangeBinding(m *amqp091.ExchangeBind) broker.Binding {
	return broker.Binding{Kind: fsm.ToExchange, Destination: m.Destination, Source: m.Source, Key: m.RoutingKey,
		Arguments: m.Arguments}
}
