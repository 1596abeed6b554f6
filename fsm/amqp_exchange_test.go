package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// The tests in this file check the parts of AMQP 0-9-1 and RabbitMQ compatibility that the state
// machine decides.

// outcomeCase is a command and its expected outcome: "" for success, or the code and error text.
type outcomeCase struct {
	command Command
	want    string
}

func (w *harness) expect(list ...outcomeCase) {
	w.Helper()
	for _, a := range list {
		before := w.Check(a.command)
		r := w.one(a.command)
		got := ""
		if r.Code != OK {
			got = fmt.Sprintf("%d %s", r.Code, r.Message)
		}
		if got != a.want {
			w.Errorf("%T %+v\n got %s\nwant %s", a.command, a.command, got, a.want)
		}
		switch a.command.(type) {
		case PutQueue, PutExchange, DeleteExchange:
			w.is("result of Check", before, Result{Code: r.Code, Message: r.Message})
		}
	}
}

// exchanges returns the names of the exchanges that are not predeclared.
func (w *harness) exchanges() string {
	var names []string
	for _, e := range w.Exchanges(1) {
		if e.Name != "" && !strings.HasPrefix(e.Name, "amq.") {
			names = append(names, e.Name)
		}
	}
	return strings.Join(names, " ")
}

func exchangeNamed(name, kind string, arguments ...any) PutExchange {
	return PutExchange{Vhost: 1, Name: name, Type: kind, Durable: true, Arguments: encodeTable(arguments...)}
}

func autoDelete(name string) PutExchange {
	return PutExchange{Vhost: 1, Name: name, Type: route.Fanout, AutoDelete: true}
}

func bindQueue(source, queue, key string, arguments ...any) PutBinding {
	return PutBinding{Vhost: 1, Source: source, Destination: queue, Key: key, Arguments: encodeTable(arguments...)}
}

func bindExchange(source, destination, key string) PutBinding {
	return PutBinding{Vhost: 1, Source: source, Kind: ToExchange, Destination: destination, Key: key}
}

// routed publishes a message and returns the number of queues that it reached.
func (w *harness) routed(exchange, key string, headers ...any) uint32 {
	w.Helper()
	r := w.one(&Publish{Vhost: 1, Exchange: exchange, RoutingKey: key, Properties: properties(encodeTable(headers...), 2)})
	if r.Code != OK {
		w.Error(r.Message)
	}
	return r.Routed
}

const (
	onDefault = "403 ACCESS_REFUSED - operation not permitted on the default exchange"
	onReplyTo = "403 ACCESS_REFUSED - cannot bind or unbind to a volatile (direct reply-to) queue"
	failed406 = "406 PRECONDITION_FAILED - "
)

func TestPredeclaredExchanges(t *testing.T) {
	w := newHarness(t)
	var got []string
	for _, e := range w.Exchanges(1) {
		got = append(got, fmt.Sprint(e.Name, " ", e.Type, " ", e.Durable, e.AutoDelete, e.Internal))
	}
	w.is("exchanges", got, []string{" direct true false false", "amq.direct direct true false false", "amq.fanout fanout true false false",
		"amq.headers headers true false false", "amq.match headers true false false", "amq.rabbitmq.trace topic true false true", "amq.topic topic true false false"})
	w.expect(outcomeCase{exchangeNamed("amq.direct", route.Direct), ""}, outcomeCase{exchangeNamed("amq.match", route.Headers, "x-other", "1"), ""},
		outcomeCase{exchangeNamed("amq.topic", route.Direct), failed406 + "inequivalent arg 'type' for exchange 'amq.topic' in vhost '/': received 'direct' but current is 'topic'"})
}

