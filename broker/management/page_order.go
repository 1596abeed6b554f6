package management

import (
	"cmp"
	"reflect"
	"strings"
)

// keyKind orders values of different types.
type keyKind uint8

const (
	missingKind keyKind = iota // absent, null, or without an order, such as an object
	numberKind
	textKind
)

// sortKey is the value of the field by which a list is sorted. The zero value is a missing one.
type sortKey struct {
	kind   keyKind
	number float64
	exact  uint64 // the bits of an integer that number may have rounded; otherwise 0
	text   string
}

func (a *sortKey) compare(b *sortKey) int {
	switch {
	case a.kind != b.kind:
		return cmp.Compare(a.kind, b.kind)
	case a.kind == textKind:
		return strings.Compare(a.text, b.text)
	}
	return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(a.exact, b.exact))
}

func textKey(text string) sortKey { return sortKey{kind: textKind, text: text} }

func floatKey(x float64) sortKey { return sortKey{kind: numberKind, number: x} }

func integerKey[N int64 | uint64](n N) sortKey {
	const maxExact = 1 << 53
	key := floatKey(float64(n))
	if key.number >= maxExact || key.number <= -maxExact {
		key.exact = uint64(n)
	}
	return key
}

func boolKey(b bool) sortKey {
	if b {
		return floatKey(1)
	}
	return floatKey(0)
}

// keyOf returns the key of a field's value, which may also be of a named type.
func keyOf(value any) sortKey {
	if list, ok := value.([]string); ok {
		return textKey(strings.Join(list, "\x00"))
	}
	switch v := reflect.ValueOf(value); {
	case v.CanInt():
		return integerKey(v.Int())
	case v.CanUint():
		return integerKey(v.Uint())
	case v.CanFloat():
		return floatKey(v.Float())
	case v.Kind() == reflect.Bool:
		return boolKey(v.Bool())
	case v.Kind() == reflect.String:
		return textKey(v.String())
	}
	return sortKey{}
}
