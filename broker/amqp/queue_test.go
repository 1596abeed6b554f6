package amqp_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const locked = "cannot obtain exclusive access to locked queue 'NAME' in vhost '/'. It could be originally declared on another connection or the exclusive property value does not match that of the original declaration."

func lockedText(q string) string { return strings.Replace(locked, "NAME", q, 1) }

var generated = regexp.MustCompile(`^amq\.gen-[A-Za-z0-9_-]{22}$`)

func TestEmptyNameMeansLastDeclaredQueue(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue("")
		if !generated.MatchString(q) {
			t.Fatalf("got name %q, want a generated name", q)
		}
		if other := ch.Queue(""); other == q {
			t.Fatal("two queues got the same generated name")
		}
		q = ch.Declare(&amqp091.QueueDeclare{Exclusive: true}).Queue
		ch.Call(&amqp091.QueueBind{Exchange: "amq.direct", RoutingKey: q})
		ch.Put("amq.direct", q, "a")
		ch.Put("", q, "b")
		ch.ExpectDepth(q, 2)
		if d := ch.MustGet(""); d.Text() != "a" {
			t.Fatalf("got %q, want a", d.Text())
		}
		if ok := ch.Call(&amqp091.QueuePurge{}).(*amqp091.QueuePurgeOk); ok.MessageCount != 1 {
			t.Fatalf("purged %d messages, want 1", ok.MessageCount)
		}
		ch.Call(&amqp091.QueueUnbind{Exchange: "amq.direct", RoutingKey: q})
		ch.Consume("", "")
		ch.Put("amq.direct", q, "lost")
		ch.Put("", q, "c")
		ch.ExpectBodies("c")
		ch.Call(&amqp091.QueueDelete{})
		ch.Pass(&amqp091.ChannelFlow{Active: true})
		if ch.Exists(q) {
			t.Fatal("the empty name did not delete the last declared queue")
		}
	})
}

func TestEmptyNameNeedsEarlierDeclare(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		for _, m := range []amqp091.Method{&amqp091.QueueBind{Exchange: "amq.direct"}, &amqp091.QueueUnbind{Exchange: "amq.direct"}, &amqp091.QueuePurge{}, &amqp091.QueueDelete{},
			&amqp091.BasicConsume{}, &amqp091.BasicGet{}} {
			ch.Refused(m, amqp091.NotFound, "no previously declared queue")
		}
	})
}

func TestPassiveDeclareOfEmptyNameFails(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ch.Queue(name(t, "q"))
		ch.Refused(&amqp091.QueueDeclare{Passive: true}, amqp091.NotFound, "no queue '' in vhost '/'")
	})
}

func TestPassiveDeclareOfMissingQueueFails(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "none")
		ch.Refused(&amqp091.QueueDeclare{Queue: q, Passive: true}, amqp091.NotFound, "no queue '"+q+"' in vhost '/'")
		ch.Refused(&amqp091.QueueDeclare{Queue: q, Passive: true, NoWait: true}, amqp091.NotFound, "no queue '"+q+"' in vhost '/'")
	})
}

func TestReservedQueueNamesAreRejected(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ch.Refused(&amqp091.QueueDeclare{Queue: "amq.mine"}, amqp091.AccessRefused, "queue name 'amq.mine' contains reserved prefix 'amq.*'")
		q := ch.Declare(&amqp091.QueueDeclare{Durable: true}).Queue
		ch.Look(q)
		ch.Refused(&amqp091.QueueDeclare{Queue: q, Durable: true}, amqp091.AccessRefused, "queue name '"+q+"' contains reserved prefix 'amq.*'")
	})
}

func TestDeclareOkCountsReadyAndConsumers(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "a", "b", "c")
		held := c.Channel(2)
		held.MustGet(q)
		if ok := ch.Queue(q); ok != q {
			t.Fatal(ok)
		}
		if ok := ch.Declare(&amqp091.QueueDeclare{Queue: q, Durable: true}); ok.MessageCount != 2 || ok.ConsumerCount != 0 {
			t.Fatalf("%+v", ok)
		}
		held.Qos(1, false)
		held.Consume(q, "one")
		c.Channel(3).ConsumeWith(&amqp091.BasicConsume{Queue: q, NoAck: true})
		ch.ExpectDepth(q, 0)
		if ok := ch.Look(q); ok.ConsumerCount != 2 {
			t.Fatalf("%+v", ok)
		}
	})
}

