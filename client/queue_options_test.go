package client_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

func TestRetriesEndInTheDeadLetterQueue(t *testing.T) {
	simulate(t, func(s *simulated) {
		_, err := s.ch.DeclareQueue(s.ctx, client.Queue{Name: "jobs", Durable: true, DeadLetter: client.DeadLetter{Queue: "q"},
			Retry: client.Retry{MaxDeliveries: 4, Delay: time.Second, Multiplier: 3, MaxDelay: 5 * time.Second}})
		s.check(err)
		s.send("jobs", "job")
		worker, err := s.ch.Consume(s.ctx, "jobs", client.ConsumeOptions{})
		s.check(err)
		last := time.Now()
		for _, want := range []time.Duration{0, time.Second, 3 * time.Second, 5 * time.Second} {
			d := <-worker.Deliveries()
			if got := time.Since(last).Round(time.Second); got != want {
				s.Errorf("waited %v for a delivery, want %v", got, want)
			}
			last = time.Now()
			s.check(d.Nack(s.ctx, true))
		}
		s.advance()
		s.expectReady("jobs")
		s.expectReady("q", "job")
	})
}

func TestTypedFieldsEqualTheirArguments(t *testing.T) {
	simulate(t, func(s *simulated) {
		arguments := table{"x-queue-type": "quorum"}
		_, err := s.ch.DeclareQueue(s.ctx, client.Queue{Name: "jobs", Durable: true, Arguments: arguments,
			Retry: client.Retry{MaxDeliveries: 1}, DeadLetter: client.DeadLetter{Exchange: "amq.direct", RoutingKey: "failed"}})
		s.check(err)
		if len(arguments) != 1 {
			s.Errorf("the caller's arguments changed to %v", arguments)
		}
		s.declare("jobs", table{"x-queue-type": "quorum", "x-delivery-limit": 0,
			"x-dead-letter-exchange": "amq.direct", "x-dead-letter-routing-key": "failed"})

		_, err = s.ch.DeclareQueue(s.ctx, client.Queue{Name: "loop", DeadLetter: client.DeadLetter{Queue: "loop"}})
		s.check(err)
	})
}

func TestInvalidTypedFieldsDeclareNothing(t *testing.T) {
	type (
		queue = client.Queue
		retry = client.Retry
		dead  = client.DeadLetter
	)
	simulate(t, func(s *simulated) {
		for want, cases := range map[error]map[string]queue{
			client.ErrNotFound: {
				"missing exchange": {DeadLetter: dead{Exchange: "typo"}},
				"missing queue":    {DeadLetter: dead{Queue: "typo"}},
			},
			client.ErrPreconditionFailed: {
				"limit twice":       {Retry: retry{MaxDeliveries: 2}, Arguments: table{"x-delivery-limit": 1}},
				"delay twice":       {Retry: retry{Delay: 1}, Arguments: table{"x-delayed-retry-min": 1}},
				"destination twice": {DeadLetter: dead{Queue: "q"}, Arguments: table{"x-dead-letter-exchange": ""}},
				"key in arguments":  {DeadLetter: dead{Exchange: "amq.direct"}, Arguments: table{"x-dead-letter-routing-key": "k"}},
				"two destinations":  {DeadLetter: dead{Queue: "q", Exchange: "amq.direct"}},
				"only a key":        {DeadLetter: dead{RoutingKey: "q"}},
				"negative limit":    {Retry: retry{MaxDeliveries: -1}},
				"no first delay":    {Retry: retry{Multiplier: 2}},
				"short maximum":     {Retry: retry{Delay: 2, MaxDelay: 1}},
				"large multiplier":  {Retry: retry{Delay: 1, Multiplier: 1001}},
				"stream":            {Retry: retry{Delay: 1}, Arguments: table{"x-queue-type": "stream"}},
			},
		} {
			for name, q := range cases {
				q.Name, q.Durable = name, true
				_, err := s.ch.DeclareQueue(s.ctx, q)
				s.expectError(name, err, want)
				_, err = s.ch.DeclareQueue(s.ctx, queue{Name: name, Passive: true})
				s.expectError(name+", afterwards", err, client.ErrNotFound)
			}
		}
	})
}
