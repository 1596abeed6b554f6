package route

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/base/table/tabletest"
	"github.com/warrenmq/warren/fsm/internal/rules/route/routetest"
)

var encodeTable, properties = tabletest.Encode, tabletest.Properties

type binding struct {
	arguments []byte
	criteria  *Criteria[*binding]
	at        Positions
}

func (b *binding) Positions() *Positions { return &b.at }

// matching returns the ascending InSource positions of the bindings that match a message.
func matching(index *HeadersIndex[*binding], properties []byte) (positions []int) {
	var m Matcher[*binding]
	m.ParseHeaders(properties)
	m.MatchHeaders(index, func(list List[*binding]) {
		for _, b := range list {
			positions = append(positions, b.at[InSource])
		}
	})
	slices.Sort(positions)
	return slices.Compact(positions)
}

// headersMatch reports whether an index with one binding routes a message.
func headersMatch(arguments, properties []byte) bool {
	var index HeadersIndex[*binding]
	index.Add(new(binding), arguments)
	return len(matching(&index, properties)) > 0
}

func TestHeadersMatching(t *testing.T) {
	one, two := encodeTable("a", "1"), encodeTable("a", "1", "b", "2", "x-c", "3")
	for _, c := range []struct {
		arguments, headers []byte
		want               bool
	}{
		{nil, nil, true}, {encodeTable("x-match", "all"), two, true}, {encodeTable("x-match", "any"), two, false}, {encodeTable("x-match", "any"), nil, false},
		{encodeTable("a", "1"), one, true}, {encodeTable("a", "1", "b", "2"), one, false}, {encodeTable("a", "1", "b", "2"), two, true},
		{encodeTable("a", "2"), one, false}, {encodeTable("a", "1"), nil, false},
		{encodeTable("x-match", "any", "a", "0", "b", "2"), two, true}, {encodeTable("x-match", "any", "a", "0", "b", "0"), two, false},
		{encodeTable("x-match", "all", "a", "1", "x-c", "0"), two, true}, {encodeTable("x-match", "any", "a", "0", "x-c", "3"), two, false},
		{encodeTable("x-match", "all-with-x", "a", "1", "x-c", "3"), two, true}, {encodeTable("x-match", "all-with-x", "a", "1", "x-c", "0"), two, false},
		{encodeTable("x-match", "any-with-x", "a", "0", "x-c", "3"), two, true}, {encodeTable("x-match", "any-with-x", "x-c", "0"), two, false},
		{encodeTable("a", nil), one, true}, {encodeTable("b", nil), one, false}, {encodeTable("a", nil), encodeTable("a", int32(7)), true},
		{encodeTable("a", "1"), encodeTable("a", nil), false}, {encodeTable("a", nil), encodeTable("a", nil), true},
		{encodeTable("n", int32(5)), encodeTable("n", int64(5)), true}, {encodeTable("n", int8(5)), encodeTable("n", int64(5)), true},
		{encodeTable("n", int64(1<<40)), encodeTable("n", int32(0)), false}, {encodeTable("n", int32(-1)), encodeTable("n", int8(-1)), true},
		{encodeTable("n", int32(1)), encodeTable("n", "1"), false}, {encodeTable("n", "1"), encodeTable("n", int32(1)), false},
		{encodeTable("n", int32(1)), encodeTable("n", true), false}, {encodeTable("t", true), encodeTable("t", true), true}, {encodeTable("t", true), encodeTable("t", false), false},
		// The value 1.0 as a float matches 1.0 as a double, but not the integer 1.
		{[]byte("\x01ff\x3f\x80\x00\x00"), []byte("\x01fd\x3f\xf0\x00\x00\x00\x00\x00\x00"), true},
		{[]byte("\x01ff\x3f\x80\x00\x00"), encodeTable("f", int32(1)), false},
		{[]byte("\x01nu\xff\xff"), encodeTable("n", int32(65535)), true}, {[]byte("\x01ns\xff\xff"), encodeTable("n", int32(-1)), true},
	} {
		if problem := ArgumentsProblem(c.arguments); problem != "" {
			t.Fatal(problem)
		}
		if got := headersMatch(c.arguments, properties(c.headers, 2)); got != c.want {
			t.Errorf("%q matches %q: %v", c.arguments, c.headers, got)
		}
	}
}

func TestHeadersCompareEveryPairOfValuesLikeTheNaiveMatcher(t *testing.T) {
	for _, mode := range []string{"all", "any"} {
		for _, want := range routetest.EncodedValues {
			for _, have := range routetest.EncodedValues {
				arguments := append(encodeTable("x-match", mode), "\x01h"+want...)
				message := properties([]byte("\x01h"+have), 2)
				if got := headersMatch(arguments, message); got != routetest.HeadersMatch(arguments, message) {
					t.Errorf("%s of %q matches %q: %v", mode, want, have, got)
				}
			}
		}
	}
}

// FuzzHeadersIndex adds one binding and its variations, each without one field, among random ones,
// and compares the matches before and after it removes half of them.
func FuzzHeadersIndex(f *testing.F) {
	f.Add(uint64(0), encodeTable("a", nil, "a", int8(1), "b", "1"), encodeTable("a", int64(1), "b", "1", "a", "2"))
	f.Add(uint64(1), encodeTable("x-match", "any-with-x", "x-a", true, "", nil), []byte("\x03x-at\x02\x01bS\x00"))
	f.Fuzz(func(t *testing.T, seed uint64, arguments, fields []byte) {
		random := rand.New(rand.NewPCG(seed, 1))
		d, message := routetest.NewTables(random.IntN), properties(fields, 2)
		all := [][]byte{arguments}
		parsed, _ := table.Parse(arguments, nil)
		for omitted := range min(len(parsed), 20) {
			var variation []byte
			for _, field := range slices.Delete(slices.Clone(parsed), omitted, omitted+1) {
				variation = field.Append(variation)
			}
			all = append(all, variation, d.Arguments(), append(d.Fields(2), variation...))
		}
		var index HeadersIndex[*binding]
		var list List[*binding]
		for _, arguments := range all {
			b := &binding{arguments: arguments}
			b.criteria = index.Add(b, arguments)
			if b.criteria != nil {
				list.Add(b, InSource)
			}
		}
		for len(list) > 0 {
			var want []int
			for i, b := range list {
				if routetest.HeadersMatch(b.arguments, message) {
					want = append(want, i)
				}
			}
			if got := matching(&index, message); !slices.Equal(got, want) {
				t.Fatalf("bindings %v match, want %v", got, want)
			}
			for keep := len(list) / 2; len(list) > keep; {
				b := list[random.IntN(len(list))]
				index.Remove(b, b.criteria)
				list.Remove(b, InSource)
			}
		}
		if left, err := index.Verify(nil); left != 0 || err != nil {
			t.Fatalf("%d bindings are left, error %v", left, err)
		}
	})
}