func TestNoWaitSuppressesReplies(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "q")
		ch.Send(&amqp091.QueueDeclare{Queue: q, NoWait: true}, &amqp091.QueueBind{Exchange: "amq.direct", NoWait: true}, &amqp091.QueuePurge{NoWait: true})
		ch.Quiet()
		ch.Look(q)
		x := name(t, "x")
		ch.Send(&amqp091.ExchangeDeclare{Exchange: x, Type: "direct", NoWait: true}, &amqp091.BasicConsume{Queue: q, ConsumerTag: "t", NoWait: true},
			&amqp091.BasicCancel{ConsumerTag: "t", NoWait: true}, &amqp091.ExchangeDelete{Exchange: x, NoWait: true}, &amqp091.QueueDelete{Queue: q, NoWait: true})
		ch.Quiet()
		if ch.Exists(q) {
			t.Fatal("the deleted queue still exists")
		}
	})
}

func TestQueueRedeclareMustBeEquivalent(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "q")
		base := amqp091.QueueDeclare{Queue: q, Durable: true, Arguments: table(t, amqp091.Map{"x-max-length": int32(7), "x-dead-letter-exchange": "dlx"})}
		ch.Declare(&base)
		text := func(argument, received, current string) string {
			return "inequivalent arg '" + argument + "' for queue '" + q + "' in vhost '/': received " + received + " but current is " + current
		}
		m := base
		m.Durable = false
		ch.Refused(&m, amqp091.PreconditionFailed, text("durable", "'false'", "'true'"))
		m = base
		m.AutoDelete = true
		ch.Refused(&m, amqp091.PreconditionFailed, text("auto_delete", "'true'", "'false'"))
		m = base
		m.Arguments = table(t, amqp091.Map{"x-max-length": int32(8), "x-dead-letter-exchange": "dlx"})
		ch.Refused(&m, amqp091.PreconditionFailed, text("x-max-length", "'8'", "'7'"))
		m.Arguments = table(t, amqp091.Map{"x-dead-letter-exchange": "dlx"})
		ch.Refused(&m, amqp091.PreconditionFailed, text("x-max-length", "none", "the value '7' of type 'signedint'"))
		m.Arguments = table(t, amqp091.Map{"x-max-length": int32(7), "x-dead-letter-exchange": "other"})
		ch.Refused(&m, amqp091.PreconditionFailed, text("x-dead-letter-exchange", "'other'", "'dlx'"))
		m.Arguments = table(t, amqp091.Map{"x-max-length": int32(7), "x-dead-letter-exchange": "dlx", "x-message-ttl": int64(5)})
		ch.Refused(&m, amqp091.PreconditionFailed, text("x-message-ttl", "the value '5' of type 'long'", "none"))
		ch.Declare(&base)
	})
}

func TestRedeclareIgnoresIntegerWidth(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "q")
		for _, seven := range []any{int32(7), int64(7), int8(7), uint8(7), int16(7), uint16(7), uint32(7)} {
			ch.Declare(&amqp091.QueueDeclare{Queue: q, Arguments: table(t, amqp091.Map{"x-max-length": seven})})
		}
	})
}

func TestDefaultQueueTypeIsClassic(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		k, k2, q := name(t, "K"), name(t, "K2"), name(t, "Q")
		classic := table(t, amqp091.Map{"x-queue-type": "classic"})
		ch.Declare(&amqp091.QueueDeclare{Queue: k, Durable: true})
		ch.Declare(&amqp091.QueueDeclare{Queue: k, Durable: true, Arguments: classic})
		ch.Declare(&amqp091.QueueDeclare{Queue: k2, Durable: true, Arguments: classic})
		ch.Declare(&amqp091.QueueDeclare{Queue: k2, Durable: true})
		ch.Declare(amqptest.Quorum(q))
		ch.Refused(&amqp091.QueueDeclare{Queue: q, Durable: true}, amqp091.PreconditionFailed,
			"inequivalent arg 'x-queue-type' for queue '"+q+"' in vhost '/': received none but current is the value 'quorum' of type 'longstr'")
		ch.Refused(&amqp091.QueueDeclare{Queue: q, Durable: true, Arguments: classic}, amqp091.PreconditionFailed,
			"inequivalent arg 'x-queue-type' for queue '"+q+"' in vhost '/': received 'classic' but current is 'quorum'")
		// An explicit classic type accepts every combination of flags.
		for i := range 8 {
			ch.Declare(&amqp091.QueueDeclare{Queue: name(t, string(rune('a'+i))), Durable: i&1 > 0, Exclusive: i&2 > 0, AutoDelete: i&4 > 0, Arguments: classic})
		}
	})
}

func TestBindRequiresQueueAndExchange(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q, none := ch.Queue(name(t, "q")), name(t, "none")
		ch.Refused(&amqp091.QueueBind{Queue: q, Exchange: none}, amqp091.NotFound, "no exchange '"+none+"' in vhost '/'")
		ch.Refused(&amqp091.QueueBind{Queue: none, Exchange: "amq.direct"}, amqp091.NotFound, "no queue '"+none+"' in vhost '/'")
		ch.Refused(&amqp091.QueueBind{Queue: none, Exchange: none}, amqp091.NotFound, "no exchange '"+none+"' in vhost '/'")
	})
}

