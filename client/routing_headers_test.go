package client_test

import (
	"errors"
	"maps"
	"testing"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// deadLetteringTo returns the arguments of a queue whose dead letters go to another one.
func deadLetteringTo(queue string, more map[string]any) map[string]any {
	arguments := map[string]any{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}
	maps.Copy(arguments, more)
	return arguments
}

func (s *simulated) sendWith(exchange, key, body string, headers map[string]any) {
	s.Helper()
	_, err := s.ch.Publish(s.ctx, exchange, key, client.Message{Body: []byte(body), Headers: headers})
	s.check(err)
}

// reject rejects the first message of a queue, and lets the cluster route it.
func (s *simulated) reject(queue string) {
	s.Helper()
	d, err := s.ch.Get(s.ctx, queue, false)
	s.check(err)
	s.check(d.Reject(s.ctx))
	s.advance()
}

func TestRedriveReturnsACopyToTheQueueThatItDiedIn(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("dead", nil)
		s.declare("audit", deadLetteringTo("dead", nil))
		for _, queue := range []string{"q", "audit"} {
			s.check(s.ch.Bind(s.ctx, "amq.direct", queue, queue, nil))
		}
		s.check(s.ch.Bind(s.ctx, "amq.topic", "q", "q", nil))
		s.check(s.ch.Bind(s.ctx, "amq.topic", "audit", "audit.#", nil))
		// The exchange "front" reaches audit through a fanout exchange, and "entry" is followed by "front".
		for name, kind := range map[string]string{"entry": "fanout", "front": "direct", "copies": "fanout"} {
			s.check(s.ch.DeclareExchange(s.ctx, client.Exchange{Name: name, Kind: kind}))
		}
		s.check(errors.Join(s.ch.BindExchange(s.ctx, "entry", "front", "", nil), s.ch.Bind(s.ctx, "front", "q", "q", nil),
			s.ch.BindExchange(s.ctx, "front", "copies", "audit", nil), s.ch.Bind(s.ctx, "copies", "audit", "", nil)))
		for _, exchange := range []string{"", "amq.direct", "amq.topic", "front", "entry"} {
			for _, header := range []string{"CC", "BCC"} {
				for _, target := range []uint8{native.MoveToFirstQueue, native.MoveToFirstExchange} {
					s.sendWith(exchange, "q", "m", map[string]any{header: []any{"audit"}})
					s.reject("audit")
					s.move(client.Move{Queue: "dead", Target: target, Restore: true}, client.Tally{Matched: 1, Moved: 1})
					for _, queue := range []string{"q", "audit"} {
						got := s.peek(queue, client.Peek{})
						if len(got) != 1 || got[0].Exchange != exchange || got[0].RoutingKey != "q" {
							s.Errorf("%s through %q, target %d: %s has %d messages, want one with its first route",
								header, exchange, target, queue, len(got))
						}
						_, err := s.ch.Purge(s.ctx, queue)
						s.check(err)
					}
				}
			}
		}

		// A queue that has been unbound is replaced by the one that now has its key.
		s.sendWith("amq.direct", "audit", "m", nil)
		s.reject("audit")
		s.check(errors.Join(s.ch.Unbind(s.ctx, "amq.direct", "audit", "audit", nil), s.ch.Bind(s.ctx, "amq.direct", "q", "audit", nil)))
		s.move(client.Move{Queue: "dead", Target: native.MoveToFirstExchange}, client.Tally{Matched: 1, Moved: 1})
		s.expectReady("q", "m")
		s.expectReady("audit")
	})
}

// A dead letter keeps its CC header unless its queue has a dead-letter routing key.
func TestRedriveOfADeadLetterWithCCReachesNoOtherQueue(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("dead", nil)
		s.check(s.ch.Bind(s.ctx, "amq.fanout", "dead", "", nil))
		queues := []string{"first", "copy", "blind"}
		for _, queue := range queues {
			s.declare(queue, map[string]any{"x-dead-letter-exchange": "amq.fanout"})
			s.check(s.ch.Bind(s.ctx, "amq.direct", queue, queue, nil))
		}
		for _, exchange := range []string{"", "amq.direct"} {
			s.sendWith(exchange, "first", "m", map[string]any{"CC": []any{"copy"}, "BCC": []any{"blind"}})
			for _, rejecting := range queues {
				s.reject(rejecting)
				s.move(client.Move{Queue: "dead", Target: native.MoveToFirstExchange}, client.Tally{Matched: 1, Moved: 1})
				for _, queue := range queues {
					s.expectReady(queue, "m")
				}
			}
			for _, queue := range queues {
				_, err := s.ch.Purge(s.ctx, queue)
				s.check(err)
			}
		}
	})
}