func TestDefaultExchange(t *testing.T) {
	w := newHarness(t)
	w.queue("q")
	w.expect(outcomeCase{exchangeNamed("", route.Direct), onDefault}, outcomeCase{DeleteExchange{Vhost: 1}, onDefault}, outcomeCase{bindQueue("", "q", "q"), onDefault},
		outcomeCase{DeleteBinding(bindQueue("", "q", "q")), onDefault}, outcomeCase{bindExchange("", "amq.topic", ""), onDefault}, outcomeCase{bindExchange("amq.topic", "", ""), onDefault},
		outcomeCase{DeleteBinding(bindExchange("amq.topic", "", "")), onDefault}, outcomeCase{bindQueue("", "none", ""), onDefault},
		outcomeCase{bindQueue("amq.topic", "amq.rabbitmq.reply-to", ""), onReplyTo}, outcomeCase{bindQueue("amq.topic", "amq.rabbitmq.reply-to.g1h2", ""), onReplyTo},
		outcomeCase{DeleteBinding(bindQueue("amq.topic", "amq.rabbitmq.reply-to.g1h2", "")), onReplyTo})
	w.is("routed by queue name", w.routed("", "q"), uint32(1))
}

func TestReservedExchangeNames(t *testing.T) {
	newHarness(t).expect(outcomeCase{exchangeNamed("amq.x", route.Direct), "403 ACCESS_REFUSED - exchange name 'amq.x' contains reserved prefix 'amq.*'"})
}

func TestUnknownExchangeType(t *testing.T) {
	w := newHarness(t)
	w.expect(outcomeCase{exchangeNamed("e", "x-odd"), "503 COMMAND_INVALID - unknown exchange type 'x-odd'"}, outcomeCase{exchangeNamed("e", "Direct"), "503 COMMAND_INVALID - unknown exchange type 'Direct'"},
		outcomeCase{exchangeNamed("e", ""), "503 COMMAND_INVALID - invalid exchange type ''"}, outcomeCase{exchangeNamed("", "odd"), "503 COMMAND_INVALID - unknown exchange type 'odd'"})
}

func TestExchangeEquivalence(t *testing.T) {
	w := newHarness(t)
	w.expect(outcomeCase{exchangeNamed("e", route.Direct), ""}, outcomeCase{exchangeNamed("e", route.Direct), ""})
	text := func(argument, received, current string) string {
		return fmt.Sprintf(failed406+"inequivalent arg '%s' for exchange 'e' in vhost '/': received '%s' but current is '%s'", argument, received, current)
	}
	for want, change := range map[string]func(*PutExchange){
		text("type", "fanout", "direct"):                    func(e *PutExchange) { e.Type, e.Durable, e.Internal = route.Fanout, false, true },
		text("durable", "false", "true"):                    func(e *PutExchange) { e.Durable, e.AutoDelete = false, true },
		text("auto_delete", "true", "false"):                func(e *PutExchange) { e.AutoDelete, e.Internal = true, true },
		text("internal", "true", "false"):                   func(e *PutExchange) { e.Internal = true; e.Arguments = encodeTable("alternate-exchange", "a") },
		"503 COMMAND_INVALID - unknown exchange type 'odd'": func(e *PutExchange) { e.Type = "odd" },
	} {
		c := exchangeNamed("e", route.Direct)
		change(&c)
		w.expect(outcomeCase{c, want})
	}
}

func TestAlternateExchangeArgument(t *testing.T) {
	w := newHarness(t)
	inequivalent := func(received, current string) string {
		return failed406 + "inequivalent arg 'alternate-exchange' for exchange 'e' in vhost '/': received " + received + " but current is " + current
	}
	w.expect(outcomeCase{exchangeNamed("e", route.Direct, "alternate-exchange", "a", "other", "1"), ""},
		outcomeCase{exchangeNamed("e", route.Direct, "alternate-exchange", "a", "more", int32(1)), ""},
		outcomeCase{exchangeNamed("e", route.Direct), inequivalent("none", "the value 'a' of type 'longstr'")},
		outcomeCase{exchangeNamed("e", route.Direct, "alternate-exchange", "b"), inequivalent("'b'", "'a'")},
		outcomeCase{exchangeNamed("e", route.Direct, "alternate-exchange", true), inequivalent("'true'", "'a'")},
		outcomeCase{exchangeNamed("n", route.Direct, "alternate-exchange", int32(1)), failed406 + "invalid type 'signedint' for arg 'alternate-exchange' in exchange 'n' in vhost '/'"},
		outcomeCase{exchangeNamed("n", route.Direct, "alternate-exchange", nil), failed406 + "invalid type 'void' for arg 'alternate-exchange' in exchange 'n' in vhost '/'"})
	w.is("exchanges", w.exchanges(), "e")
}

