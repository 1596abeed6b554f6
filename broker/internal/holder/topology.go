package holder

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/link"
)

// count sends a request that is answered with a number of messages.
func (s *Session) count(ctx context.Context, r link.Request) (uint64, error) {
	a, err := s.request(ctx, r)
	if err != nil {
		return 0, err
	}
	return a.Count, nil
}

// do sends a request whose answer is only its outcome.
func (s *Session) do(ctx context.Context, r link.Request) error {
	_, err := s.request(ctx, r)
	return err
}

// DeclareExchange is broker.Session.DeclareExchange.
func (s *Session) DeclareExchange(ctx context.Context, e broker.Exchange) error {
	return s.do(ctx, link.Request{Kind: link.DeclareExchange, Exchange: (*link.Exchange)(&e)})
}

// ExchangeExists is broker.Session.ExchangeExists.
func (s *Session) ExchangeExists(ctx context.Context, name string) error {
	return s.do(ctx, link.Request{Kind: link.ExchangeExists, Name: name})
}

// DeleteExchange is broker.Session.DeleteExchange.
func (s *Session) DeleteExchange(ctx context.Context, name string, ifUnused bool) error {
	return s.do(ctx, link.Request{Kind: link.DeleteExchange, Name: name, IfUnused: ifUnused})
}

// DeclareQueue is broker.Session.DeclareQueue.
func (s *Session) DeclareQueue(ctx context.Context, q broker.Queue) (broker.QueueState, error) {
	for {
		c := &call{request: link.Request{Kind: link.DeclareQueue, Queue: (*link.Queue)(&q)}}
		a, err := s.call(ctx, c)
		if err == nil && c.receipt != nil { // a receipt has neither the generated name nor the consumers
			a, err = s.request(ctx, link.Request{Kind: link.CountQueue, Number: c.receipt.Queue, Count: a.Count})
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
func (s *Session) QueueExists(ctx context.Context, name string) (broker.QueueState, error) {
	a, err := s.request(ctx, link.Request{Kind: link.QueueExists, Name: name})
	if err != nil {
		return broker.QueueState{}, err
	}
	return queueState(a), nil
}

// DeleteQueue is broker.Session.DeleteQueue.
func (s *Session) DeleteQueue(ctx context.Context, name string, ifUnused, ifEmpty bool) (uint64, error) {
	return s.count(ctx, link.Request{Kind: link.DeleteQueue, Name: name, IfUnused: ifUnused, IfEmpty: ifEmpty})
}

// Purge is broker.Session.Purge.
func (s *Session) Purge(ctx context.Context, name string) (uint64, error) {
	return s.count(ctx, link.Request{Kind: link.Purge, Name: name})
}

// Bind is broker.Session.Bind.
func (s *Session) Bind(ctx context.Context, b broker.Binding) error {
	return s.do(ctx, link.Request{Kind: link.Bind, Binding: (*link.Binding)(&b)})
}

// Unbind is broker.Session.Unbind.
func (s *Session) Unbind(ctx context.Context, b broker.Binding) error {
	return s.do(ctx, link.Request{Kind: link.Unbind, Binding: (*link.Binding)(&b)})
}
