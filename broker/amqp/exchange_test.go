package amqp_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// table encodes m as a field table.
func table(t testing.TB, m amqp091.Map) amqp091.Table { t.Helper(); return amqptest.Table(t, m) }

// expectNoExchange checks that an exchange does not exist, and reopens the channel.
func expectNoExchange(ch *amqptest.Channel, x string) {
	ch.T.Helper()
	ch.Refused(&amqp091.ExchangeDeclare{Exchange: x, Passive: true}, amqp091.NotFound, "no exchange '"+x+"' in vhost '/'")
}

func expectExchange(ch *amqptest.Channel, x string) {
	ch.T.Helper()
	ch.Call(&amqp091.ExchangeDeclare{Exchange: x, Passive: true})
}

func TestStandardExchangesArePredeclared(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		for x, kind := range map[string]string{"amq.direct": "direct", "amq.fanout": "fanout", "amq.topic": "topic", "amq.headers": "headers", "amq.match": "headers"} {
			expectExchange(ch, x)
			ch.Call(&amqp091.ExchangeDeclare{Exchange: x, Type: kind, Durable: true})
		}
		ch.Call(&amqp091.ExchangeDeclare{Exchange: "amq.rabbitmq.trace", Type: "topic", Durable: true, Internal: true})
		ch.Refused(&amqp091.ExchangeDeclare{Exchange: "amq.direct", Type: "direct"}, amqp091.PreconditionFailed,
			"inequivalent arg 'durable' for exchange 'amq.direct' in vhost '/': received 'false' but current is 'true'")
	})
}

func TestDefaultExchangeCannotBeModified(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q, x := ch.Queue(name(t, "q")), ch.Exchange(name(t, "x"), "direct")
		for _, m := range []amqp091.Method{&amqp091.ExchangeDeclare{Type: "direct", Durable: true}, &amqp091.ExchangeDelete{}, &amqp091.QueueBind{Queue: q, RoutingKey: "k"},
			&amqp091.QueueUnbind{Queue: q, RoutingKey: q}, &amqp091.ExchangeBind{Destination: x}, &amqp091.ExchangeBind{Source: x},
			&amqp091.ExchangeUnbind{Destination: x}, &amqp091.ExchangeUnbind{Source: x}} {
			ch.Refused(m, amqp091.AccessRefused, "operation not permitted on the default exchange")
		}
	})
}

func TestReservedExchangeNamesAreRejected(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ch.Refused(&amqp091.ExchangeDeclare{Exchange: "amq.new", Type: "direct"}, amqp091.AccessRefused, "exchange name 'amq.new' contains reserved prefix 'amq.*'")
		expectNoExchange(ch, "amq.missing")
	})
}

func TestUnknownExchangeTypeClosesOnlyTheChannel(t *testing.T) {
	withNode(t, func(t *testing.T) {
		for kind, text := range map[string]string{"x-nonsense": "unknown exchange type 'x-nonsense'", "Direct": "unknown exchange type 'Direct'", "": "invalid exchange type ''"} {
			dial(t).Channel(1).Refused(&amqp091.ExchangeDeclare{Exchange: name(t, "x"), Type: kind}, amqp091.PreconditionFailed, text)
		}
	})
}

func TestExchangeRedeclareMustBeEquivalent(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x := name(t, "x")
		base := amqp091.ExchangeDeclare{Exchange: x, Type: "direct", Durable: true}
		ch.Call(&base)
		for argument, part := range map[string]struct {
			change            func(*amqp091.ExchangeDeclare)
			received, current string
		}{
			"type":        {func(m *amqp091.ExchangeDeclare) { m.Type = "fanout" }, "'fanout'", "'direct'"},
			"durable":     {func(m *amqp091.ExchangeDeclare) { m.Durable = false }, "'false'", "'true'"},
			"auto_delete": {func(m *amqp091.ExchangeDeclare) { m.AutoDelete = true }, "'true'", "'false'"},
			"internal":    {func(m *amqp091.ExchangeDeclare) { m.Internal = true }, "'true'", "'false'"},
		} {
			m := base
			part.change(&m)
			ch.Refused(&m, amqp091.PreconditionFailed, "inequivalent arg '"+argument+"' for exchange '"+x+"' in vhost '/': received "+part.received+" but current is "+part.current)
		}
		ch.Call(&base)
	})
}

