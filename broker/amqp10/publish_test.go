package amqp10_test

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/server"
	wire "github.com/warrenmq/warren/protocol/amqp10"
)

var (
	full   = table{"x-max-length": 0, "x-overflow": "reject-publish"}
	intoQ  = table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q"}
	stream = table{"x-queue-type": "stream"}
)

func addressed(address string) amqp.Message {
	return amqp.Message{Properties: &amqp.MessageProperties{To: &address, Subject: new("k")}}
}

func TestAddresses(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("a/b c", nil)
		c.ok(c.old.QueueBind("q", "k", "amq.topic", false, nil))
		relay := s.attach(wire.Attach{Target: wire.TypeTarget.Of()})
		for _, test := range []struct {
			addresses               []string
			target, source, outcome wire.Condition
		}{
			{[]string{"q", "/queues/q", "/queue/q", "/amq/queue/q", "/queues/a%2Fb%20c", "a/b c"}, "", "", "accepted"},
			{[]string{"/exchanges/amq.topic", "/exchanges/amq.topic/other"}, "", wire.InvalidField, "released"},
			{[]string{"/exchanges/amq.topic/k"}, "", wire.InvalidField, "accepted"},
			{[]string{"/exchange/amq.topic/k", "/exchange/amq.topic", "/topic/k"}, "", "", "accepted"},
			{[]string{"none", "/queues/none", "/queue/none"}, wire.NotFound, wire.NotFound, "released"},
			{[]string{"/exchanges/none"}, wire.NotFound, wire.InvalidField, wire.NotFound},
			{[]string{"/exchange/none"}, wire.NotFound, wire.NotFound, wire.NotFound},
			{[]string{"/", "/queues/", "/queues/%zz", "/queues/a/b", "/exchanges//q", "/exchanges/amq.default/q", large(256)},
				wire.InvalidField, wire.InvalidField, wire.PreconditionFailed},
		} {
			for _, a := range test.addresses {
				l := s.sender(a)
				c.equal([]any{l.detached, s.receiver(a).detached, relay.send(addressed(a))}, []any{test.target, test.source, test.outcome}, a)
				if test.target == "" {
					c.equal(l.send(addressed("ignored")), test.outcome, a)
				}
			}
		}
		c.equal(relay.send("no address"), wire.PreconditionFailed)
		c.equal(c.ready("q"), 16)
	})
}

func TestOutcomesOfPublishes(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		for queue, test := range map[string]struct {
			arguments, headers table
			outcome            wire.Condition
			ready              int
		}{
			"duplicates": {table{"x-deduplication-header": "id"}, table{"id": "1"}, "accepted", 1},
			"plugin":     {table{"x-message-deduplication": true}, table{"x-deduplication-header": "1"}, "accepted", 1},
			"delayed":    {nil, table{"x-delay": 60_000}, "accepted", 0},
			"expiring":   {table{"x-message-ttl": 0}, nil, "accepted", 0},
			"dropping":   {table{"x-max-length": 0}, nil, "accepted", 0},
			"full":       {full, nil, wire.ResourceLimitExceeded, 0},
			"headers":    {nil, table{"h": large(140_000)}, wire.ResourceLimitExceeded, 0},
		} {
			c.declare(queue, test.arguments)
			l, m := s.sender(queue), amqp.Message{ApplicationProperties: test.headers}
			c.equal([]any{l.send(m), l.send(m), c.ready(queue)}, []any{test.outcome, test.outcome, test.ready}, queue)
		}
		c.changeLeader() // the rejections must not count as a failure of the channel
		l := s.sender("q")
		for _, malformed := range []wire.Value{{}, wire.TypeHeader.Of(), text("bare"), {0, 0x53, 0x75, 0xa0, 9}} {
			c.equal(l.send(malformed), wire.DecodeError)
		}
		c.equal(l.outcome(l.transfer(wire.Transfer{MessageFormat: some(1)}, "a")), wire.NotImplemented)
		aborted := l.transfer(wire.Transfer{More: true}, "aborted")
		put(s, &wire.Transfer{Handle: l.handle, Aborted: true})
		presettled := l.transfer(wire.Transfer{Settled: true}, "a")
		c.equal(l.send("b"), "accepted")
		c.equal(len(s.outcomes[aborted])+len(s.outcomes[presettled]), 0)
		c.equal(s.receiver("q").drain(9), "[a b]")
		c.equal(l.outcome(l.transfer(wire.Transfer{Settled: true}, text("bare"))), "detached "+wire.DecodeError)
	})
}

func TestSenderCreditThroughALeaderChange(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		l := s.sender("q")
		for i := range 2500 {
			s.until("credit", func() bool { return l.count != l.limit })
			l.transfer(wire.Transfer{Settled: i%2 == 0}, "m")
			if i == 1500 {
				s.pass(3 * time.Millisecond)
				c.changeLeader()
			}
		}
		c.equal([]any{s.close(), len(s.outcomes), c.ready("q")}, []any{clean, 1250, 2500})
		l = c.connect().begin().sender("q")
		for range 1001 {
			l.post("m")
		}
		c.equal([]any{l.await(&l.detached), len(l.outcomes), c.ready("q")}, []any{wire.TransferLimitExceeded, 1000, 3500})
	})
}

