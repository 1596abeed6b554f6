package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// TestRefusals checks that error codes and texts match RabbitMQ's.
func TestRefusals(t *testing.T) {
	w := newHarness(t)
	owner := Session{Term: 1, Number: 1}
	w.do(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-max-length", int32(5))},
		PutQueue{Vhost: 1, Name: "k", Durable: true, Arguments: encodeTable("x-queue-type", "quorum")},
		PutQueue{Vhost: 1, Name: "x", Exclusive: true, Owner: owner}, PutExchange{Vhost: 1, Name: "e", Type: route.Fanout, Arguments: encodeTable("alternate-exchange", "ae")},
		PutExchange{Vhost: 1, Name: "h", Type: route.Headers}, PutExchange{Vhost: 1, Name: "i", Type: route.Fanout, Internal: true},
		PutBinding{Vhost: 1, Source: "e", Destination: "q"})
	const locked = "405 RESOURCE_LOCKED - cannot obtain exclusive access to locked queue 'x' in vhost '/'. It could be originally declared on another connection or the exclusive property value does not match that of the original declaration."
	queue := func(name string, arguments ...any) PutQueue {
		return PutQueue{Vhost: 1, Name: name, Durable: true, Arguments: encodeTable(arguments...)}
	}
	quorum := func(durable, autoDelete, exclusive bool) PutQueue {
		return PutQueue{Vhost: 1, Name: "n", Durable: durable, AutoDelete: autoDelete, Exclusive: exclusive, Arguments: encodeTable("x-queue-type", "quorum")}
	}
	for _, c := range []struct {
		command Command
		want    string
	}{
		{PutQueue{Vhost: 1, Name: "amq.q"}, "403 ACCESS_REFUSED - queue name 'amq.q' contains reserved prefix 'amq.*'"},
		{PutExchange{Vhost: 1, Name: "amq.e", Type: route.Direct}, "403 ACCESS_REFUSED - exchange name 'amq.e' contains reserved prefix 'amq.*'"},
		{PutExchange{Vhost: 1, Type: route.Direct}, "403 ACCESS_REFUSED - operation not permitted on the default exchange"},
		{DeleteExchange{Vhost: 1}, "403 ACCESS_REFUSED - operation not permitted on the default exchange"},
		{PutBinding{Vhost: 1, Destination: "q"}, "403 ACCESS_REFUSED - operation not permitted on the default exchange"},
		{DeleteBinding{Vhost: 1, Destination: "q"}, "403 ACCESS_REFUSED - operation not permitted on the default exchange"},
		{DeleteExchange{Vhost: 1, Name: "amq.topic"}, "403 ACCESS_REFUSED - deletion of system exchange 'amq.topic' in vhost '/' not allowed"},
		{&Publish{Vhost: 1, Exchange: "i"}, "403 ACCESS_REFUSED - cannot publish to internal exchange 'i' in vhost '/'"},
		{&Publish{Vhost: 1, Exchange: "none"}, "404 NOT_FOUND - no exchange 'none' in vhost '/'"},
		{PutBinding{Vhost: 1, Source: "none", Destination: "none"}, "404 NOT_FOUND - no exchange 'none' in vhost '/'"},
		{PutBinding{Vhost: 1, Source: "e", Destination: "none"}, "404 NOT_FOUND - no queue 'none' in vhost '/'"},
		{PutBinding{Vhost: 1, Source: "e", Kind: ToExchange, Destination: "none"}, "404 NOT_FOUND - no exchange 'none' in vhost '/'"},
		{DeleteBinding{Vhost: 1, Source: "none", Destination: "none"}, ""},
		{DeleteExchange{Vhost: 1, Name: "none"}, ""}, {DeleteQueue{Vhost: 1, Name: "none"}, ""},
		{PutQueue{Vhost: 1, Name: "x", Exclusive: true, Owner: Session{Term: 1, Number: 2}}, locked}, {PutQueue{Vhost: 1, Name: "x", Owner: owner}, locked},
		{PutQueue{Vhost: 1, Name: "x", Durable: true, Exclusive: true, Owner: owner}, ""},
		{PutBinding{Vhost: 1, Source: "e", Destination: "x"}, locked}, {DeleteQueue{Vhost: 1, Name: "x"}, locked},
		{DeleteBinding{Vhost: 1, Source: "e", Destination: "x"}, ""},
		{PutQueue{Vhost: 1, Name: "q"}, "406 PRECONDITION_FAILED - inequivalent arg 'durable' for queue 'q' in vhost '/': received 'false' but current is 'true'"},
		{PutQueue{Vhost: 1, Name: "q", Durable: true, AutoDelete: true}, "406 PRECONDITION_FAILED - inequivalent arg 'auto_delete' for queue 'q' in vhost '/': received 'true' but current is 'false'"},
		{queue("q"), "406 PRECONDITION_FAILED - inequivalent arg 'x-max-length' for queue 'q' in vhost '/': received none but current is the value '5' of type 'signedint'"},
		{queue("q", "x-max-length", int64(6)), "406 PRECONDITION_FAILED - inequivalent arg 'x-max-length' for queue 'q' in vhost '/': received '6' but current is '5'"},
		{queue("q", "x-max-length", int64(5)), ""}, {queue("q", "x-max-length", int8(5), "x-queue-type", "classic", "of-no-meaning", "1"), ""},
		{queue("k"), "406 PRECONDITION_FAILED - inequivalent arg 'x-queue-type' for queue 'k' in vhost '/': received none but current is the value 'quorum' of type 'longstr'"},
		{PutExchange{Vhost: 1, Name: "e", Type: route.Topic}, "406 PRECONDITION_FAILED - inequivalent arg 'type' for exchange 'e' in vhost '/': received 'topic' but current is 'fanout'"},
		{PutExchange{Vhost: 1, Name: "e", Type: route.Fanout, Durable: true}, "406 PRECONDITION_FAILED - inequivalent arg 'durable' for exchange 'e' in vhost '/': received 'true' but current is 'false'"},
		{PutExchange{Vhost: 1, Name: "e", Type: route.Fanout}, "406 PRECONDITION_FAILED - inequivalent arg 'alternate-exchange' for exchange 'e' in vhost '/': received none but current is the value 'ae' of type 'longstr'"},
		{PutExchange{Vhost: 1, Name: "n", Type: "odd"}, "503 COMMAND_INVALID - unknown exchange type 'odd'"},
		{PutExchange{Vhost: 1, Name: "n"}, "503 COMMAND_INVALID - invalid exchange type ''"},
		{DeleteExchange{Vhost: 1, Name: "e", IfUnused: true}, "406 PRECONDITION_FAILED - exchange 'e' in vhost '/' in use"},
		{queue("n", "x-queue-type", "stream"), `406 PRECONDITION_FAILED - invalid arg 'x-queue-type' for queue 'n' in vhost '/': "unsupported queue type 'stream'"`},
		{queue("n", "x-message-ttl", int32(-1)), "406 PRECONDITION_FAILED - invalid arg 'x-message-ttl' for queue 'n' in vhost '/': {value_negative,-1}"},
		{queue("n", "x-message-ttl", "5"), `406 PRECONDITION_FAILED - invalid arg 'x-message-ttl' for queue 'n' in vhost '/': "expected integer, got longstr"`},
		{queue("n", "x-expires", int32(0)), "406 PRECONDITION_FAILED - invalid arg 'x-expires' for queue 'n' in vhost '/': {value_zero,0}"},
		{queue("n", "x-max-priority", int32(256)), "406 PRECONDITION_FAILED - invalid arg 'x-max-priority' for queue 'n' in vhost '/': {max_value_exceeded,256}; the maximum is 255"},
		{queue("n", "x-dead-letter-routing-key", "k"), "406 PRECONDITION_FAILED - invalid arg 'x-dead-letter-routing-key' for queue 'n' in vhost '/': routing_key_but_no_dlx_defined; set x-dead-letter-exchange too"},
		{queue("n", "x-dead-letter-exchange", int32(1)), "406 PRECONDITION_FAILED - invalid type 'signedint' for arg 'x-dead-letter-exchange' in queue 'n' in vhost '/'"},
		{queue("n", "x-queue-type", "quorum", "x-max-priority", int32(1)), "406 PRECONDITION_FAILED - invalid arg 'x-max-priority' for queue 'n' in vhost '/' of queue type rabbit_quorum_queue"},
		{queue("n", "x-queue-type", "classic", "x-delivery-limit", int32(1)), "406 PRECONDITION_FAILED - invalid arg 'x-delivery-limit' for queue 'n' in vhost '/' of queue type rabbit_classic_queue"},
		{quorum(false, false, false), "406 PRECONDITION_FAILED - invalid property 'non-durable' for queue 'n' in vhost '/'"},
		{quorum(true, false, true), "406 PRECONDITION_FAILED - invalid property 'exclusive-owner' for queue 'n' in vhost '/'"},
		{quorum(true, true, false), "406 PRECONDITION_FAILED - invalid property 'auto-delete' for queue 'n' in vhost '/'"},
		{PutBinding{Vhost: 1, Source: "h", Destination: "q", Arguments: encodeTable("x-match", "foo")}, `406 PRECONDITION_FAILED - Invalid x-match field value <<"foo">>; expected all, any, all-with-x, or any-with-x`},
		{PutBinding{Vhost: 1, Source: "h", Destination: "q", Arguments: encodeTable("x-match", int32(1))}, "406 PRECONDITION_FAILED - Invalid x-match field type signedint (value 1); expected longstr"},
		{PutBinding{Vhost: 1, Source: "e", Destination: "q", Arguments: encodeTable("x-match", "foo")}, ""},
		{PutQueue{Vhost: 1, Name: "n", Arguments: []byte{9}}, "406 PRECONDITION_FAILED - the arguments are not a field table"},
		{PutQueue{Vhost: 1, Name: strings.Repeat("n", 256)}, "406 PRECONDITION_FAILED - a name of 256 bytes is longer than 255"},
		{PutQueue{Vhost: 77, Name: "n"}, "404 NOT_FOUND - no virtual host with number 77: it was deleted"},
		{DeleteVhost{Name: "none"}, "404 NOT_FOUND - no virtual host 'none'"},
	} {
		before := w.Check(c.command)
		queues := w.Totals().replicated()
		r := w.one(c.command)
		got := ""
		if r.Code != OK {
			got = fmt.Sprintf("%d %s", r.Code, r.Message)
			w.is("totals after a refusal", w.Totals().replicated(), queues)
		}
		if got != c.want {
			t.Errorf("%+v\n got %s\nwant %s", c.command, got, c.want)
		}
		switch c.command.(type) {
		case PutQueue, PutExchange, DeleteExchange:
			w.is("result of Check", before, Result{Code: r.Code, Message: r.Message})
		}
	}
}

