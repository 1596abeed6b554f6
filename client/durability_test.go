package client_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

func (s *simulated) restartNodes() {
	s.stopNodes()
	s.startNodes()
}

// briefly calls f with a channel of another connection, which it then closes.
func (s *simulated) briefly(f func(*client.Channel) error) {
	s.Helper()
	_, conn, ch := s.dialThroughCutter("brief")
	s.check(errors.Join(f(ch), conn.Close(s.ctx)))
}

// expectDurability checks that the queue and the exchange with a name exist, and whether they are durable.
func (s *simulated) expectDurability(name string, durable bool) {
	s.Helper()
	queues, err := s.conn.Queues(s.ctx, name)
	s.check(err)
	if !slices.ContainsFunc(queues, func(r native.QueueRow) bool { return r.Name == name && r.Durable == durable }) {
		s.Errorf("got the queues %+v, want %s with durable=%t", queues, name, durable)
	}
	exchanges, err := s.conn.Exchanges(s.ctx, name)
	s.check(err)
	if !slices.ContainsFunc(exchanges, func(r native.ExchangeRow) bool { return r.Name == name && r.Durable == durable }) {
		s.Errorf("got the exchanges %+v, want %s with durable=%t", exchanges, name, durable)
	}
}

// declareBoth declares q, and an exchange with the same name and flags.
func (s *simulated) declareBoth(ch *client.Channel, q client.Queue) (queueErr, exchangeErr error) {
	_, queueErr = ch.DeclareQueue(s.ctx, q)
	return queueErr, ch.DeclareExchange(s.ctx, client.Exchange{Name: q.Name, Kind: "fanout", Durable: q.Durable,
		Transient: q.Transient, AutoDelete: q.AutoDelete})
}

func TestDefaultDeclarationsKeepMessagesThroughARestart(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.briefly(func(ch *client.Channel) error {
			return errors.Join(errors.Join(s.declareBoth(ch, client.Queue{Name: "orders"})), ch.Bind(s.ctx, "orders", "orders", "", nil))
		})
		s.send("orders", "before")
		s.restartNodes()
		_, err := s.ch.Publish(s.ctx, "orders", "", client.Message{Body: []byte("after")})
		s.check(err)
		s.expectReady("orders", "before", "after")
	})
}

func TestDurabilityOfNewObjects(t *testing.T) {
	simulate(t, func(s *simulated) {
		for _, c := range []struct {
			client.Queue
			want bool
		}{
			{client.Queue{Name: "plain"}, true},
			{client.Queue{Name: "transient", Transient: true}, false},
			{client.Queue{Name: "auto", AutoDelete: true}, false},
			{client.Queue{Name: "kept", AutoDelete: true, Durable: true}, true},
		} {
			s.check(errors.Join(s.declareBoth(s.ch, c.Queue)))
			s.expectDurability(c.Name, c.want)
		}
		for name, q := range map[string]client.Queue{"unnamed": {}, "exclusive": {Name: "mine", Exclusive: true}} {
			state, err := s.ch.DeclareQueue(s.ctx, q)
			s.check(err)
			if rows, err := s.conn.Queues(s.ctx, state.Name); err != nil || len(rows) != 1 || rows[0].Durable {
				s.Errorf("%s: got %+v, %v; want one transient queue", name, rows, err)
			}
		}
		queueErr, exchangeErr := s.declareBoth(s.ch, client.Queue{Name: "both", Durable: true, Transient: true})
		s.expectError("a durable and transient queue", queueErr, client.ErrPreconditionFailed)
		s.expectError("a durable and transient exchange", exchangeErr, client.ErrPreconditionFailed)
	})
}

func TestExistingObjectsMayHaveEitherDurability(t *testing.T) {
	losses := make(chan client.Loss, 8)
	simulate(t, func(s *simulated) {
		existing := []client.Queue{{Name: "old", Transient: true}, {Name: "new", Durable: true},
			{Name: "auto", Durable: true, AutoDelete: true}}
		for _, q := range existing {
			s.briefly(func(ch *client.Channel) error { return errors.Join(s.declareBoth(ch, q)) })
			s.check(errors.Join(s.declareBoth(s.ch, client.Queue{Name: q.Name, AutoDelete: q.AutoDelete})))
			s.expectDurability(q.Name, q.Durable)
			for what, other := range map[string]client.Queue{
				"the other durability": {Name: q.Name, AutoDelete: q.AutoDelete, Durable: q.Transient, Transient: q.Durable},
				"another setting":      {Name: q.Name, AutoDelete: !q.AutoDelete},
			} {
				queueErr, exchangeErr := s.declareBoth(s.ch, other)
				s.expectError("queue "+q.Name+" with "+what, queueErr, client.ErrPreconditionFailed)
				s.expectError("exchange "+q.Name+" with "+what, exchangeErr, client.ErrPreconditionFailed)
			}
		}
		leader := s.cluster.Leader()
		s.check(s.cluster.Stop(leader))
		s.check(s.cluster.Start(leader))
		s.expectDurability("old", false)
		s.advance()
		if len(losses) > 0 {
			s.Errorf("a leader change reported %+v", <-losses)
		}
		s.restartNodes()
		s.expectDurability("old", true) // it was lost, and is new
	}, client.WithLossHandler(func(loss client.Loss) { losses <- loss }))
}

// The request that compares an existing transient queue must not create one after a reconnection.
func TestInterruptedDeclarationCreatesADurableQueue(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.briefly(func(ch *client.Channel) error {
			return errors.Join(s.declareBoth(ch, client.Queue{Name: "old", Transient: true}))
		})
		network, conn, ch := s.dialThroughCutter("cut")
		defer conn.Close(s.ctx)
		network.beforeNext(native.TypeQueueDeclare.Response(), func() { network.set(native.TypeQueueDeclare) })
		declared := make(chan error, 1)
		go func() { declared <- errors.Join(s.declareBoth(ch, client.Queue{Name: "old"})) }()
		<-network.cut
		s.restartNodes()
		network.set(0)
		s.check(<-declared)
		s.expectDurability("old", true)
	})
}