func TestDeleteExchange(t *testing.T) {
	w := newHarness(t)
	w.queue("q")
	w.do(exchangeNamed("source", route.Fanout), exchangeNamed("destination", route.Fanout), bindExchange("source", "destination", ""), bindQueue("destination", "q", ""))
	w.expect(outcomeCase{DeleteExchange{Vhost: 1, Name: "none"}, ""}, outcomeCase{DeleteExchange{Vhost: 1, Name: "none", IfUnused: true}, ""},
		outcomeCase{DeleteExchange{Vhost: 1, Name: "amq.topic"}, "403 ACCESS_REFUSED - deletion of system exchange 'amq.topic' in vhost '/' not allowed"},
		outcomeCase{DeleteExchange{Vhost: 1, Name: "amq.none"}, "403 ACCESS_REFUSED - deletion of system exchange 'amq.none' in vhost '/' not allowed"},
		outcomeCase{DeleteExchange{Vhost: 1, Name: "source", IfUnused: true}, failed406 + "exchange 'source' in vhost '/' in use"},
		outcomeCase{DeleteBinding(bindQueue("destination", "q", "")), ""},
		outcomeCase{DeleteExchange{Vhost: 1, Name: "destination", IfUnused: true}, ""})
	w.is("bindings", len(w.Bindings(1)), 0)
	w.expect(outcomeCase{DeleteExchange{Vhost: 1, Name: "source", IfUnused: true}, ""})
	w.is("exchanges", w.exchanges(), "")
}

func TestAutoDeleteExchanges(t *testing.T) {
	w := newHarness(t)
	w.queue("q")
	w.queue("r")
	w.do(autoDelete("a"), bindQueue("a", "q", "1"), bindQueue("a", "q", "2"), DeleteBinding(bindQueue("a", "q", "1")))
	w.is("exchanges with one binding left", w.exchanges(), "a")
	w.do(DeleteBinding(bindQueue("a", "q", "2")))
	w.is("exchanges after the last unbind", w.exchanges(), "")
	w.do(autoDelete("a"), autoDelete("b"), autoDelete("c"), autoDelete("never"), exchangeNamed("stays", route.Fanout), bindExchange("a", "b", ""), bindExchange("b", "c", ""),
		bindQueue("c", "r", ""), bindExchange("stays", "c", ""), bindExchange("stays", "never", ""))
	w.do(DeleteQueue{Vhost: 1, Name: "r"})
	w.is("exchanges after deleting the queue at the end of a chain", w.exchanges(), "never stays")
	w.is("bindings", len(w.Bindings(1)), 1)
	w.do(autoDelete("a"), autoDelete("b"), bindExchange("a", "b", ""), bindExchange("b", "a", ""), bindExchange("a", "a", "self"), DeleteExchange{Vhost: 1, Name: "b"})
	w.is("exchanges after breaking a cycle with a self-binding", w.exchanges(), "a never stays")
	w.do(DeleteBinding(bindExchange("a", "a", "self")))
	w.is("exchanges after removing the self-binding", w.exchanges(), "never stays")
	w.do(autoDelete("a"), bindExchange("a", "never", ""), DeleteExchange{Vhost: 1, Name: "never"})
	w.is("exchanges after deleting a destination", w.exchanges(), "stays")
}