func TestAlternateExchangesAndCycles(t *testing.T) {
	w := newHarness(t)
	q, dead := w.queue("q"), w.queue("dead")
	w.do(PutExchange{Vhost: 1, Name: "a", Type: route.Topic, Arguments: encodeTable("alternate-exchange", "b")},
		PutExchange{Vhost: 1, Name: "b", Type: route.Direct, Arguments: encodeTable("alternate-exchange", "c")}, PutExchange{Vhost: 1, Name: "c", Type: route.Fanout},
		PutBinding{Vhost: 1, Source: "a", Destination: "q", Key: "#.x"}, PutBinding{Vhost: 1, Source: "a", Destination: "q", Key: "x.#"},
		PutBinding{Vhost: 1, Source: "c", Destination: "dead"},
		// A cycle that includes the alternate exchanges.
		PutBinding{Vhost: 1, Source: "c", Kind: ToExchange, Destination: "a"})
	publish := func(key string) uint32 {
		return w.one(&Publish{Vhost: 1, Exchange: "a", RoutingKey: key, Properties: properties(nil, 2), Body: []byte(key)}).Routed
	}
	w.is("routed by two bindings to one queue", publish("x.x"), uint32(1))
	w.is("routed through two alternate exchanges", publish("none"), uint32(1))
	w.is("q", w.bodies(q), "x.x")
	w.is("dead", w.bodies(dead), "none")
	m, _, _ := w.Get(dead, 1)
	w.is("exchange of the message", m.Exchange, "a")
	w.do(DeleteExchange{Vhost: 1, Name: "c"})
	w.is("routed after deleting the alternate exchange", publish("none"), uint32(0))
}
