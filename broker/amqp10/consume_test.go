package amqp10_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	wire "github.com/warrenmq/warren/protocol/amqp10"
)

func described(name string, v wire.Value) wire.Value {
	return slices.Concat(wire.Value{0}, symbol(name), v)
}

func filtered(queue string, filters ...wire.Value) wire.Attach {
	var pairs []wire.Value
	for i, f := range filters {
		pairs = append(pairs, symbol(large(i+1)), f)
	}
	return from(wire.Source{Address: text(queue), Filter: wire.Map.Of(pairs...)})
}

func modified(undeliverable bool, key, value string) wire.Value {
	return wire.TypeModified.Of(yes, wire.Boolean(undeliverable), wire.Map.Of(symbol(key), text(value)))
}

func TestCreditIsExact(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		s.fill("q", "a b c d e f")
		l := s.receiver("q")
		a := l.get()
		c.equal(a.Annotations, "map[x-exchange: x-routing-key:q]")
		c.equal(l.get(), "b")
		s.settle(a, accepted)
		c.equal(c.ready("q"), 4)
		other := s.attach(settled(from(wire.Source{Address: text("q")}))).get()
		c.equal([]any{other, other.Header.FirstAcquirer, other.settled}, "[c true true]")
		c.equal([]any{l.drain(1), l.drain(1<<32 - 1), l.drain(5)}, "[[d] [e f] []]")
		c.equal([]any{l.detach(), s.receiver("q").drain(9)}, []any{clean, "[b d e f]"})
		put(s, &wire.Disposition{Receiver: true, Last: some(1<<32 - 1), Settled: true, State: accepted})

		preferred := from(wire.Source{Address: text("q")})
		preferred.Properties = wire.Map.Of(symbol("rabbitmq:priority"), wire.Int.Number(5))
		low, high := s.receiver("q").grant(9), s.attach(preferred).grant(2)
		s.fill("q", "g h i")
		c.equal([]any{high.next(), high.next(), low.next(), s.end(), c.ready("q")}, []any{"g h i", clean, 3})
	})
}

func TestOutcomesOfDeliveries(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("work", intoQ)
		work, dead := s.receiver("work"), s.receiver("q")
		for i, test := range []struct {
			state wire.Value
			then  *link
			note  any
		}{
			{accepted, nil, nil}, {rejected, dead, nil}, {released, work, nil}, {nil, work, nil},
			{wire.TypeModified.Of(), work, nil}, {wire.TypeModified.Of(nil, yes), dead, nil},
			{modified(false, "x-note", "a"), work, "a"}, {modified(true, "x-note", "b"), dead, "b"},
		} {
			for _, settled := range []bool{true, test.state == nil} {
				s.fill("work", "m")
				id := work.get().id
				put(s, &wire.Disposition{Receiver: true, First: id, State: wire.TypeReceived.Of()})
				put(s, &wire.Disposition{Receiver: true, First: id, Settled: settled, State: test.state})
				s.until("settlement", func() bool { return settled || s.confirmed[id].Descriptor() == test.state.Descriptor() })
				if test.then != nil {
					m := test.then.get()
					c.equal(m.Annotations["x-note"], test.note, i)
					if test.then == work {
						c.equal([]any{m.Header.FirstAcquirer, m.Header.DeliveryCount}, []any{false, test.state.Field(0).Number()}, i)
					}
					s.settle(m, accepted)
				}
			}
		}
		c.equal([]any{s.end(), c.ready("work"), c.ready("q")}, []any{clean, 0, 0})
	})
}

func TestSettlementsAreConfirmedTogether(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		s.fill("q", strings.Repeat("m ", 200))
		for _, m := range s.receiver("q").drain(200) {
			put(s, &wire.Disposition{Receiver: true, First: m.id, State: accepted})
			s.pass(time.Millisecond)
		}
		c.equal(len(s.confirmed) > 150, true, len(s.confirmed))
	})
}

func TestAnnotationAndDeliveryLimits(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("work", table{"x-queue-type": "quorum", "x-delivery-limit": 2, "x-dead-letter-exchange": "",
			"x-dead-letter-routing-key": "q"})
		s.fill("work", "m")
		l := s.receiver("work")
		s.settle(l.get(), modified(false, "x-a", large(3000)))
		c.changeLeader()
		s.settle(l.get(), modified(true, "x-b", large(3000)))
		c.equal([]any{l.await(&l.detached), c.ready("work")}, []any{wire.ResourceLimitExceeded, 1})
		s.settle(s.receiver("work").get(), failed)
		a := s.receiver("q").get().Annotations
		c.equal([]any{a["x-first-death-reason"], a["x-b"], a["x-a"]}, []any{"delivery_limit", nil, large(3000)})
	})
}