func TestSizeLimits(t *testing.T) {
	const limit = 2 << 20
	run(t, func(c *cluster, s *session) {
		l := s.sender("q")
		c.equal(l.reply.MaxMessageSize.Number(), limit)
		c.equal(l.send(large(limit)), "accepted")
		c.equal(l.send(large(limit+1)), "detached "+wire.MessageSizeExceeded)
		l = s.sender("q")
		c.equal(l.outcome(l.transfer(wire.Transfer{More: true}, large(2*limit))), "detached "+wire.MessageSizeExceeded)
		for range 9 {
			s.sender("q").transfer(wire.Transfer{More: true}, large(limit))
		}
		c.equal(s.sender("q").send(large(limit)), wire.ResourceLimitExceeded)

		s.fill("q", "a b")
		small := from(wire.Source{Address: text("q")})
		small.MaxMessageSize = wire.Ulong.Number(1000)
		l = s.attach(small).grant(9)
		c.equal([]any{l.await(&l.detached), c.ready("q")}, []any{wire.MessageSizeExceeded, 3})
		c.declare("settled", nil)
		s.fill("settled", large(1001)+" a b")
		small.Source = wire.TypeSource.Of(text("settled"))
		l = s.attach(settled(small)).grant(9)
		c.equal(l.await(&l.detached), wire.MessageSizeExceeded)
		c.equal(c.ready("settled"), 3)
	}, func(c *server.Config) { c.AMQP.MaxMessage = limit })
}

func TestDeletedNodesDetachTheirLinks(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.ok(c.old.ExchangeDeclare("x", "direct", true, false, false, false, nil))
		toQueue, toExchange, r := s.sender("q"), s.sender("/exchanges/x"), s.receiver("q")
		c.api.Must("DELETE", "/api/exchanges/%2F/x", "")
		c.api.Must("DELETE", "/api/queues/%2F/q", "")
		c.equal(r.await(&r.detached), wire.ResourceDeleted)
		c.equal(toQueue.send("a"), "detached "+wire.ResourceDeleted)
		c.equal(toExchange.send("a"), "detached "+wire.NotFound)
		c.equal(s.end(), clean)
	})
}

func TestBareMessageIsUnchangedAsADeadLetter(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("work", intoQ)
		l, work, dead := s.sender("work"), s.receiver("work"), s.receiver("q")
		head := slices.Concat(wire.TypeProperties.Of(wire.Ulong.Number(7), nil, nil, text("subject"), nil),
			wire.TypeApplicationProperties.Describe(wire.Map.Of(text("k"), symbol("v"))))
		for _, body := range []wire.Value{c.encode("a"), append(c.encode("a"), c.encode("b")...), wire.TypeAMQPValue.Describe(yes),
			append(c.encode(large(2<<20)), wire.TypeFooter.Describe(wire.Map.Of(symbol("x-sum"), yes))...)} {
			bare := slices.Concat(head, body)
			c.equal(l.send(bare), "accepted")
			m := work.get()
			s.settle(m, rejected)
			c.equal(bytes.HasSuffix(m.encoded, bare) && bytes.HasSuffix(dead.get().encoded, bare), true)
		}
	})
}

func TestDirectReplyFromAnOlderClient(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		volatile := from(wire.Source{Dynamic: true, Capabilities: symbol("rabbitmq:volatile-queue")})
		c.equal(s.attach(volatile).detached, wire.InvalidField)
		replies := s.attach(settled(volatile))
		c.equal(s.attach(settled(volatile)).detached, wire.PreconditionFailed)
		address := string(replies.reply.Source.Field(0).Bytes())
		c.equal(s.sender("q").send(amqp.Message{Header: &amqp.MessageHeader{Durable: true, Priority: 3, TTL: time.Minute},
			Properties: &amqp.MessageProperties{ReplyTo: &address, MessageID: "id"}, ApplicationProperties: table{"k": "v"}}), "accepted")
		d, _, err := c.old.Get("q", true)
		c.ok(err)
		c.equal([]any{string(d.Body), d.DeliveryMode, d.Priority, d.Expiration, d.Headers}, "[m 2 3 60000 map[k:v]]")
		c.ok(c.old.Publish("", d.ReplyTo, false, false, amqp091.Publishing{CorrelationId: d.MessageId, Type: "t"}))
		s.pass(quietTime)
		c.equal(replies.inbox, "[]", "without credit")
		m := replies.get()
		c.equal([]any{m.Properties.CorrelationID, m.Annotations["x-basic-type"], m.settled}, "[id t true]")
		c.changeLeader()
		responder := c.connect().begin().sender(address)
		c.equal([]any{responder.send("a"), responder.send("b"), replies.drain(1)}, "[accepted accepted [a]]")
		c.equal([]any{replies.detach(), responder.send("late")}, []any{clean, "released"})
	})
}
