package amqpcheck

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/history"
)

// story drives a ledger with two connections, a and b, and the messages 1 and 2 of one publisher.
type story struct {
	*ledger
	a, b *conn
}

func (s story) publish(number int, group string) *message {
	m := &message{id: fmt.Sprint(number), queue: "q", publisher: "p", number: number, group: group}
	s.publishing(m)
	return m
}

func (s story) deliver(id string, to *conn, redelivered bool) *claim {
	c := &claim{delivery: delivery{id: id, redelivered: redelivered}, conn: to, channel: to.name}
	s.delivered("q", c)
	return c
}

func (s story) consume(id string, to *conn, redelivered bool) *claim {
	c := s.deliver(id, to, redelivered)
	s.acknowledging(c)
	return c
}

func (story) serve(conns ...*conn) {
	for _, c := range conns {
		c.served(time.Now())
	}
}

func TestLedger(t *testing.T) {
	for _, test := range []struct {
		name, want string // want is part of the only violation, or ""
		tell       func(s story)
	}{
		{"requeued", "", func(s story) {
			s.publish(1, "")
			s.release(s.deliver("1", s.a, false))
			s.consume("1", s.b, true)
			s.serve(s.a, s.b)
		}},
		{"dead-lettered job", "ATTEMPT", func(s story) {
			s.publish(1, "")
			s.deliver("1", s.a, false)
			s.failed("1")
		}},
		{"held by a lost connection", "", func(s story) {
			s.publish(1, "")
			s.deliver("1", s.a, false)
			s.consume("1", s.b, true)
			s.serve(s.b)
		}},
		{"read late by a lost connection", "", func(s story) {
			s.publish(1, "")
			s.committed([]*claim{s.consume("1", s.a, true)})
			s.deliver("1", s.b, false)
			s.serve(s.a)
		}},
		{"held by a served connection", "DUPLICATE", func(s story) {
			s.publish(1, "")
			s.deliver("1", s.a, false)
			s.consume("1", s.b, true)
			s.serve(s.a, s.b)
		}},
		{"acknowledgement committed", "DUPLICATE", func(s story) {
			s.publish(1, "")
			s.committed([]*claim{s.consume("1", s.a, false)})
			s.consume("1", s.b, true)
			s.serve(s.b)
		}},
		{"two first deliveries", "without the redelivered flag", func(s story) {
			s.publish(1, "")
			s.deliver("1", s.a, false)
			s.consume("1", s.b, false)
		}},
		{"group with two consumers", "group g", func(s story) {
			s.publish(1, "g")
			s.publish(2, "g")
			first := s.deliver("1", s.a, false)
			s.consume("2", s.b, false)
			s.acknowledging(first)
			s.serve(s.a, s.b)
		}},
		{"group out of order", "REORDERED", func(s story) {
			s.publish(1, "g")
			s.publish(2, "g")
			s.consume("2", s.a, true)
			s.consume("1", s.b, true)
		}},
		{"queue out of order", "REORDERED", func(s story) {
			s.publish(1, "")
			s.publish(2, "")
			s.consume("2", s.a, false)
			s.consume("1", s.a, false)
		}},
		{"confirmed and never delivered", "LOST", func(s story) { s.answered(s.publish(1, ""), true) }},
		{"unconfirmed and never delivered", "", func(s story) { s.publish(1, "") }},
		{"nacked and delivered", "nacked", func(s story) {
			s.answered(s.publish(1, ""), false)
			s.consume("1", s.a, false)
		}},
		{"half a transaction", "LOST: message 3", func(s story) {
			s.publish(1, "")
			s.begin(s.deliver("1", s.a, false), s.publish(2, ""), s.publish(3, ""))
			s.consume("2", s.b, false)
		}},
		{"transaction without its acknowledgement", "DUPLICATE", func(s story) {
			s.publish(1, "")
			s.begin(s.deliver("1", s.a, false), s.publish(2, ""))
			s.consume("2", s.b, false)
			s.consume("1", s.b, true)
			s.serve(s.b)
		}},
		{"unknown message", "never published", func(s story) { s.consume("1", s.a, false) }},
	} {
		t.Run(test.name, func(t *testing.T) {
			h := history.New()
			s := story{newLedger(h), &conn{name: "a"}, &conn{name: "b"}}
			test.tell(s)
			s.finish()
			got, _ := h.Finish(nil)
			if len(got) != min(len(test.want), 1) || test.want != "" && !strings.Contains(got[0], test.want) {
				t.Errorf("got the violations %q, want %q", got, test.want)
			}
		})
	}
}
