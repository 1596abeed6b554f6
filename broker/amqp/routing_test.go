package amqp_test

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// routedKeys binds a queue to a topic exchange with pattern, publishes a message with each key and
// returns the keys that reached the queue.
func routedKeys(ch *amqptest.Channel, pattern string, keys ...string) []string {
	ch.T.Helper()
	x, q := ch.Exchange(name(ch.T, "x "+pattern), "topic"), ch.Queue(name(ch.T, "q "+pattern))
	ch.Bind(q, x, pattern, nil)
	for _, key := range keys {
		ch.Put(x, key, key)
	}
	ch.Call(&amqp091.ChannelFlow{Active: true})
	return ch.Drain(q)
}

func TestTopicHashMatchesZeroOrMoreWords(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		for pattern, c := range map[string]struct{ keys, want []string }{
			"a.*.c.#": {[]string{"a.b.c", "a.b.c.d", "a.b.c.d.e", "a.b", "a.b.d", "a.c"}, []string{"a.b.c", "a.b.c.d", "a.b.c.d.e"}},
			"a.#.b":   {[]string{"a.b", "a..b", "a.x.b", "a.x.y.b", "ab", "a", "b", "a.b.c", "a.b.b"}, []string{"a.b", "a..b", "a.x.b", "a.x.y.b", "a.b.b"}},
			"#":       {[]string{"", "a", "a.b.c", "."}, []string{"", "a", "a.b.c", "."}},
		} {
			if got := routedKeys(ch, pattern, c.keys...); !slices.Equal(got, c.want) {
				t.Errorf("pattern %s: got %q, want %q", pattern, got, c.want)
			}
		}
	})
}

// The patterns and keys come from testdata/routing.json. The test also checks that a worst-case
// pattern matches in reasonable time.
func TestTopicRoutingMatchesTable(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		text, err := os.ReadFile("testdata/routing.json")
		noError(t, err)
		var table struct{ Topic [][3]any }
		noError(t, json.Unmarshal(text, &table))
		keys := map[string][]string{} // routing keys by pattern
		want := map[string][]string{}
		for _, row := range table.Topic {
			pattern, key := row[0].(string), row[1].(string)
			keys[pattern] = append(keys[pattern], key)
			if row[2].(bool) {
				want[pattern] = append(want[pattern], key)
			}
		}
		for pattern := range keys {
			if got := routedKeys(ch, pattern, keys[pattern]...); !slices.Equal(got, want[pattern]) {
				t.Errorf("pattern %q: got %q, want %q", pattern, got, want[pattern])
			}
		}
		began := time.Now()
		if got := routedKeys(ch, strings.TrimSuffix(strings.Repeat("#.a.", 30), "."), strings.Repeat("a.", 120)+"b"); len(got) != 0 {
			t.Errorf("got %q, want no match", got)
		}
		if d := time.Since(began); d > amqptest.Patience {
			t.Errorf("the worst-case pattern took %v", d)
		}
	})
}

func TestDeletingManyBindingsDoesNotStopPublishes(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		x, q, live := ch.Exchange(name(t, "x"), "topic"), ch.Queue(name(t, "q")), ch.Queue(name(t, "live"))
		ch.Bind(live, x, "live", nil)
		binders := make([]*amqptest.Channel, 30) // bind on many channels in parallel, because each bind waits for an fsync
		for i := range 3000 {
			n := i % len(binders)
			if binders[n] == nil {
				binders[n] = c.Channel(uint16(100 + n))
			}
			binders[n].Send(&amqp091.QueueBind{Queue: q, Exchange: x, RoutingKey: fmt.Sprintf("k.%d.*", i), NoWait: true})
		}
		for _, b := range binders {
			b.Quiet()
		}
		publishing := dial(t).Channel(1)
		publishing.Confirm()
		other := c.Channel(2)
		deleted := false
		worst := time.Duration(0)
		n := uint64(0)
		for !deleted || n < 50 {
			if n == 10 {
				other.Send(&amqp091.QueueDelete{Queue: q})
			}
			n++
			began := time.Now()
			publishing.PutMandatory(x, "live", "m")
			if returned := publishing.Settled(n, n); len(returned) > 0 {
				t.Fatal("a routed message was returned")
			}
			worst = max(worst, time.Since(began))
			if n >= 10 && !deleted {
				deleted = other.NextWithin(2, time.Millisecond) != nil
			}
		}
		ch.ExpectDepth(live, uint32(n))
		t.Logf("the longest of %d confirms took %v", n, worst.Round(time.Millisecond))
	})
}

// binding is a headers exchange binding and the messages that it should match.
type binding struct {
	criteria amqp091.Map
	want     []string
}

