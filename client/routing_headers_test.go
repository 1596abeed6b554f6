package client_test

import (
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
		for _, c := range []struct{ exchange, header string }{{"", "CC"}, {"", "BCC"}, {"amq.direct", "CC"}} {
			for _, target := range []uint8{native.MoveToFirstQueue, native.MoveToFirstExchange} {
				s.sendWith(c.exchange, "q", "m", map[string]any{c.header: []any{"audit"}})
				s.reject("audit")
				s.move(client.Move{Queue: "dead", Target: target, Restore: true}, client.Tally{Matched: 1, Moved: 1})
				for _, queue := range []string{"q", "audit"} {
					s.expectReady(queue, "m")
					_, err := s.ch.Purge(s.ctx, queue)
					s.check(err)
				}
			}
		}
	})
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
			if s.check(err); d != nil {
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