func TestQueueBindAndUnbindAreIdempotent(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q, x, none := ch.Queue(name(t, "q")), ch.Exchange(name(t, "x"), "direct"), name(t, "none")
		ch.Bind(q, x, "k", nil)
		ch.Bind(q, x, "k", nil)
		ch.Put(x, "k", "m")
		ch.ExpectDepth(q, 1)
		for range 2 {
			ch.Call(&amqp091.QueueUnbind{Queue: q, Exchange: x, RoutingKey: "k"})
		}
		ch.Put(x, "k", "lost")
		ch.Call(&amqp091.QueueUnbind{Queue: none, Exchange: x, RoutingKey: "k"})
		ch.Call(&amqp091.QueueUnbind{Queue: q, Exchange: none, RoutingKey: "k"})
		ch.Call(&amqp091.QueueUnbind{Queue: none, Exchange: none, RoutingKey: "k"})
		if got := ch.Drain(q); len(got) != 1 {
			t.Fatal(got)
		}
	})
}

func TestEmptyQueueAndKeyBindByQueueName(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q, x := ch.Queue(name(t, "q")), ch.Exchange(name(t, "x"), "direct")
		ch.Bind("", x, "", nil)
		ch.Put(x, q, "by name")
		ch.ExpectDepth(q, 1)
		ch.Call(&amqp091.QueueUnbind{Exchange: x})
		ch.Put(x, q, "lost")
		ch.Bind(q, x, "", nil) // with an explicit queue name, the empty key is literal
		ch.Put(x, q, "lost")
		ch.Put(x, "", "by empty key")
		ch.ExpectDepth(q, 2)
		if got := ch.Drain(q); strings.Join(got, ",") != "by name,by empty key" {
			t.Fatal(got)
		}
	})
}

func TestPurgeKeepsUnackedMessages(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "a", "b", "c")
		held := ch.MustGet(q)
		if ok := ch.Call(&amqp091.QueuePurge{Queue: q}).(*amqp091.QueuePurgeOk); ok.MessageCount != 2 {
			t.Fatalf("purged %d messages, want 2", ok.MessageCount)
		}
		ch.Nack(held.Tag, false, true)
		ch.ExpectDepth(q, 1)
		none := name(t, "none")
		ch.Refused(&amqp091.QueuePurge{Queue: none}, amqp091.NotFound, "no queue '"+none+"' in vhost '/'")
	})
}

func TestDeleteOfMissingQueueSucceeds(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		if ok := ch.Call(&amqp091.QueueDelete{Queue: name(t, "none"), IfUnused: true, IfEmpty: true}).(*amqp091.QueueDeleteOk); ok.MessageCount != 0 {
			t.Fatalf("%+v", ok)
		}
	})
}

func TestDeleteChecksIfUnusedAndIfEmpty(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		for _, m := range []*amqp091.QueueDeclare{{Queue: name(t, "K")}, amqptest.Quorum(name(t, "Q"))} {
			q := ch.Declare(m).Queue
			consumer := c.Channel(2)
			consumer.Consume(q, "t")
			inUse, notEmpty := "queue '"+q+"' in vhost '/' in use", "queue '"+q+"' in vhost '/' not empty"
			ch.Refused(&amqp091.QueueDelete{Queue: q, IfUnused: true}, amqp091.PreconditionFailed, inUse)
			consumer.Leave()
			ch.ExpectConsumers(q, 0)
			c.Fill(q, "a")
			ch.Refused(&amqp091.QueueDelete{Queue: q, IfEmpty: true}, amqp091.PreconditionFailed, notEmpty)
			ch.Qos(1, false)
			consumer.Reopen()
			consumer.Qos(1, false)
			c.Fill(q, "b")
			consumer.Consume(q, "t")
			consumer.Deliver()
			ch.Refused(&amqp091.QueueDelete{Queue: q, IfEmpty: true, IfUnused: true}, amqp091.PreconditionFailed, "")
			consumer.Leave()
			ch.ExpectConsumers(q, 0)
			ch.Call(&amqp091.QueueDelete{Queue: q, IfUnused: true})
		}
	})
}

