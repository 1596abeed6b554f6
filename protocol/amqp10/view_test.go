package amqp10

import (
	"encoding/base64"
	"encoding/json"
	"math"
	"strings"
	"testing"
	"unicode/utf8"
)

func valueSection(v Value) string { return string(TypeAMQPValue.Describe(v)) }

// viewCases maps bodies to the format and content of their view, or to "" if they have none.
var viewCases = map[string]string{
	valueSection(String.Text("grüße")): "text grüße",
	valueSection(Binary.Text("\xff")):  "base64 /w==",
	valueSection(nil):                  "json null",

	valueSection(Map.Of(Symbol.Text("é\"\n\x00"), List.Of(), Long.Number(1), Map.Of())):          `json {"é\"\n\u0000":[],"1":{}}`,
	valueSection(List.Of(Ulong.Number(math.MaxUint64), Long.Number(math.MaxUint64))):             "json [18446744073709551615,-1]",
	valueSection(List.Of(Double.Number(math.Float64bits(math.NaN())), Float.Number(0x3dcccccd))): `json ["NaN",0.1]`,
	valueSection(List.Of(Char.Number('x'), Binary.Text("a"), Timestamp.Number(0))):               `json ["x","YQ==","1970-01-01T00:00:00Z"]`,

	valueSection(UUID.Text("0123456789abcdef")):                                        `json "30313233-3435-3637-3839-616263646566"`,
	valueSection(TypeError.Describe(Symbol.Array(Symbol.Text("a"), Symbol.Text("b")))): `json ["a","b"]`,

	"\x00\xa3\x11amqp:amqp-value:*\x41":                      "json true",
	"\x00Su\xa0\x01a\x00Su\xa0\x01b\x00Sx\xc1\x01\x00":       "text ab",
	"\x00Sv\xc0\x02\x01\x41\x00Sv\x45\x00Sv\xc0\x02\x01\x42": "json [true,false]",

	"plain":                  "",
	"\x00Sw\xa1\x05abc":      "", // cut off
	"\x00Sw\x41\x00Sw\x41":   "", // two values
	"\x00Sw\xc1\x02\x01\x41": "", // a key without a value
	"\x00Sw\xc0\x09\x01\x41": "", // a wrong size
}

func TestViewBody(t *testing.T) {
	for body, want := range viewCases {
		got := ""
		if v := ViewBody([]byte(body), false, 1000); v != nil {
			got = v.Format + " " + v.Content
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", body, got, want)
		}
	}
}

func TestViewOfABeginning(t *testing.T) {
	body := []byte(valueSection(Map.Of(String.Text("größe"), List.Of(Long.Number(1000), String.Text("€€")))))
	const whole = `{"größe":[1000,"€€"]}`
	check := func(v *BodyView) {
		t.Helper()
		if v == nil || !v.Truncated || v.Format != "json" || !strings.HasPrefix(whole, v.Content) {
			t.Errorf("got %+v, want a beginning of %s", v, whole)
		}
	}
	for n := 4; n < len(body); n++ {
		check(ViewBody(body[:n], true, 1000))
	}
	for limit := range len(whole) {
		check(ViewBody(body, false, limit))
	}
}

func TestViewIsBounded(t *testing.T) {
	keys := String.Text(`"`)
	for range 60 {
		keys = Map.Of(keys, nil)
	}
	for name, value := range map[string]Value{"nested keys": keys, "4 billion nulls": Value("\xf0\x00\x00\x00\x05\xff\xff\xff\xff\x40")} {
		body := []byte(valueSection(value))
		if v := ViewBody(body, false, math.MaxInt); !v.Truncated || len(v.Content) > maxViewBytes(len(body)) {
			t.Errorf("%s: %d bytes, truncated: %v", name, len(v.Content), v.Truncated)
		}
	}
	if ViewBody([]byte("\x00Sw"+strings.Repeat("\xc0\xff\x01", 1000)), true, math.MaxInt) != nil {
		t.Error("1,000 nested lists have a view")
	}
}

func FuzzViewBody(f *testing.F) {
	for body := range viewCases {
		f.Add([]byte(body), false, uint16(1000))
	}
	f.Fuzz(func(t *testing.T, b []byte, partial bool, limit uint16) {
		if text := Value(b).JSON(); !json.Valid(text) {
			t.Errorf("invalid JSON: %q", text)
		}
		switch v := ViewBody(b, partial, int(limit)); {
		case v == nil:
			if IsBody(b, true) {
				t.Error("a valid body has no view")
			}
		case !utf8.ValidString(v.Content), len(v.Content) > base64.StdEncoding.EncodedLen(int(limit)),
			v.Format == "json" && !v.Truncated && !json.Valid([]byte(v.Content)):
			t.Errorf("invalid view: %+v", v)
		}
	})
}