func expectByHeaders(t *testing.T, bindings []binding, order []string, messages map[string]amqp091.Map) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x := ch.Exchange(name(t, "x"), "headers")
		for i, b := range bindings {
			ch.Bind(ch.Queue(name(t, fmt.Sprint(i))), x, "", b.criteria)
		}
		for _, text := range order {
			ch.PutWith(x, "any", text, amqp091.Properties{Headers: messages[text]})
		}
		ch.Call(&amqp091.ChannelFlow{Active: true})
		for i, b := range bindings {
			if got := ch.Drain(name(t, fmt.Sprint(i))); !slices.Equal(got, b.want) {
				t.Errorf("binding %v got %q, want %q", b.criteria, got, b.want)
			}
		}
	})
}

func TestHeadersExchangeCombinesCriteria(t *testing.T) {
	expectByHeaders(t, []binding{
		{amqp091.Map{"x-match": "all", "type": "one", "v": int32(1)}, []string{"1"}},
		{amqp091.Map{"x-match": "all", "type": "two"}, []string{"2", "4"}},
		{amqp091.Map{"x-match": "any", "type": "two", "v": int32(1)}, []string{"1", "2", "4"}},
	}, []string{"1", "2", "3", "4"}, map[string]amqp091.Map{"1": {"type": "one", "v": int32(1), "extra": "e"}, "2": {"type": "two"}, "3": {"type": "one"},
		"4": {"type": "two", "v": int32(2)}})
}

func TestHeadersExchangeMatchesXKeysOnRequest(t *testing.T) {
	expectByHeaders(t, []binding{
		{amqp091.Map{"x-match": "all", "x-k": int32(1), "a": int32(1)}, []string{"a", "ax"}},
		{amqp091.Map{"x-match": "any-with-x", "x-k": int32(1)}, []string{"x", "ax"}},
		{amqp091.Map{"x-match": "all-with-x", "x-k": int32(1), "a": int32(1)}, []string{"ax"}},
	}, []string{"a", "x", "ax"}, map[string]amqp091.Map{"a": {"a": int32(1)}, "x": {"x-k": int32(1)}, "ax": {"x-k": int32(1), "a": int32(1)}})
}

func TestAlternateExchangeAppliesAlongChain(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ae, x, qa, qx := ch.Exchange(name(t, "ae"), "fanout"), ch.Exchange(name(t, "x"), "fanout"), ch.Queue(name(t, "qa")), ch.Queue(name(t, "qx"))
		y := withAlternate(ch, name(t, "y"), "direct", ae)
		ch.Bind(qa, ae, "", nil)
		ch.BindExchange(y, x, "")
		ch.Bind(qx, x, "", nil)
		ch.Confirm()
		ch.PutMandatory(x, "none", "1")
		ch.PutMandatory(y, "none", "2")
		if returned := ch.Settled(1, 2); len(returned) > 0 {
			t.Error("a routed message was returned")
		}
		if got := ch.Drain(qx); !slices.Equal(got, []string{"1"}) {
			t.Errorf("directly bound queue: got %q, want [1]", got)
		}
		if got := ch.Drain(qa); !slices.Equal(got, []string{"1", "2"}) {
			t.Errorf("alternate exchange's queue: got %q, want [1 2]", got)
		}
	})
}

func TestDirectAndFanoutRouteOncePerQueue(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		direct, fanout, q, other := ch.Exchange(name(t, "direct"), "direct"), ch.Exchange(name(t, "fanout"), "fanout"), ch.Queue(name(t, "q")), ch.Queue(name(t, "other"))
		for _, key := range []string{"a", "b"} {
			ch.Bind(q, direct, key, nil)
			ch.Bind(q, fanout, key, nil)
		}
		ch.Bind(q, direct, "a", amqp091.Map{"another": true}) // different arguments make a separate binding
		ch.Bind(other, fanout, "", nil)
		ch.Confirm()
		ch.Put(direct, "a", "1")
		ch.Put(direct, "b", "2")
		ch.Put(direct, "A", "lost")
		ch.Put(direct, "", "lost")
		ch.Put(fanout, "whatever", "3")
		ch.Settled(1, 5)
		if got := ch.Drain(q); !slices.Equal(got, []string{"1", "2", "3"}) {
			t.Errorf("got %v, want [1 2 3]", got)
		}
		if got := ch.Drain(other); !slices.Equal(got, []string{"3"}) {
			t.Errorf("fanout-only queue: got %v, want [3]", got)
		}
		ch.Call(&amqp091.QueueUnbind{Queue: q, Exchange: direct, RoutingKey: "a"})
		ch.Put(direct, "a", "4") // the binding with arguments remains
		ch.Settled(6, 6)
		if got := ch.Drain(q); !slices.Equal(got, []string{"4"}) {
			t.Errorf("got %v, want [4]", got)
		}
	})
}

