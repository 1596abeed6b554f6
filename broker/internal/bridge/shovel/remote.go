package shovel

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/warrenmq/warren/broker/internal/bridge/shovel/amqpclient"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// remoteLink is a connection to another broker.
type remoteLink struct{ conn *amqpclient.Conn }

func (l *remoteLink) vhost() uint64 { return 0 }

func (l *remoteLink) life() context.Context { return l.conn.Context() }

func (l *remoteLink) close(ctx context.Context) error { return l.conn.Close(ctx) }

// serverCode returns the reply code with which the server closed the channel, or 0.
func serverCode(err error) amqp091.Code {
	if e, ok := errors.AsType[*amqpclient.ServerError](err); ok {
		return e.Code
	}
	return 0
}

func (l *remoteLink) count(ctx context.Context, queue string) (uint64, error) {
	q, err := l.declarePassively(ctx, queue)
	if err != nil {
		return 0, err
	}
	return uint64(q.MessageCount), nil
}

// declarePassively reopens the channel if the queue does not exist, which resets the channel's delivery
// tags and confirm mode.
func (l *remoteLink) declarePassively(ctx context.Context, queue string) (*amqp091.QueueDeclareOk, error) {
	q, err := amqpclient.Call[*amqp091.QueueDeclareOk](ctx, l.conn, &amqp091.QueueDeclare{Queue: queue, Passive: true})
	if serverCode(err) != amqp091.NotFound {
		return q, err
	}
	missing := errNoQueue
	if !saysNoQueue(RefusalText(err)) {
		missing = errUnavailable
	}
	_, err = amqpclient.Call[*amqp091.ChannelOpenOk](ctx, l.conn, &amqp091.ChannelOpen{})
	return nil, cmp.Or(err, missing)
}

// saysNoQueue reports whether the text of a 404 means that the queue does not exist. RabbitMQ also
// answers 404 for a queue whose node is down.
func saysNoQueue(text string) bool { return strings.HasPrefix(text, "NOT_FOUND - no queue ") }

func (l *remoteLink) declare(ctx context.Context, queue string, arguments amqp091.Table) (string, error) {
	if l.conn.IsRabbitMQ3() {
		arguments = ForRabbitMQ3(arguments)
	}
	ok, err := amqpclient.Call[*amqp091.QueueDeclareOk](ctx, l.conn,
		&amqp091.QueueDeclare{Queue: queue, Durable: true, Arguments: arguments})
	if err != nil {
		return "", err
	}
	return ok.Queue, nil
}
