package expression

import (
	"cmp"
	"math"
	"strings"

	"github.com/warrenmq/warren/protocol/amqp10"
)

type kind uint8

const (
	null kind = iota // also the logical value "unknown"
	boolean
	text
	integer
	fraction
)

// value is the result of a term. An integer has both its exact and its approximate value. One above
// math.MaxInt64 is a fraction that keeps its bits in exact, so that large identifiers stay distinct.
type value struct {
	kind   kind
	exact  int64
	approx float64
	text   string
}

func whole(n int64) value { return value{kind: integer, exact: n, approx: float64(n)} }

func unsigned(n uint64) value {
	if n > math.MaxInt64 {
		return value{kind: fraction, exact: int64(n), approx: float64(n)}
	}
	return whole(int64(n))
}

func approximate(f float64) value {
	if math.IsNaN(f) {
		return value{}
	}
	return value{kind: fraction, approx: f}
}

func truth(yes bool) value {
	if yes {
		return value{kind: boolean, exact: 1}
	}
	return value{kind: boolean}
}

func valueOf(v amqp10.Value) value {
	switch k, n := v.Kind(), v.Number(); {
	case k == amqp10.Bool:
		return truth(n != 0)
	case k == amqp10.Ulong:
		return unsigned(n)
	case v.IsInteger() || k == amqp10.Timestamp || k == amqp10.Char:
		return whole(int64(n))
	case k == amqp10.Float:
		return approximate(float64(math.Float32frombits(uint32(n))))
	case k == amqp10.Double:
		return approximate(math.Float64frombits(n))
	case v.Bytes() != nil:
		return value{kind: text, text: string(v.Bytes())}
	}
	return value{}
}

// compare applies =, <>, <, <=, > or >=. Values of different types are unequal and unordered.
func compare(op string, a, b value) value {
	order := cmp.Or(cmp.Compare(a.approx, b.approx), strings.Compare(a.text, b.text))
	switch {
	case a.kind == null || b.kind == null:
		return value{}
	case min(a.kind, integer) != min(b.kind, integer), a.kind == boolean && op != "=" && op != "<>":
		return truth(op == "<>")
	case order == 0 && a.kind == b.kind:
		order = cmp.Compare(a.exact, b.exact)
	}
	return truth(strings.IndexByte(op, "<=>"[order+1]) >= 0)
}

// calculate applies +, -, *, / or %. A quotient, and an integer that would overflow, is approximate.
func calculate(op string, a, b value) value {
	integers := a.kind == integer && b.kind == integer
	var r value
	switch {
	case a.kind < integer || b.kind < integer:
		return r
	case op == "+":
		r.exact, r.approx = a.exact+b.exact, a.approx+b.approx
	case op == "-":
		r.exact, r.approx = a.exact-b.exact, a.approx-b.approx
	case op == "*":
		r.exact, r.approx = a.exact*b.exact, a.approx*b.approx
	case b.approx == 0 || op == "%" && !integers:
		return r
	case op == "/":
		return approximate(a.approx / b.approx)
	default:
		return whole(a.exact % b.exact)
	}
	if integers && math.Abs(float64(r.exact)-r.approx) < 1<<62 {
		return whole(r.exact)
	}
	return approximate(r.approx)
}

// connect applies AND or OR in three-valued logic.
func connect(op string, a, b value) value {
	switch decisive := truth(op == "OR"); {
	case a == decisive || b == decisive:
		return decisive
	case a.kind == boolean && b.kind == boolean:
		return a
	}
	return value{}
}

func negate(t term) term {
	return func(m *message) value {
		if v := t(m); v.kind == boolean {
			return truth(v.exact == 0)
		}
		return value{}
	}
}