// topicKeys are the routing keys to test, and topics lists the keys that each pattern matches.
var topicKeys = []string{"", "a", "a.b", "a.c.b", "a..b", ".", "a.", ".a", "b", "a.x.y.b"}

var topics = map[string][]string{
	"#":     topicKeys,
	"*":     {"a", "b"},
	"a.*":   {"a.b", "a."},
	"a.#":   {"a", "a.b", "a.c.b", "a..b", "a.", "a.x.y.b"},
	"#.b":   {"a.b", "a.c.b", "a..b", "b", "a.x.y.b"},
	"a.*.b": {"a.c.b", "a..b"},
	"*.#":   topicKeys[1:],
	"*.*":   {"a.b", ".", "a.", ".a"},
	"a.#.b": {"a.b", "a.c.b", "a..b", "a.x.y.b"},
	"":      {""},
	"#.#":   topicKeys,
	"a..b":  {"a..b"},
	"a#":    {},
	"*a":    {},
}

func TestTopicWildcardsMatchKeys(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x := ch.Exchange(name(t, "x"), "topic")
		queue := func(pattern string) string { return name(t, "pattern "+pattern) }
		for pattern := range topics {
			ch.Bind(ch.Queue(queue(pattern)), x, pattern, nil)
		}
		ch.Confirm()
		for _, key := range topicKeys {
			ch.Put(x, key, key)
		}
		ch.Settled(1, uint64(len(topicKeys)))
		for pattern, want := range topics {
			if got := ch.Drain(queue(pattern)); !slices.Equal(got, want) {
				t.Errorf("%q matches %q, want %q", pattern, got, want)
			}
		}
	})
}

func TestHeadersExchangeMatchesCriteria(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x := ch.Exchange(name(t, "x"), "headers")
		messages := map[string]amqp091.Map{"none": nil, "a1": {"a": int32(1)}, "a1b2": {"a": int64(1), "b": int8(2), "c": "extra"}, "a text": {"a": "1"}, "a2": {"a": int32(2)},
			"x1": {"x-a": int32(1)}, "a1x1": {"a": int32(1), "x-a": int32(1)}, "b2": {"b": int32(2)}}
		for criteria, part := range map[string]struct {
			arguments amqp091.Map
			want      []string
		}{
			"default is all":    {amqp091.Map{"a": int32(1), "b": int32(2)}, []string{"a1b2"}},
			"all":               {amqp091.Map{"x-match": "all", "a": int32(1)}, []string{"a1", "a1b2", "a1x1"}},
			"any":               {amqp091.Map{"x-match": "any", "a": int32(1), "b": int32(2)}, []string{"a1", "a1b2", "a1x1", "b2"}},
			"all leaves x- out": {amqp091.Map{"x-match": "all", "a": int32(1), "x-a": int32(1)}, []string{"a1", "a1b2", "a1x1"}},
			"any leaves x- out": {amqp091.Map{"x-match": "any", "x-a": int32(1), "b": int32(2)}, []string{"a1b2", "b2"}},
			"all with x":        {amqp091.Map{"x-match": "all-with-x", "a": int32(1), "x-a": int32(1)}, []string{"a1x1"}},
			"any with x":        {amqp091.Map{"x-match": "any-with-x", "b": int32(2), "x-a": int32(1)}, []string{"a1b2", "x1", "a1x1", "b2"}},
			"void":              {amqp091.Map{"a": nil}, []string{"a1", "a1b2", "a text", "a2", "a1x1"}},
			"text":              {amqp091.Map{"a": "1"}, []string{"a text"}},
			"no criteria, all":  {amqp091.Map{"x-match": "all"}, []string{"none", "a1", "a1b2", "a text", "a2", "x1", "a1x1", "b2"}},
			"no arguments":      {nil, []string{"none", "a1", "a1b2", "a text", "a2", "x1", "a1x1", "b2"}},
			"no criteria, any":  {amqp091.Map{"x-match": "any"}, []string{}},
		} {
			q := ch.Queue(name(t, criteria))
			ch.Bind(q, x, "ignored", part.arguments)
			ch.Confirm()
			for text, headers := range messages {
				ch.PutWith(x, "k", text, amqp091.Properties{Headers: headers})
			}
			ch.Settled(1, uint64(len(messages)))
			got := ch.Drain(q)
			slices.Sort(got)
			slices.Sort(part.want)
			if !slices.Equal(got, part.want) {
				t.Errorf("%s: got %q, want %q", criteria, got, part.want)
			}
			ch.Leave()
			ch.Reopen()
			ch.Call(&amqp091.QueueDelete{Queue: q})
		}
	})
}