func TestLongAutoDeleteChain(t *testing.T) {
	w := newHarness(t)
	w.queue("q")
	const length = 5000
	chain := []Command{autoDelete("0")}
	for i := 1; i < length; i++ {
		chain = append(chain, autoDelete(fmt.Sprint(i)), bindExchange(fmt.Sprint(i-1), fmt.Sprint(i), ""))
	}
	w.do(append(chain, bindQueue(fmt.Sprint(length-1), "q", ""))...)
	w.is("routed", w.routed("0", ""), uint32(1))
	w.do(DeleteQueue{Vhost: 1, Name: "q"})
	w.is("exchanges", w.exchanges(), "")
	w.is("bindings", w.Totals().Bindings, 0)
}

func TestExchangeToExchangeBindings(t *testing.T) {
	w := newHarness(t)
	w.queue("q")
	w.do(exchangeNamed("a", route.Fanout), exchangeNamed("b", route.Fanout), bindQueue("b", "q", ""))
	w.expect(outcomeCase{bindExchange("a", "b", "k"), ""}, outcomeCase{bindExchange("a", "b", "k"), ""},
		outcomeCase{bindExchange("none", "none2", ""), "404 NOT_FOUND - no exchange 'none' in vhost '/'"}, outcomeCase{bindExchange("a", "none", ""), "404 NOT_FOUND - no exchange 'none' in vhost '/'"})
	w.is("bindings", len(w.Bindings(1)), 2)
	w.is("routed", w.routed("a", ""), uint32(1))
	for _, c := range []PutBinding{bindExchange("a", "b", "k"), bindExchange("a", "b", "k"), bindExchange("a", "none", ""), bindExchange("none", "b", "")} {
		w.expect(outcomeCase{DeleteBinding(c), ""})
	}
	w.is("routed", w.routed("a", ""), uint32(0))
}

func TestDurableTopologySurvivesColdStart(t *testing.T) {
	w := newHarness(t)
	w.queue("q")
	w.do(exchangeNamed("durable", route.Fanout), PutExchange{Vhost: 1, Name: "transient", Type: route.Fanout}, PutQueue{Vhost: 1, Name: "t"})
	w.do(bindQueue("durable", "q", ""), bindQueue("durable", "t", ""), bindQueue("transient", "q", ""), bindExchange("durable", "transient", ""))
	w.term++
	w.do(LeaderStarted{Leader: "n", Cold: true})
	for w.one(DropTransient{Limit: 10}).Messages > 0 {
	}
	w.is("exchanges", w.exchanges(), "durable")
	w.is("bindings", w.Bindings(1), []BindingInfo{{Vhost: "/", Source: "durable", Destination: "q", Arguments: w.Bindings(1)[0].Arguments}})
}

func TestPublishRefusals(t *testing.T) {
	w := newHarness(t)
	w.do(PutExchange{Vhost: 1, Name: "i", Type: route.Fanout, Internal: true})
	w.expect(outcomeCase{&Publish{Vhost: 1, Exchange: "none"}, "404 NOT_FOUND - no exchange 'none' in vhost '/'"},
		outcomeCase{&Publish{Vhost: 1, Exchange: "i"}, "403 ACCESS_REFUSED - cannot publish to internal exchange 'i' in vhost '/'"},
		outcomeCase{&Publish{Vhost: 1, Exchange: "amq.rabbitmq.trace"}, "403 ACCESS_REFUSED - cannot publish to internal exchange 'amq.rabbitmq.trace' in vhost '/'"})
}

func TestUnroutablePublishAndUnknownDeliveryMode(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	w.is("unroutable", w.one(&Publish{Vhost: 1, RoutingKey: "none"}), Result{})
	w.is("mode 3", w.one(&Publish{Vhost: 1, RoutingKey: "q", Properties: properties(nil, 3)}), Result{Routed: 1})
	w.is("transient", stateOf(w.Machine).queues[q].messages.IsTransient(new(msgstore.SlotCache), 1), true)
}