func TestRefusedLinks(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("s", stream)
		for i, test := range []struct {
			attach wire.Attach
			want   wire.Condition
		}{
			{filtered("q", described("apache.org:selector-filter:string", text("a=1"))), wire.NotImplemented},
			{filtered("q", described("amqp:sql-filter", text("a=1"))), wire.NotImplemented},
			{filtered("q", described("rabbitmq:stream-filter", text("a"))), wire.NotImplemented},
			{filtered("s", described("amqp:sql-filter", text("a ="))), wire.InvalidField},
			{filtered("s", described("rabbitmq:stream-offset-spec", text("soon"))), wire.PreconditionFailed},
			{from(wire.Source{Address: text("q"), DistributionMode: symbol("copy")}), wire.NotImplemented},
			{from(wire.Source{Address: text("s"), DistributionMode: symbol("copy")}), clean},
			{from(wire.Source{Dynamic: true, Capabilities: symbol("temporary-topic")}), wire.NotImplemented},
			{wire.Attach{Receiver: true}, wire.NotFound},
			{wire.Attach{Target: accepted}, wire.DecodeError},
			{wire.Attach{Name: large(1025)}, wire.InvalidField},
			{wire.Attach{SenderSettleMode: some(3)}, wire.InvalidField},
		} {
			c.equal(s.attach(test.attach).detach(), test.want, i, " ", s.reason)
		}
		for range 256 {
			c.equal(s.sender("").detached, "")
		}
		for range 256 {
			c.equal(s.sender("").detached, wire.ResourceLimitExceeded)
		}
		put(s, &wire.Attach{Handle: 512})
		c.equal(s.await(&s.ended), wire.ResourceLimitExceeded)
		s = c.login(root, wire.Open{MaxFrameSize: some(512)}).begin()
		c.equal(s.attach(wire.Attach{Source: wire.TypeSource.Of(text(large(500)))}).detached, wire.FrameSizeTooSmall)
	})
}

func TestDynamicQueuesEndWithTheirLinks(t *testing.T) {
	run(t, func(c *cluster, other *session) {
		for name, end := range map[string]func(l *link){
			"detach":    func(l *link) { l.detach() },
			"end":       func(l *link) { l.end() },
			"close":     func(l *link) { l.close() },
			"bad frame": func(l *link) { put(l.session, &wire.Detach{Handle: 9}) },
			"publish that the leader refuses": func(l *link) {
				m := l.manager()
				m.call("PUT /exchanges/x", nil)
				x := l.sender("/exchanges/x")
				m.ask("DELETE /exchanges/x", nil)
				x.post("m")
				c.equal(l.await(&l.ended), wire.NotFound)
			},
		} {
			for _, a := range []wire.Attach{from(wire.Source{Dynamic: true}),
				{Target: wire.Append(nil, &wire.Target{Dynamic: true, Capabilities: symbol("temporary-queue")})}} {
				l := c.connect().begin().attach(a)
				address := string(append(l.reply.Source, l.reply.Target...).Field(0).Bytes())
				other.fill(address, "a")
				c.equal(other.receiver(address).detached, wire.ResourceLocked)
				end(l)
				l.pass(quietTime)
				c.equal(other.sender(address).detached, wire.NotFound, name)
			}
		}
	})
}

func TestClosedWindowPausesDeliveries(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		s.fill("q", large(2<<20)+strings.Repeat(" "+large(100_000), 60))
		for _, end := range []func(*link) string{(*link).detach, (*link).end, (*link).close} {
			l := s.beginWith(3).receiver("q").grant(100)
			c.equal(c.ready("q") > 30, true)
			c.equal([]any{end(l), l.partial != nil, c.ready("q")}, []any{clean, true, 61})
		}
		l := c.connect().beginWith(0).receiver("q").grant(100)
		c.Await("all messages", func() bool { l.widen(5); l.pass(time.Millisecond); return len(l.inbox) == 61 })
		c.equal(l.next(), large(2<<20))
	})
}