func TestInvalidXMatchIsRejected(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x, q := ch.Exchange(name(t, "x"), "headers"), ch.Queue(name(t, "q"))
		bind := func(v any) amqp091.Method {
			return &amqp091.QueueBind{Queue: q, Exchange: x, Arguments: table(t, amqp091.Map{"x-match": v})}
		}
		ch.Refused(bind("foo"), amqp091.PreconditionFailed, `Invalid x-match field value <<"foo">>; expected all, any, all-with-x, or any-with-x`)
		ch.Refused(bind(int32(1)), amqp091.PreconditionFailed, "Invalid x-match field type signedint (value 1); expected longstr")
	})
}

func TestExchangeCyclesDeliverOnce(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		a, b, c, q := ch.Exchange(name(t, "a"), "topic"), ch.Exchange(name(t, "b"), "fanout"), ch.Exchange(name(t, "c"), "direct"), ch.Queue(name(t, "q"))
		ch.BindExchange(b, a, "#")
		ch.BindExchange(c, b, "")
		ch.BindExchange(a, c, "k") // a cycle
		ch.BindExchange(a, a, "#") // a binding to itself
		for _, x := range []string{a, b, c} {
			ch.Bind(q, x, "k", nil)
		}
		ch.Confirm()
		ch.Put(a, "k", "m")
		ch.Settled(1, 1)
		d := ch.MustGet(q)
		if d.Exchange != a || d.Key != "k" {
			t.Errorf("got exchange %s and key %s, want those of the publish", d.Exchange, d.Key)
		}
		if more := ch.Drain(q); len(more) != 0 {
			t.Errorf("got %d duplicate messages", len(more))
		}
	})
}

// withAlternate declares exchange x with an alternate exchange and returns its name.
func withAlternate(ch *amqptest.Channel, x, kind, alternate string) string {
	ch.T.Helper()
	ch.Call(&amqp091.ExchangeDeclare{Exchange: x, Type: kind, Arguments: table(ch.T, amqp091.Map{"alternate-exchange": alternate})})
	return x
}

func TestAlternateExchangeGetsUnroutable(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		rest, q := ch.Queue(name(t, "rest")), ch.Queue(name(t, "q"))
		ae := ch.Exchange(name(t, "ae"), "fanout")
		ch.Bind(rest, ae, "", nil)
		x := withAlternate(ch, name(t, "x"), "direct", ae)
		lost := withAlternate(ch, name(t, "lost"), "direct", name(t, "none"))
		ch.Bind(q, x, "k", nil)
		ch.Confirm()
		ch.PutMandatory(x, "k", "matched")
		ch.PutMandatory(x, "else", "rest")
		if returned := ch.Settled(1, 2); len(returned) > 0 {
			t.Errorf("got unexpected %s", amqptest.Describe(returned[0].Method))
		}
		ch.PutMandatory(lost, "k", "lost")
		ch.Expect(amqp091.BasicReturnID)
		ch.Settled(3, 3)
		if got := ch.Drain(q); !slices.Equal(got, []string{"matched"}) {
			t.Errorf("got %v, want [matched]", got)
		}
		d := ch.MustGet(rest)
		if d.Text() != "rest" || d.Exchange != x || ch.Get(rest, true) != nil {
			t.Errorf("alternate exchange's queue: got %q from exchange %s, want only rest", d.Text(), d.Exchange)
		}
	})
}

func TestAlternateExchangesChainAndCyclesEnd(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		last, q := ch.Exchange(name(t, "last"), "fanout"), ch.Queue(name(t, "q"))
		ch.Bind(q, last, "", nil)
		x := last
		for i := range 5 {
			x = withAlternate(ch, fmt.Sprintf("%s.%d", name(t, "x"), i), "direct", x)
		}
		a := withAlternate(ch, name(t, "a"), "direct", name(t, "b")) // a cycle that reaches no queue
		withAlternate(ch, name(t, "b"), "direct", a)
		ch.Confirm()
		ch.PutMandatory(x, "k", "m")
		if others := ch.Settled(1, 1); len(others) > 0 {
			t.Error("a routed message was returned")
		}
		ch.PutMandatory(a, "k", "m")
		ch.Expect(amqp091.BasicReturnID)
		ch.Settled(2, 2)
		if got := ch.Drain(q); len(got) != 1 {
			t.Errorf("got %v, want one message", got)
		}
	})
}
