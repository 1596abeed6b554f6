package amqp10

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func unhex(s string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		panic(err)
	}
	return b
}

// render describes a value, whatever its encoding.
func render(v Value) string {
	var parts []string
	for e := range v.Elements() {
		parts = append(parts, render(e))
	}
	for key, e := range v.Pairs() {
		parts = append(parts, render(key), render(e))
	}
	switch descriptor, content := v.Unwrap(); {
	case descriptor != nil:
		return "@" + render(descriptor) + " " + render(content)
	case v.Kind() >= List:
		return fmt.Sprint(v.Kind().String(), parts)
	case v.Kind() >= UUID:
		return fmt.Sprintf("%s:%s", v.Kind(), v.Bytes())
	}
	return fmt.Sprintf("%s:%d", v.Kind(), int64(v.Number()))
}

var encodings = map[string][]string{
	"boolean:1":                    {"41", "56 01"},
	"boolean:0":                    {"42", "56 00"},
	"uint:0":                       {"43", "52 00", "70 00000000"},
	"ulong:255":                    {"53 ff", "80 00000000000000ff"},
	"int:-2":                       {"54 fe", "71 fffffffe"},
	"long:-2":                      {"55 fe", "81 fffffffffffffffe"},
	"decimal:0":                    {"74 01020304", "84 0102030405060708"},
	"string:a":                     {"a1 01 61", "b1 00000001 61"},
	"list[]":                       {"45", "c0 01 00", "d0 00000004 00000000"},
	"map[symbol:a null:0]":         {"c1 05 02 a30161 40", "d1 00000008 00000002 a30161 40"},
	"array[]":                      {"e0 01 00", "e0 02 00 a3"},
	"array[boolean:1 boolean:1]":   {"e0 02 02 41", "e0 04 02 56 01 01", "f0 00000008 00000002 005301 41"},
	"array[list[] list[uint:0]]":   {"e0 07 02 c0 0100 020143"},
	"@ulong:1 @symbol:a binary:ab": {"00 5301 00 a30161 a0026162"},
}

func TestEveryEncodingOfAValueIsAccepted(t *testing.T) {
	for want, list := range encodings {
		for _, encoded := range list {
			v, rest, err := Split(unhex(encoded + "ff"))
			if err != nil || len(rest) != 1 || render(v) != want {
				t.Errorf("%s: got %s, rest %x, %v; want %s", encoded, render(v), rest, err, want)
			}
		}
	}
}

func nested(depth int) (v Value) {
	for range depth {
		v = List.Of(v)
	}
	return v
}

func TestInvalidValuesAreRefused(t *testing.T) {
	if _, _, err := Split(nested(maxDepth)); err != nil {
		t.Error(err)
	}
	for encoded, cause := range map[string]string{
		"b0 ffffffff": "truncated", "d0 00000005 ffffffff 40": "truncated", "f0 00000006 ffffffff 50 00": "truncated",
		"f0 00000005 ffffffff 40": "zero width", "c1 02 01 40": "without a value", "c0 03 01 40 40": "1 bytes follow",
		"ff": "constructor 0xff", strings.Repeat("00", 1<<20): "nested", hex.EncodeToString(nested(maxDepth + 1)): "nested",
		"e0 3e 14 e0" + strings.Repeat("02ff40", 20): "zero width",
	} {
		if _, _, err := Split(unhex(encoded)); !strings.Contains(fmt.Sprint(err), cause) {
			t.Errorf("%.40s: got %v, want %q", encoded, err, cause)
		}
	}
}

// randomValue returns a value of a kind, and how render must describe it.
func randomValue(r *rand.Rand, k Kind, depth int) (Value, string) {
	switch {
	case k == Null || k == Decimal || depth == 0 && k > Map:
		return Null.Number(0), "null:0"
	case k < UUID:
		unused := 64 - 8*width(kinds[k].codes[0])
		n := r.Uint64() >> unused >> (r.IntN(2) * r.IntN(64))
		if k >= Byte && k <= Long {
			n = uint64(int64(n) << unused >> unused)
		} else if k == Bool {
			n &= 1
		}
		return k.Number(n), fmt.Sprintf("%s:%d", k, int64(n))
	case k < List:
		s := fmt.Sprintf("%016x", r.Uint64())
		if k != UUID {
			s = strings.Repeat(s, 17)[:[]int{0, 3, 255, 256}[r.IntN(4)]]
		}
		return k.Text(s), k.String() + ":" + s
	case k == Described:
		d := r.Uint64N(1000)
		v, text := randomValue(r, Null+Kind(r.IntN(int(Described))), depth-1)
		return Descriptor(d).Describe(v), fmt.Sprintf("@ulong:%d %s", d, text)
	}
	n, of := 2*r.IntN(depth+1), Binary+Kind(r.IntN(5))
	elements, texts := make([]Value, n), make([]string, n)
	for i := range n {
		if k != Array {
			of = Null + Kind(r.IntN(int(Described)))
		}
		elements[i], texts[i] = randomValue(r, of, depth-1)
	}
	if k == Array {
		return of.Array(elements...), fmt.Sprint(k.String(), texts)
	}
	return k.Of(elements...), fmt.Sprint(k.String(), texts)
}

func TestValuesRoundTrip(t *testing.T) {
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 0))
		encoded, want := randomValue(r, Null+Kind(seed%uint64(Described)), 4)
		if v, _, err := Split(encoded); err != nil || !bytes.Equal(v, encoded) || render(v) != want {
			t.Fatalf("seed %d: got %s, %v; want %s", seed, render(v), err, want)
		}
		if _, _, err := Split(encoded[:r.IntN(len(encoded))]); err == nil {
			t.Fatalf("seed %d: a truncated value was accepted", seed)
		}
	}
}

func FuzzValue(f *testing.F) {
	for _, list := range encodings {
		for _, encoded := range list {
			f.Add(unhex(encoded))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		v, rest, err := Split(b)
		if err != nil {
			return
		}
		if unchecked, _ := next(b); len(unchecked) != len(b)-len(rest) || render(List.Of(v)) != "list["+render(v)+"]" {
			t.Fatalf("validation and decoding disagree about %x", b)
		}
	})
}
