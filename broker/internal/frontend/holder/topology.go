package holder

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/link"
)

// call is Session.call for a request that belongs to the channel. It returns context.Canceled if the
// leader dropped the request because it had refused an earlier publish, which closes the channel.
func (ch *Channel) call(ctx context.Context, c *call) (*link.Answer, error) {
	c.request.Channel = ch.number
	a, err := ch.session.call(ctx, c)
	if a != nil && a.Code == link.Discarded {
		return nil, context.Canceled
	}
	return a, err
}

// request is call for a request that needs no functions.
func (ch *Channel) request(ctx context.Context, r link.Request) (*link.Answer, error) {
	return ch.call(ctx, &call{request: r})
}

// count sends a request that is answered with a number of messages.
func (ch *Channel) count(ctx context.Context, r link.Request) (uint64, error) {
	a, err := ch.request(ctx, r)
	if err != nil {
		return 0, err
	}
	return a.Count, nil
}

// do sends a request whose answer is only its outcome.
func (ch *Channel) do(ctx context.Context, r link.Request) error {
	_, err := ch.request(ctx, r)
	return err
}

// DeclareExchange is broker.Session.DeclareExchange.
func (ch *Channel) DeclareExchange(ctx context.Context, e broker.Exchange) error {
	return ch.do(ctx, link.Request{Kind: link.DeclareExchange, Exchange: (*link.Exchange)(&e)})
}

// ExchangeExists is broker.Session.ExchangeExists.
func (ch *Channel) ExchangeExists(ctx context.Context, name string) error {
	return ch.do(ctx, link.Request{Kind: link.ExchangeExists, Name: name})
}

// DeleteExchange is broker.Session.DeleteExchange.
func (ch *Channel) DeleteExchange(ctx context.Context, name string, ifUnused bool) error {
	return ch.do(ctx, link.Request{Kind: link.DeleteExchange, Name: name, IfUnused: ifUnused})
}

// DeclareQueue is broker.Session.DeclareQueue.
func (ch *Channel) DeclareQueue(ctx context.Context, q broker.Queue) (broker.QueueState, error) {
	for {
		c := &call{request: link.Request{Kind: link.DeclareQueue, Queue: (*link.Queue)(&q)}}
		a, err := ch.call(ctx, c)
		if err == nil && c.receipt != nil { // a receipt has neither the generated name nor the consumers
			a, err = ch.request(ctx, link.Request{Kind: link.CountQueue, Number: c.receipt.Queue, Count: a.Count})
		}
		switch {
		case err != nil:
			return broker.QueueState{}, err
		case a.Name != "":
			return queueState(a), nil
		case q.Name != "": // the queue has been deleted since
			return broker.QueueState{Name: q.Name}, nil
		}
	}
}

func queueState(a *link.Answer) broker.QueueState {
	return broker.QueueState{Name: a.Name, Ready: a.Count, Consumers: a.Consumers}
}

// QueueExists is broker.Session.QueueExists.
func (ch *Channel) QueueExists(ctx context.Context, name string) (broker.QueueState, error) {
	a, err := ch.request(ctx, link.Request{Kind: link.QueueExists, Name: name})
	if err != nil {
		return broker.QueueState{}, err
	}
	return queueState(a), nil
}

// DeleteQueue is broker.Session.DeleteQueue.
func (ch *Channel) DeleteQueue(ctx context.Context, name string, ifUnused, ifEmpty bool) (uint64, error) {
	return ch.count(ctx, link.Request{Kind: link.DeleteQueue, Name: name, IfUnused: ifUnused, IfEmpty: ifEmpty})
}

// Purge is broker.Session.Purge.
func (ch *Channel) Purge(ctx context.Context, name string) (uint64, error) {
	return ch.count(ctx, link.Request{Kind: link.Purge, Name: name})
}

// Bind is broker.Session.Bind.
func (ch *Channel) Bind(ctx context.Context, b broker.Binding) error {
	return ch.do(ctx, link.Request{Kind: link.Bind, Binding: (*link.Binding)(&b)})
}

// Unbind is broker.Session.Unbind.
func (ch *Channel) Unbind(ctx context.Context, b broker.Binding) error {
	return ch.do(ctx, link.Request{Kind: link.Unbind, Binding: (*link.Binding)(&b)})
}

// DescribeQueue is QueueExists, and also returns the queue's declaration and nodes.
func DescribeQueue(ctx context.Context, ch *Channel, name string) (broker.QueueState, *link.QueueDetails, error) {
	a, err := ch.request(ctx, link.Request{Kind: link.DescribeQueue, Name: name})
	if err != nil {
		return broker.QueueState{}, nil, err
	}
	return queueState(a), a.Details, nil
}

// Bindings returns the bindings that differ from like at most in their arguments.
func Bindings(ctx context.Context, ch *Channel, like broker.Binding) ([]broker.Binding, error) {
	like.Arguments = nil
	a, err := ch.request(ctx, link.Request{Kind: link.FindBindings, Binding: (*link.Binding)(&like)})
	if err != nil {
		return nil, err
	}
	list := make([]broker.Binding, len(a.Bindings))
	for i, arguments := range a.Bindings {
		list[i] = like
		list[i].Arguments = arguments
	}
	return list, nil
}
