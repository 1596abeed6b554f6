package streamarg

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

func encode(t testing.TB, m amqp091.Map) amqp091.Table {
	b, err := amqp091.AppendMap(nil, m)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func withHeaders(t testing.TB, m amqp091.Map) amqp091.PropertyBytes {
	return amqp091.PropertyBytes(nil).AppendWithField(nil, encode(t, m))
}

func TestOffsetArgument(t *testing.T) {
	for want, values := range map[Position][]any{
		{kind: next}:                          {"next", "NEXT"},
		{kind: last}:                          {"last", []byte("last")},
		{atOffset, 0}:                         {"first", int8(0), int64(-5)},
		{atOffset, math.MaxInt64}:             {int64(math.MaxInt64)},
		{atAge, 90_000}:                       {"90s"},
		{atTime, 7000}:                        {time.Unix(7, 0)},
		{atTime, math.MaxInt64 / 1000 * 1000}: {time.Unix(math.MaxInt64/2, 0)},
	} {
		for _, v := range values {
			if o, err := Parse(encode(t, amqp091.Map{OffsetName: v})); err != nil || o.Start != want {
				t.Errorf("%v: got %v, %v; want %v", v, o.Start, err, want)
			}
		}
	}
}

func TestInvalidArgumentsNameTheirCause(t *testing.T) {
	for cause, arguments := range map[string]amqp091.Map{
		`{longstr,<<"3">>}`:                  {OffsetName: "3"},
		`<<"a\nb">>`:                         {OffsetName: "a\nb"},
		"{unacceptable_type,bool}":           {OffsetName: true},
		"x-stream-cursor: expected a string": {CursorName: int32(1)},
		"1 to 255 bytes":                     {CursorName: ""},
		"expected a boolean":                 {MatchUnfilteredName: "true"},
		"at least one value":                 {FilterName: []any{}},
		"or an array of strings":             {FilterName: []any{"a", int32(1)}},
		"at most 4096 values":                {FilterName: slices.Repeat([]any{""}, maxFilterValues+1)},
		"expected a byte array":              {ExpressionName: "a"},
		"32768 bytes":                        {ExpressionName: make([]byte, maxExpressionBytes+1)},
		"65536 bytes":                        {FilterName: strings.Repeat("v", maxFilterBytes+1)},
	} {
		if _, err := Parse(encode(t, arguments)); !strings.Contains(fmt.Sprint(err), cause) {
			t.Errorf("got %v, want an error with %q", err, cause)
		}
	}
}

func TestFilterIsExact(t *testing.T) {
	for _, unfiltered := range []bool{false, true} {
		o, err := Parse(encode(t, amqp091.Map{FilterName: []any{"b", "a"}, MatchUnfilteredName: unfiltered}))
		if err != nil {
			t.Fatal(err)
		}
		for value, want := range map[any]bool{"a": true, "b": true, "A": false, "ab": false, "": false, int32(1): unfiltered} {
			if got := o.Filter.Matches(withHeaders(t, amqp091.Map{filterHeader: value})); got != want {
				t.Errorf("%+v matches %q: got %t", o.Filter, value, got)
			}
		}
		if got := o.Filter.Matches(nil); got != unfiltered {
			t.Errorf("%+v matches a message without headers: got %t", o.Filter, got)
		}
	}
}

func TestOffsetHeaderReplacesThePublishers(t *testing.T) {
	for _, before := range []amqp091.PropertyBytes{nil, {0, 0}, withHeaders(t, amqp091.Map{OffsetName: "mine", "k": "v"})} {
		after := amqp091.PropertyBytes(AppendWithOffset(nil, before, 8))
		v, _ := after.Headers().Lookup(OffsetName)
		if offset, _ := v.Int(); offset != 7 || after.Check() != nil || len(after) > len(before)+OffsetBytes {
			t.Errorf("%q became %q", before, after)
		}
	}
}

func FuzzParsePosition(f *testing.F) {
	for text, want := range map[string]Position{" First\r\n": {kind: atOffset}, "12": {atOffset, 12}, "2h": {atAge, 7_200_000},
		"1970-01-01t01:00:01.5+01:00": {atTime, 1500}} {
		if got, err := ParsePosition(text); err != nil || got != want {
			f.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
		f.Add(text)
	}
	f.Add("-1")
	f.Add("9223372036854775808")
	f.Fuzz(func(t *testing.T, text string) {
		if p, err := ParsePosition(text); err == nil && p.kind != atTime && p.value < 0 {
			t.Errorf("%q is %v", text, p)
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(encode(f, amqp091.Map{OffsetName: "1h", CursorName: "c", FilterName: []any{"a"}, MatchUnfilteredName: true})))
	f.Add([]byte(encode(f, amqp091.Map{OffsetName: time.Unix(1, 0), FilterName: "a"})))
	f.Fuzz(func(t *testing.T, arguments []byte) {
		if o, err := Parse(arguments); err == nil && (o.Start.value < 0 || !slices.IsSorted(o.Filter.Values)) {
			t.Errorf("got %+v", o)
		}
	})
}

func TestExpressionIsCopiedAndChangesTheFingerprint(t *testing.T) {
	const emptyList = "\x45"
	arguments := encode(t, amqp091.Map{ExpressionName: []byte(emptyList)})
	o, err := Parse(arguments)
	name := Find(arguments)
	clear(arguments)
	if err != nil || name != ExpressionName || string(o.Filter.Expression) != emptyList {
		t.Fatalf("got %+v, %v and the name %q", o, err, name)
	}
	const released = 0xcbf29ce484222325 // the fingerprint of no filter
	if with, without := o.Filter.Fingerprint(), new(Filter).Fingerprint(); with == released || without != released {
		t.Errorf("got the fingerprints %x with an expression and %x without", with, without)
	}
}