// expectGroups checks that a queue holds a1, a2 and b1, of which the first two form a group.
func (s *simulated) expectGroups(queue string) {
	s.Helper()
	s.expectReady(queue, "a1", "a2", "b1")
	for _, want := range []string{"a1", "b1", ""} {
		ch, err := s.conn.Channel(s.ctx)
		s.check(err)
		defer ch.Close(s.ctx)
		d, err := ch.Get(s.ctx, queue, false)
		s.check(err)
		if d == nil && want != "" || d != nil && string(d.Body) != want {
			s.Fatalf("a new channel got %+v from %s, want %q", d, queue, want)
		}
	}
}

func TestGroupsSurviveDeadLettersMovesAndRedrives(t *testing.T) {
	for _, key := range []string{"account", "routing-key"} {
		simulate(t, func(s *simulated) {
			grouped := map[string]any{"x-group-key": key}
			s.declare("work", deadLetteringTo("dead", grouped))
			s.declare("dead", map[string]any{"x-group-key": "account"})
			s.declare("moved", grouped)
			s.check(s.ch.Bind(s.ctx, "amq.direct", "work", "work", nil))
			for _, body := range []string{"a1", "a2", "b1"} {
				s.sendWith("amq.direct", body[:1], body, map[string]any{"account": body[:1], "CC": []any{"work"}})
			}
			for _, target := range []uint8{native.MoveToFirstQueue, native.MoveToFirstExchange} {
				for range 3 {
					s.reject("work")
				}
				s.expectGroups("dead")
				s.move(client.Move{Queue: "dead", Target: target, Restore: true}, client.Tally{Matched: 3, Moved: 3})
				s.expectGroups("work")
			}
			s.move(client.Move{Queue: "work", To: "moved"}, client.Tally{Matched: 3, Moved: 3})
			s.expectGroups("moved")
			for _, queue := range []string{"q", "work", "dead"} {
				s.expectReady(queue)
			}
		})
	}
}

func TestHeadersDoNotDivertDeadLettersOrMoves(t *testing.T) {
	simulate(t, func(s *simulated) {
		once := map[string]any{"x-deduplication-header": "id"}
		s.declare("dead", once)
		s.declare("work", deadLetteringTo("dead", once))
		s.declare("other", nil)
		s.sendWith("", "work", "m", map[string]any{"id": "1", "x-delay": int64(500), "CC": []any{"q"}, "BCC": []any{"other"}})
		s.advance()
		for _, m := range []client.Move{{Target: native.MoveToFirstQueue, Restore: true}, {Target: native.MoveToFirstExchange},
			{Target: native.MoveToQueue, To: "work"}, {Target: native.MoveToExchange, Key: "work"}} {
			s.reject("work")
			s.expectReady("dead", "m")
			m.Queue = "dead"
			s.move(m, client.Tally{Matched: 1, Moved: 1})
			for _, queue := range []string{"work", "q", "other"} {
				s.expectReady(queue, "m")
			}
		}
		// These copies still have their CC and BCC headers.
		for _, queue := range []string{"q", "other"} {
			s.move(client.Move{Queue: queue, To: "dead"}, client.Tally{Matched: 1, Moved: 1})
			s.expectReady(queue)
		}
		s.expectReady("dead", "m", "m")
	})
}

func TestMessagesWaitForAFullOrMissingDestination(t *testing.T) {
	simulate(t, func(s *simulated) {
		full := map[string]any{"x-max-length": 1, "x-overflow": "reject-publish"}
		s.declare("full", full)
		s.send("full", "first")
		s.send("q", "moved")
		for _, m := range []client.Move{{To: "full"}, {Target: native.MoveToExchange, Key: "full"},
			{Target: native.MoveToExchange, Key: "missing"}, {Target: native.MoveToFirstQueue}} {
			m.Queue = "q"
			s.move(m, client.Tally{Matched: 1, Kept: 1})
			s.expectReady("q", "moved")
		}
		for _, to := range []string{"full", "missing"} {
			s.declare("to-"+to, deadLetteringTo(to, map[string]any{"x-queue-type": "quorum",
				"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"}))
			s.send("to-"+to, "dead")
			s.reject("to-" + to)
		}
		s.sendWith("", "full", "delayed", map[string]any{"x-delay": int64(100)})
		s.declare("missing", nil)
		got := map[string]int{}
		for len(got) < 3 {
			s.advance()
			d, err := s.ch.Get(s.ctx, "full", true)
			s.check(err)
			if d != nil {
				got[string(d.Body)]++
			}
		}
		if want := map[string]int{"first": 1, "dead": 1, "delayed": 1}; !maps.Equal(got, want) {
			s.Errorf("got %v, want %v", got, want)
		}
		for len(s.bodies("missing")) == 0 {
			s.advance()
		}
		s.expectReady("missing", "dead")
	})
}
