package amqp10_test

import (
	"testing"

	"github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	wire "github.com/warrenmq/warren/protocol/amqp10"
)

func TestSubscriptionsToAnExchange(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.ok(c.old.ExchangeDeclare("x%20/y", "direct", true, false, false, false, nil))
		for source, target := range map[string]string{
			"/topic/red.*": "/topic/red.dogs", "/topic/#": "/exchanges/amq.topic/k", "/topic/100%": "/topic/100%",
			"/topic/a%20b": "/topic/a%20b", "/topic/a%20b%2Fc": "/exchanges/amq.topic/a%2520b%2Fc",
			"/exchange/amq.fanout": "/exchange/amq.fanout", "/exchange/amq.direct/": "/exchanges/amq.direct",
			"/exchange/x%20%2Fy/k": "/exchange/x%20%2Fy/k",
		} {
			a, b := s.receiver(source), s.begin().attach(from(wire.Source{Address: text(source), DistributionMode: symbol("copy")}))
			if a.detached+b.detached != "" {
				t.Fatal(source, s.reason)
			}
			s.fill(target, "m")
			c.equal([]any{a.drain(9), b.drain(9), a.detach(), b.end()}, []any{"[m] [m]", clean, clean}, source)
			c.equal(c.Leader().Machine().Totals().Queues, 1, source)
		}
		l := s.receiver("/topic/k")
		c.changeLeader()
		c.ok(c.old.Publish("amq.topic", "k", false, false, amqp091.Publishing{Body: []byte("m")}))
		c.equal([]any{l.get(), s.close(), c.Leader().Machine().Totals().Queues}, []any{"m", clean, 1})
	})
}

func TestPermissionsOfSubscriptions(t *testing.T) {
	run(t, func(c *cluster, _ *session) {
		c.api.PutUser("bob", "")
		c.api.Permit("%2F", "bob", "^amq.gen", "^amq.gen", "^amq.(gen|topic)")
		c.api.Must("PUT", "/api/topic-permissions/%2F/bob", `{"exchange":"amq.topic","write":"","read":"^mine"}`)
		s := c.login(bob, wire.Open{}).begin()
		for _, source := range []string{"/topic/other", "/exchange/amq.fanout"} {
			c.equal(s.receiver(source).detached, wire.UnauthorizedAccess, source)
		}
		revoked, l := s.receiver("/topic/mine2"), s.receiver("/topic/mine.*")
		c.api.Must("PUT", "/api/topic-permissions/%2F/bob", `{"exchange":"amq.topic","write":"","read":"^mine[.]"}`)
		c.equal(s.await(&revoked.detached), wire.UnauthorizedAccess)
		c.equal(l.detached, "")
		c.api.Permit("%2F", "bob", "", "", "^amq.gen")
		c.equal([]any{s.await(&l.detached), c.Leader().Machine().Totals().Queues}, []any{wire.UnauthorizedAccess, 1})
	})
}

func TestRevokingEitherReadingOfAKeyEndsItsSubscription(t *testing.T) {
	run(t, func(c *cluster, _ *session) {
		c.api.PutUser("bob", "")
		c.api.Permit("%2F", "bob", "^amq.gen", "^amq.gen", "^amq.(gen|topic)")
		s := c.login(bob, wire.Open{}).begin()
		for _, kept := range []string{"a b", "a%20b"} {
			c.api.Must("PUT", "/api/topic-permissions/%2F/bob", `{"exchange":"amq.topic","write":"","read":".*"}`)
			l := s.receiver("/topic/a%20b")
			c.equal(l.detached, "")
			c.api.Must("PUT", "/api/topic-permissions/%2F/bob", `{"exchange":"amq.topic","write":"","read":"^`+kept+`$"}`)
			c.equal(s.await(&l.detached), wire.UnauthorizedAccess, kept)
		}
	})
}

func TestQueueNamedInTheSubject(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		l := s.sender("/queue")
		send := func(queue string) string {
			return l.send(amqp.Message{Properties: &amqp.MessageProperties{Subject: &queue}})
		}
		c.equal([]any{send("none"), l.send("no subject"), send("q"), c.ready("q")}, "[released released accepted 1]")
		c.equal(s.receiver("/queue").detached, wire.InvalidField)
	})
}

func TestEscapesInOlderAddresses(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		for _, queue := range []string{"a/x", "100%", "a%20/b", "both/", "both%2F", "both ", "both%20"} {
			c.declare(queue, nil)
		}
		for address, queue := range map[string]string{"a%2Fx": "a/x", "/queue/100%": "100%", "/amq/queue/a%20%2Fb": "a%20/b",
			"a%20%2Fb": "a%20/b", "both%2F": "both%2F", "/queue/both%20": "both "} {
			c.equal([]any{s.sender(address).send("m"), c.ready(queue)}, "[accepted 1]", address)
			c.equal(s.receiver(address).get(), "m", address)
		}
		c.equal(s.sender("a%2fx").detached, wire.NotFound)
	})
}

func TestOnlyHonouredCapabilitiesAreRepeated(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		asked := wire.Symbol.Array(symbol("topic"), symbol("queue"), symbol("shared"), symbol("temporary-queue"))
		for address, want := range map[string]string{"q": "[queue]", "/topic/k": "[topic]", "": "[queue temporary-queue]"} {
			source := s.attach(from(wire.Source{Address: text(address), Dynamic: address == "", Capabilities: asked}))
			target := s.attach(wire.Attach{Target: wire.Append(nil, &wire.Target{Address: text(address), Dynamic: address == "", Capabilities: asked})})
			for _, capabilities := range []wire.Value{source.reply.Source.Field(10), target.reply.Target.Field(6)} {
				var got []string
				for name := range capabilities.Elements() {
					got = append(got, string(name.Bytes()))
				}
				c.equal(got, want, address)
			}
		}
	})
}

func TestEmptyKeyOfAnOlderAddressIsAbsent(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.ok(c.old.QueueBind("q", "k", "amq.topic", false, nil))
		for address, want := range map[string]string{"/exchange/amq.topic/": "accepted", "/topic/": "accepted", "/exchanges/amq.topic/": "released"} {
			m := amqp.Message{Properties: &amqp.MessageProperties{Subject: new("k"), To: &address}}
			c.equal(s.sender(address).send(m), want, address)
			c.equal(s.sender("").send(m), want, "to ", address)
		}
	})
}