func TestDeleteOkPrecedesConsumerCancel(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "a", "b", "c")
		old := dialWith(t, amqptest.Options{Capabilities: amqptest.Nothing}).Channel(1)
		old.Qos(1, false)
		old.Consume(q, "old")
		old.Deliver()
		ch.Qos(1, false)
		ch.Consume(q, "new")
		ch.Deliver()
		if ok := ch.Call(&amqp091.QueueDelete{Queue: q}).(*amqp091.QueueDeleteOk); ok.MessageCount != 1 {
			t.Fatalf("delete-ok reports %d messages, want 1", ok.MessageCount)
		}
		// basic.cancel follows delete-ok.
		if m := ch.Expect(amqp091.BasicCancelID).Method.(*amqp091.BasicCancel); m.ConsumerTag != "new" || !m.NoWait {
			t.Fatalf("%+v", m)
		}
		old.Quiet()
		if ok := old.Call(&amqp091.BasicCancel{ConsumerTag: "old"}).(*amqp091.BasicCancelOk); ok.ConsumerTag != "old" {
			t.Fatalf("%+v", ok)
		}
	})
}

func TestSettlingAfterQueueDeleteIsHarmless(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "a", "b", "c")
		a, b, d := ch.MustGet(q), ch.MustGet(q), ch.MustGet(q)
		c.Channel(2).Call(&amqp091.QueueDelete{Queue: q})
		ch.Ack(a.Tag, false)
		ch.Nack(b.Tag, false, true)
		ch.Send(&amqp091.BasicReject{DeliveryTag: d.Tag, Requeue: true})
		ch.Quiet()
		ch.Queue(q)
		ch.ExpectDepth(q, 0)
	})
}

func TestNamesOf255BytesWork(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		long := func(s string) string {
			return s + strings.Repeat("ä", (255-len(s))/2) + strings.Repeat("x", (255-len(s))%2)
		}
		q, x, key, tag := long(name(t, "q")), long(name(t, "x")), long("k"), long("t")
		ch.Queue(q)
		ch.Exchange(x, "topic")
		ch.Bind(q, x, key, nil)
		if got := ch.Consume(q, tag); got != tag {
			t.Fatalf("got a different consumer tag %q", got)
		}
		ch.Put(x, key, "m")
		if d := ch.Deliver(); d.Exchange != x || d.Key != key || d.Consumer != tag {
			t.Fatalf("%+v", d.Method)
		}
		ch.Call(&amqp091.BasicCancel{ConsumerTag: tag})
		quorum := amqptest.Quorum(long(name(t, "Q")))
		if got := ch.Declare(quorum).Queue; got != quorum.Queue {
			t.Fatalf("got a different queue name %q", got)
		}
	})
}

func TestQuorumQueueMustBeDurableAndNamed(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "q")
		for property, change := range map[string]func(*amqp091.QueueDeclare){
			"non-durable": func(m *amqp091.QueueDeclare) { m.Durable = false }, "exclusive-owner": func(m *amqp091.QueueDeclare) { m.Exclusive = true },
			"auto-delete": func(m *amqp091.QueueDeclare) { m.AutoDelete = true }} {
			m := amqptest.Quorum(q)
			change(m)
			ch.Refused(m, amqp091.PreconditionFailed, "invalid property '"+property+"' for queue '"+q+"' in vhost '/'")
		}
		ch.Refused(amqptest.Quorum(""), amqp091.PreconditionFailed, "Cannot declare a server-named queue for type rabbit_quorum_queue")
	})
}

func TestDeleteIfEmptyIgnoresUnacked(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q, holder := ch.Queue(name(t, "q")), c.Channel(2)
		c.Fill(q, "1", "2")
		holder.MustGet(q)
		ch.Refused(&amqp091.QueueDelete{Queue: q, IfEmpty: true}, amqp091.PreconditionFailed, "queue '"+q+"' in vhost '/' not empty")
		holder.MustGet(q)
		if ok := ch.Call(&amqp091.QueueDelete{Queue: q, IfEmpty: true}).(*amqp091.QueueDeleteOk); ok.MessageCount != 0 {
			t.Errorf("%+v", ok)
		}
		holder.Ack(0, true)
		holder.Quiet()
	})
}

func TestManyQueueDeclaresCanBePipelined(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		const n = 200
		began := time.Now()
		for i := range n {
			ch.Send(&amqp091.QueueDeclare{Queue: fmt.Sprintf("%s.%d", name(t, "q"), i), Durable: true})
		}
		for range n {
			ch.Expect(amqp091.QueueDeclareOkID)
		}
		extra := ch.Queue(name(t, "extra"))
		ch.Put("", extra, "m")
		ch.ExpectDepth(extra, 1)
		for i := range n {
			ch.Send(&amqp091.QueueDelete{Queue: fmt.Sprintf("%s.%d", name(t, "q"), i)})
		}
		for range n {
			ch.Expect(amqp091.QueueDeleteOkID)
		}
		t.Logf("%d declares and deletes in %v", n, time.Since(began).Round(time.Millisecond))
	})
}
