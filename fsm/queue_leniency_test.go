package fsm

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// Old log entries must replay with the results that they had.
func TestLeniencyStartsAtLevel3(t *testing.T) {
	declare := func(name string, arguments ...any) Command {
		return PutQueue{Vhost: 1, Name: name, Durable: true, Arguments: encodeTable(arguments...)}
	}
	operator := catchAll(encodeTable("queue-version", int32(2)))
	operator.Operator = true
	for _, level := range []uint16{2, 3} {
		for i, c := range []Command{
			declare("new", "x-queue-type", "classic", "x-consumer-timeout", int32(1)),
			declare("new", "x-consumer-timeout", "1"),
			declare("new", "x-queue-type", "undefined"),
			declare("new", "x-queue-master-locator", int32(1)),
			declare("old", "x-consumer-timeout", int32(1)),
			declare("old", "x-delivery-limit", int32(1)),
			catchAll(encodeTable("federation-upstream", "u")),
			catchAll(encodeTable("message-ttl", int64(table.MaxExpiration+1))),
			operator,
		} {
			w := newHarness(t)
			w.do(append(raiseTo(level), declare("old"))...)
			w.is(fmt.Sprintf("command %d is accepted at level %d", i, level), w.one(c).Code == OK, level == 3)
		}
	}
}

func TestInvalidRetryArgumentsAreRefused(t *testing.T) {
	w := newHarnessAt(t, feature.LenientDeclare)
	for argument, value := range map[string]any{"x-delayed-retry-type": "sometimes", "x-delayed-retry-min": int32(-1),
		"x-delayed-retry-max": "5s", "x-delayed-retry-multiplier": int32(0)} {
		w.is(argument, w.one(durableQueue("q", argument, value)).Code, PreconditionFailed)
	}
}

func TestLongPolicyPeriodsActAsTheLongestOne(t *testing.T) {
	w := newHarness(t)
	w.do(append(raiseTo(3), catchAll(encodeTable("message-ttl", int64(math.MaxInt64), "expires", int64(math.MaxInt64))))...)
	rules := stateOf(w.Machine).queues[w.typedQueue("q", "")].rules
	w.is("periods", []int64{rules.TTL, rules.Expires}, []int64{table.MaxExpiration, table.MaxExpiration})
}

func TestIgnoredArgumentsAreNamed(t *testing.T) {
	w := newHarness(t)
	w.do(raiseTo(3)...)
	w.one(PutQueue{Vhost: 1, Name: "old", Arguments: encodeTable("x-consumer-timeout", int32(5))})
	for _, c := range []struct {
		queue     string
		arguments []byte
		want      string
	}{
		{"new", encodeTable("x-consumer-timeout", "5"), ""},
		{"new", encodeTable("x-consumer-timeout", "5s"), "invalid arg 'x-consumer-timeout'"},
		{"old", encodeTable("x-consumer-timeout", "5"), ""},
		{"old", nil, ""},
		{"old", encodeTable("x-consumer-timeout", int32(6)), "received '6' but current is '5'"},
		{"old", encodeTable("x-delivery-limit", int32(6)), "inequivalent arg 'x-delivery-limit'"},
	} {
		r := w.CheckIgnoredArguments(&PutQueue{Vhost: 1, Name: c.queue, Arguments: c.arguments})
		if (r.Code == OK) != (c.want == "") || !strings.Contains(r.Message, c.want) {
			t.Errorf("%s with %q: got %q, want %q", c.queue, c.arguments, r.Message, c.want)
		}
	}
}