func TestSettledLinkRequeuesWhatItHasNotSent(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		s.fill("q", "a b c d e f g h")
		for i, end := range []func(*link) string{(*link).detach, (*link).end, (*link).close} {
			l := s.beginWith(1).attach(settled(from(wire.Source{Address: text("q")}))).grant(9)
			l.next()
			c.changeLeader()
			l.widen(1)
			l.next()
			c.equal([]any{end(l), c.ready("q")}, []any{clean, 6 - 2*i})
		}
	})
}

func TestQuorumRedeliveryHasItsCount(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("quorum", table{"x-queue-type": "quorum"})
		for queue, want := range map[string]string{"q": "<nil>", "quorum": "1"} {
			s.fill(queue, "m")
			l := s.receiver(queue)
			s.settle(l.get(), wire.TypeReleased.Of())
			c.equal(l.get().Annotations["x-delivery-count"], want)
		}
	})
}

func TestStreamsThroughALeaderChange(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("s", stream)
		sender := s.sender("s")
		publish := func(words ...string) {
			for _, w := range words {
				m := amqp.Message{Data: [][]byte{[]byte(w)}, Properties: &amqp.MessageProperties{Subject: &w}, ApplicationProperties: table{"w": w}}
				if w[0] != 'c' {
					m.Annotations = amqp.Annotations{"x-stream-filter-value": w[:1]}
				}
				c.equal(sender.send(m), "accepted")
			}
		}
		publish("a1", "b1", "c1")
		first, onlyA := described("rabbitmq:stream-offset-spec", text("first")), described("rabbitmq:stream-filter", text("a"))
		links := map[string]*link{}
		for want, filters := range map[string][]wire.Value{
			"[a2 b2 c2]":    nil,
			"[c1 a2 b2 c2]": {described("rabbitmq:stream-offset-spec", wire.Ulong.Number(2))},
			"[a1 a2]":       {first, onlyA},
			"[a1 c1 a2 c2]": {first, onlyA, described("rabbitmq:stream-match-unfiltered", yes)},
			"[b1 b2]":       {first, wire.TypePropertiesFilter.Describe(wire.Map.Of(symbol("subject"), text("&p:b")))},
			"[a1 b1 c1]":    {first, wire.TypeApplicationPropertiesFilter.Describe(wire.Map.Of(text("w"), text("&s:1")))},
			"[c1 c2]":       {first, wire.TypeSQLFilter.Describe(text("w LIKE 'c%'"))},
		} {
			l := s.attach(settled(filtered("s", append(filters, described("unknown", yes))...))).grant(1)
			c.equal(l.reply.Source.Field(7).Lookup("0") != nil, filters != nil, want)
			c.equal(l.reply.Source.Field(7).Lookup(large(len(filters)+1)), "[]", want)
			links[want] = l
		}
		cursor := filtered("s", first, described("warren:stream-cursor", text("reader")))
		l := s.attach(cursor)
		held := l.drain(2)
		c.changeLeader()
		publish("a2", "b2", "c2")
		for want, l := range links {
			c.equal(l.drain(9), want)
		}
		s.settle(held[0], accepted)
		c.equal([]any{l.get(), l.detach()}, []any{"c1", clean})
		m := s.attach(cursor).get()
		c.equal([]any{m, m.Annotations["x-stream-offset"]}, "[b1 1]")
	})
}

func TestStreamThatGrowsWhileItsReaderHasNoCredit(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("s", stream)
		sender := s.sender("s")
		c.equal([]any{sender.send("a"), sender.send("b")}, "[accepted accepted]")
		l := s.attach(filtered("s", described("rabbitmq:stream-offset-spec", text("first"))))
		c.equal([]any{l.get(), sender.send("c")}, "[a accepted]")
		c.equal([]any{l.grant(9).next(), l.next()}, "[b c]")
	})
}

// Clients attach a receiver again only after they have lost the connection.
func TestConsumerTimeoutClosesTheConnection(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("hung", table{"x-queue-type": "quorum", "x-delivery-limit": 0, "x-consumer-timeout": 1000})
		c.declare("healthy", table{"x-queue-type": "quorum", "x-delivery-limit": 0})
		for _, queue := range []string{"healthy", "hung"} {
			s.fill(queue, "m")
			s.receiver(queue).get()
		}
		c.equal(s.await(&s.closed), wire.ConnectionForced)
		c.equal(strings.Contains(s.reason, "queue 'hung' was not settled within"), true, s.reason)
		c.equal(c.ready("hung"), 0, "hung jobs")
		c.equal(c.ready("healthy"), 1, "healthy jobs")
	})
}
