package expression

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

var stored, _ = amqp091.AppendProperties(nil, &amqp091.Properties{MessageID: "order-1", UserID: "ann", Headers: amqp091.Map{
	"n": int8(7), "big": int64(1<<53 + 1), "f": 2.5, "s": "it's 5%", "yes": true, "a [b]": "&p:x"}})

// evaluate returns "true", "false" or an error's text.
func evaluate(filters ...amqp10.Value) string {
	f, err := Compile(amqp10.List.Of(filters...))
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(f.Matches(stored))
}

func sql(source string) amqp10.Value {
	return amqp10.TypeSQLFilter.Describe(amqp10.String.Text(source))
}

var clauses = map[string][]string{
	"true": {"n = 7.0", "a.n >= 7 and n <= 7 AND n != 8", "1 + n * 2 - 3 - 2 = 10", "n / 2 = 3.5", "-n % 4 = -3", "f = 2.5E0",
		"big > 9007199254740992", "big * big > big", `s = 'it''s 5%' AND s = "it's 5%"`, "s LIKE '_t%5!%' ESCAPE '!'",
		"s > 'a'", "s <> 1", "yes", "n IN (1, 3 + 4)", "s NOT IN ('a')", "none IS NULL", "n IS NOT NULL", "none = 1 OR yes",
		"NOT (none = 1 AND FALSE)", "TRUE OR TRUE AND FALSE", "NOT n = 8", "[a [[b]]] NOT LIKE 'x'", "h.priority = 4",
		"properties.message_id LIKE 'order-%'", "p.user_id = 0x616E6E", "UTC() > 0", "\ufeffn = 7\r\n",
		"18446744073709551615 > 18446744073709551614"},
	"false": {"n", "N = 7", "n < 7", "none <> 1", "NOT none = 1", "none NOT IN (1)", "n NOT LIKE 'a'", "s > 1", "yes > FALSE",
		"NOT n / 0 = 1", "NOT f % 2 = 9", "NOT (none = 1 OR FALSE)"},
	"found the end":   {"", "n =", "(n", "n IN (1", "n IS NOT", "n NOT"},
	"a known field":   {"p.size = 1", "m.x = 1", "n = NULL", "é", "[a", "s = 0x1", "n = 1e999", "n == 1"},
	"an operator":     {"n 1", "1 < n < 9"},
	"closing quote":   {"s = 'a", "s LIKE n"},
	"character":       {"s LIKE 'a' ESCAPE ''", "s LIKE 'a!' ESCAPE '!'"},
	"200 tokens":      {strings.Repeat("(", 201)},
	"4096 characters": {strings.Repeat("a", 4097)},
}

func TestSQL(t *testing.T) {
	for want, list := range clauses {
		for _, source := range list {
			if got := evaluate(sql(source)); !strings.Contains(got, want) {
				t.Errorf("%.60q: got %s, want %s", source, got, want)
			}
		}
	}
}

func TestFieldFilters(t *testing.T) {
	s := amqp10.String.Text
	p := func(v ...amqp10.Value) amqp10.Value { return amqp10.TypePropertiesFilter.Describe(amqp10.Map.Of(v...)) }
	a := func(v ...amqp10.Value) amqp10.Value {
		return amqp10.TypeApplicationPropertiesFilter.Describe(amqp10.Map.Of(v...))
	}
	for i, c := range [][2]string{
		{"true", evaluate(p(s("message-id"), s("&p:order"), s("message-id"), s("&s:-1"), s("subject"), nil))},
		{"true", evaluate(a(s("n"), amqp10.Ulong.Number(7), s("a [b]"), s("&&p:x")), sql("yes"))},
		{"false", evaluate(p(s("subject"), s("&p:")))},
		{"false", evaluate(p(s("message-id"), s("order-1")), a(s("n"), s("7")))},
		{"unknown field", evaluate(p(s("colour"), nil))},
		{"type list", evaluate(a(s("n"), amqp10.List.Of()))},
		{"16 fields", evaluate(a(slices.Repeat([]amqp10.Value{s("n")}, 34)...))},
		{"repeated", evaluate(sql("yes"), sql("yes"))},
	} {
		if !strings.Contains(c[1], c[0]) {
			t.Errorf("case %d: got %s, want %s", i, c[1], c[0])
		}
	}
}

func TestLikeAgreesWithRegexp(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	random := func(alphabet string) (s string) {
		for range r.IntN(7) {
			s += string([]rune(alphabet)[r.IntN(4)])
		}
		return s
	}
	for range 3000 {
		prefix := strings.Repeat("a", 61*r.IntN(3)) // reaches the boundaries between words
		source, subject := prefix+random("aé%_"), prefix+random("aaé\n")
		want := regexp.MustCompile("(?s)^" + strings.NewReplacer("%", ".*", "_", ".").Replace(source) + "$").MatchString(subject)
		if p, _ := compileLike(source, -1); p.matches(subject) != want {
			t.Fatalf("%q LIKE %q: want %t", subject, source, want)
		}
	}
}

func FuzzFilter(f *testing.F) {
	for _, source := range clauses["true"] {
		f.Add(source)
	}
	f.Add(string(amqp10.List.Of(amqp10.TypePropertiesFilter.Describe(amqp10.Map.Of(amqp10.Symbol.Text("to"), nil)))))
	f.Fuzz(func(t *testing.T, source string) {
		if f, err := Compile([]byte(source)); err == nil {
			f.Matches(stored)
		}
		if evaluate(sql(source)) == "true" && evaluate(sql("NOT ("+source+")")) == "true" {
			t.Fatalf("%q and its negation are both true", source)
		}
	})
}