func TestRedeclareComparesAlternateExchange(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x := name(t, "x")
		declare := func(arguments amqp091.Map) amqp091.Method {
			return &amqp091.ExchangeDeclare{Exchange: x, Type: "direct", Arguments: table(t, arguments)}
		}
		ch.Call(declare(amqp091.Map{"alternate-exchange": "ae", "unknown": int32(1)}))
		ch.Call(declare(amqp091.Map{"alternate-exchange": "ae", "unknown": "else", "other": true}))
		ch.Call(declare(amqp091.Map{"alternate-exchange": "ae"}))
		text := "inequivalent arg 'alternate-exchange' for exchange '" + x + "' in vhost '/': received "
		ch.Refused(declare(nil), amqp091.PreconditionFailed, text+"none but current is the value 'ae' of type 'longstr'")
		ch.Refused(declare(amqp091.Map{"alternate-exchange": "other"}), amqp091.PreconditionFailed,
			text+"'other' but current is 'ae'")
		y := name(t, "y")
		ch.Call(&amqp091.ExchangeDeclare{Exchange: y, Type: "direct"})
		ch.Refused(&amqp091.ExchangeDeclare{Exchange: y, Type: "direct", Arguments: table(t, amqp091.Map{"alternate-exchange": "ae"})}, amqp091.PreconditionFailed,
			"inequivalent arg 'alternate-exchange' for exchange '"+y+"' in vhost '/': received the value 'ae' of type 'longstr' but current is none")
	})
}

func TestAlternateExchangeMustBeString(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x := name(t, "x")
		ch.Refused(&amqp091.ExchangeDeclare{Exchange: x, Type: "direct", Arguments: table(t, amqp091.Map{"alternate-exchange": int32(1)})}, amqp091.PreconditionFailed,
			"invalid type 'signedint' for arg 'alternate-exchange' in exchange '"+x+"' in vhost '/'")
		expectNoExchange(ch, x)
	})
}

func TestPassiveExchangeDeclareChecksOnlyName(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x := ch.Exchange(name(t, "x"), "direct")
		ch.Call(&amqp091.ExchangeDeclare{Exchange: x, Type: "no such type", Passive: true, AutoDelete: true, Internal: true, Arguments: table(t, amqp091.Map{"alternate-exchange": "z"})})
	})
}

func TestExchangeDeleteProtectsSystemExchanges(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ch.Call(&amqp091.ExchangeDelete{Exchange: name(t, "none")})
		for _, x := range []string{"amq.direct", "amq.none"} {
			ch.Refused(&amqp091.ExchangeDelete{Exchange: x}, amqp091.AccessRefused, "deletion of system exchange '"+x+"' in vhost '/' not allowed")
		}
		x := ch.Exchange(name(t, "x"), "direct")
		ch.Call(&amqp091.ExchangeDelete{Exchange: x})
		expectNoExchange(ch, x)
	})
}

func TestDeleteIfUnusedRejectsBoundExchange(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x, y, q := ch.Exchange(name(t, "x"), "direct"), ch.Exchange(name(t, "y"), "direct"), ch.Queue(name(t, "q"))
		ch.Bind(q, x, "k", nil)
		ch.Refused(&amqp091.ExchangeDelete{Exchange: x, IfUnused: true}, amqp091.PreconditionFailed, "exchange '"+x+"' in vhost '/' in use")
		ch.Call(&amqp091.QueueUnbind{Queue: q, Exchange: x, RoutingKey: "k"})
		ch.BindExchange(y, x, "k")
		ch.Refused(&amqp091.ExchangeDelete{Exchange: x, IfUnused: true}, amqp091.PreconditionFailed, "exchange '"+x+"' in vhost '/' in use")
		ch.Call(&amqp091.ExchangeDelete{Exchange: y, IfUnused: true}) // an exchange that is only the destination of a binding is unused
		ch.Call(&amqp091.ExchangeDelete{Exchange: x, IfUnused: true})
		expectNoExchange(ch, y)
	})
}