func TestDirectAndFanoutRouting(t *testing.T) {
	w := newHarness(t)
	w.queue("q")
	w.queue("r")
	w.do(bindQueue("amq.direct", "q", "k"), bindQueue("amq.direct", "q", "k", "other", "1"), bindQueue("amq.direct", "r", "k"), bindQueue("amq.direct", "r", ""),
		bindQueue("amq.fanout", "q", "x"), bindQueue("amq.fanout", "q", "y"), bindQueue("amq.fanout", "r", ""))
	for key, want := range map[string]uint32{"k": 2, "": 1, "K": 0, "k ": 0} {
		w.is("direct "+key, w.routed("amq.direct", key), want)
	}
	w.is("fanout", w.routed("amq.fanout", "whatever"), uint32(2))
}

func TestTopicTruthTable(t *testing.T) {
	keys := []string{"", "a", "a.b", "a.c.b", "a..b", ".", "a.", ".a", "b", "a.x.y.b"}
	for pattern, want := range map[string][]string{"#": keys, "*": {"a", "b"}, "a.*": {"a.b", "a."}, "a.#": {"a", "a.b", "a.c.b", "a..b", "a.", "a.x.y.b"},
		"#.b": {"a.b", "a.c.b", "a..b", "b", "a.x.y.b"}, "a.*.b": {"a.c.b", "a..b"}, "*.#": keys[1:], "*.*": {"a.b", ".", "a.", ".a"},
		"a.#.b": {"a.b", "a.c.b", "a..b", "a.x.y.b"}, "": {""}, "#.#": keys, "a..b": {"a..b"}, "#.#.#.a": {"a", ".a"}, "a*": nil, "#b": nil} {
		w := newHarness(t)
		w.queue("q")
		w.expect(outcomeCase{bindQueue("amq.topic", "q", pattern), ""})
		for _, key := range keys {
			if got := w.routed("amq.topic", key) == 1; got != slices.Contains(want, key) {
				t.Errorf("%q matches %q: %v", pattern, key, got)
			}
		}
	}
}

func TestHeadersExchange(t *testing.T) {
	for _, c := range []struct {
		arguments, headers []any
		want               uint32
	}{
		{nil, nil, 1}, {[]any{"x-match", "any"}, []any{"a", "1"}, 0}, {[]any{"a", "1", "b", "2"}, []any{"b", "2", "c", "3", "a", "1"}, 1},
		{[]any{"x-match", "all", "x-a", "1"}, nil, 1}, {[]any{"x-match", "all-with-x", "x-a", "1"}, nil, 0}, {[]any{"x-match", "all-with-x", "x-a", "1"}, []any{"x-a", "1"}, 1},
		{[]any{"x-match", "any", "x-a", "1"}, []any{"x-a", "1"}, 0}, {[]any{"x-match", "any-with-x", "x-a", "1"}, []any{"x-a", "1"}, 1},
		{[]any{"a", nil}, []any{"a", int32(7)}, 1}, {[]any{"a", nil}, []any{"b", int32(7)}, 0}, {[]any{"a", int32(1)}, []any{"a", "1"}, 0},
		{[]any{"a", int32(1)}, []any{"a", int64(1)}, 1}, {[]any{"a", true}, []any{"a", int32(1)}, 0},
	} {
		w := newHarness(t)
		w.queue("q")
		w.expect(outcomeCase{bindQueue("amq.headers", "q", "", c.arguments...), ""})
		w.is(fmt.Sprint(c.arguments, " and ", c.headers), w.routed("amq.headers", "", c.headers...), c.want)
	}
	yes := table.Field{Tag: 't', Value: []byte{2}}
	newHarness(t).is("any non-zero boolean equals true", yes.Equal(&table.Field{Tag: 't', Value: []byte{1}}), true)
	long := table.Field{Tag: 'L', Value: []byte{255, 255, 255, 255, 255, 255, 255, 255}}
	newHarness(t).is("L is signed", long.Describe(), "the value '-1' of type 'long'")
}

func TestHeadersBindingErrors(t *testing.T) {
	w := newHarness(t)
	w.queue("q")
	w.do(PutQueue{Vhost: 1, Name: "x", Exclusive: true, Owner: Session{Term: 1, Number: 9}})
	const value = failed406 + `Invalid x-match field value <<"foo">>; expected all, any, all-with-x, or any-with-x`
	const kind = failed406 + "Invalid x-match field type %s (value %s); expected longstr"
	bad := bindExchange("amq.headers", "amq.fanout", "")
	bad.Arguments = encodeTable("x-match", "foo")
	w.expect(outcomeCase{bindQueue("amq.headers", "q", "", "x-match", "foo"), value}, outcomeCase{bindQueue("amq.match", "q", "", "x-match", "foo"), value}, outcomeCase{bad, value},
		outcomeCase{bindQueue("amq.headers", "q", "", "x-match", int32(1)), fmt.Sprintf(kind, "signedint", "1")},
		outcomeCase{bindQueue("amq.headers", "q", "", "x-match", true), fmt.Sprintf(kind, "bool", "true")},
		outcomeCase{bindQueue("amq.headers", "none", "", "x-match", "foo"), "404 NOT_FOUND - no queue 'none' in vhost '/'"},
		outcomeCase{bindQueue("amq.headers", "x", "", "x-match", "foo"), "405 " + locked(stateOf(w.Machine).vhosts[1], "x").Message},
		outcomeCase{bindQueue("amq.topic", "q", "", "x-match", "foo"), ""}, outcomeCase{DeleteBinding(bindQueue("amq.headers", "q", "", "x-match", "foo")), ""})
	w.is("bindings", len(w.Bindings(1)), 1)
}

func TestExchangeChainAndCycle(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	w.do(exchangeNamed("a", route.Fanout), exchangeNamed("b", route.Topic), exchangeNamed("c", route.Direct), bindExchange("a", "b", ""), bindExchange("b", "c", "#"), bindExchange("c", "a", "k"),
		bindExchange("a", "a", ""), bindQueue("a", "q", ""), bindQueue("b", "q", "k"), bindQueue("c", "q", "k"))
	w.is("routed", w.routed("a", "k"), uint32(1))
	m, _, _ := w.Get(q, 1)
	w.is("exchange", m.Exchange, "a")
	w.is("messages", w.Totals().Messages, uint64(1))
}

func TestAlternateExchanges(t *testing.T) {
	w := newHarness(t)
	w.queue("q")
	w.queue("lost")
	w.do(exchangeNamed("a", route.Direct, "alternate-exchange", "b"), exchangeNamed("b", route.Topic, "alternate-exchange", "c"), exchangeNamed("c", route.Fanout), exchangeNamed("d", route.Direct, "alternate-exchange", "none"),
		exchangeNamed("e", route.Fanout), bindExchange("e", "d", ""), bindQueue("a", "q", "k"), bindQueue("c", "lost", ""))
	w.is("routed without the alternate exchange", w.routed("a", "k"), uint32(1))
	w.is("routed through two alternate exchanges", w.routed("a", "other"), uint32(1))
	w.is("routed with a missing alternate exchange", w.routed("d", "k"), uint32(0))
	w.is("routed with a missing alternate behind another exchange", w.routed("e", "k"), uint32(0))
	w.do(exchangeNamed("none", route.Fanout), bindQueue("none", "lost", ""))
	w.is("routed after the alternate exchange is declared", w.routed("d", "k"), uint32(1))
	lost, _ := w.Queue(1, "lost")
	m, _, _ := w.Get(lost.Number, 1)
	w.is("exchange", m.Exchange, "a")
	w.do(exchangeNamed("self", route.Direct, "alternate-exchange", "self"))
	w.is("routed by an exchange that is its own alternate", w.routed("self", "k"), uint32(0))
}