func TestAutoDeleteExchangeIsDeletedWithLastBinding(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		declare := func(x string) string {
			ch.Call(&amqp091.ExchangeDeclare{Exchange: x, Type: "direct", AutoDelete: true})
			return x
		}
		// Removing the last queue binding deletes the exchange.
		x := declare(name(t, "unbind"))
		ch.Bind(q, x, "a", nil)
		ch.Bind(q, x, "b", nil)
		ch.Call(&amqp091.QueueUnbind{Queue: q, Exchange: x, RoutingKey: "a"})
		expectExchange(ch, x)
		ch.Call(&amqp091.QueueUnbind{Queue: q, Exchange: x, RoutingKey: "b"})
		expectNoExchange(ch, x)
		// Removing the last exchange-to-exchange binding also deletes an auto-delete exchange, and the
		// deletions cascade along a chain of such exchanges.
		first, second := declare(name(t, "first")), declare(name(t, "second"))
		ch.BindExchange(second, first, "k")
		ch.Bind(q, second, "k", nil)
		ch.Call(&amqp091.QueueUnbind{Queue: q, Exchange: second, RoutingKey: "k"})
		expectNoExchange(ch, second)
		expectNoExchange(ch, first)
		x = declare(name(t, "e2e"))
		y := ch.Exchange(name(t, "y"), "direct")
		ch.BindExchange(y, x, "k")
		ch.Call(&amqp091.ExchangeUnbind{Destination: y, Source: x, RoutingKey: "k"})
		expectNoExchange(ch, x)
		expectExchange(ch, y)
		// Deleting the only bound queue also deletes an auto-delete exchange.
		x = declare(name(t, "queue"))
		ch.Bind(q, x, "a", nil)
		ch.Bind(q, x, "b", nil)
		ch.Call(&amqp091.QueueDelete{Queue: q})
		expectNoExchange(ch, x)
	})
}

func TestUnboundAutoDeleteExchangeSurvives(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x, y, q := name(t, "x"), ch.Exchange(name(t, "y"), "direct"), ch.Queue(name(t, "q"))
		ch.Call(&amqp091.ExchangeDeclare{Exchange: x, Type: "direct", AutoDelete: true})
		ch.BindExchange(x, y, "k") // only bindings with x as their source count for auto-delete
		ch.Call(&amqp091.ExchangeUnbind{Destination: x, Source: y, RoutingKey: "k"})
		ch.Call(&amqp091.QueueUnbind{Queue: q, Exchange: x, RoutingKey: "k"})
		ch.Call(&amqp091.QueueDelete{Queue: q})
		expectExchange(ch, x)
	})
}

func TestExchangeBindAndUnbindAreIdempotent(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x, y, q := ch.Exchange(name(t, "x"), "direct"), ch.Exchange(name(t, "y"), "fanout"), ch.Queue(name(t, "q"))
		ch.BindExchange(y, x, "k")
		ch.BindExchange(y, x, "k")
		ch.Bind(q, y, "", nil)
		ch.Confirm()
		ch.Put(x, "k", "m")
		ch.Settled(1, 1)
		ch.ExpectDepth(q, 1)
		for range 2 {
			ch.Send(&amqp091.ExchangeUnbind{Destination: y, Source: x, RoutingKey: "k"})
			if e := ch.Next(); e.Method.ID() != amqp091.MakeMethodID(40, 51) {
				t.Fatalf("got %s, want exchange.unbind-ok (40.51)", amqptest.Describe(e.Method))
			}
		}
		ch.Put(x, "k", "m")
		ch.Settled(2, 2)
		ch.ExpectDepth(q, 1)
		none := name(t, "none")
		ch.Refused(&amqp091.ExchangeBind{Destination: none, Source: x}, amqp091.NotFound, "no exchange '"+none+"' in vhost '/'")
		ch.Refused(&amqp091.ExchangeBind{Destination: none, Source: none + "2"}, amqp091.NotFound, "no exchange '"+none+"2' in vhost '/'")
		ch.Call(&amqp091.ExchangeUnbind{Destination: none, Source: none + "2"})
		// With no-wait there is no reply.
		ch.Send(&amqp091.ExchangeBind{Destination: y, Source: x, RoutingKey: "k", NoWait: true}, &amqp091.ExchangeUnbind{Destination: y, Source: x, RoutingKey: "k", NoWait: true})
		ch.Quiet()
	})
}

func TestLineBreaksAreStrippedFromNames(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		plain, broken := name(t, "xy"), name(t, "x\r\ny")
		ch.Exchange(broken, "direct")
		expectExchange(ch, plain)
		if got := ch.Queue(broken); got != plain {
			t.Fatalf("got queue name %q, want the line breaks removed", got)
		}
		ch.Look(plain)
		ch.Bind(broken, broken, "k", nil)
		ch.Put(plain, "k", "m")
		ch.ExpectDepth(plain, 1)
	})
}
