package wire

import (
	"bytes"
	"math"
	"strings"
	"testing"
)

func TestUintRoundTrip(t *testing.T) {
	for _, v := range []uint64{0, 127, 128, 255, 256, 1<<16 - 1, 1 << 16, 1<<32 - 1, 1 << 32, math.MaxUint64} {
		b := AppendUint(nil, v)
		if got := UintSize(v); got != len(b) {
			t.Errorf("UintSize(%d) = %d, want %d", v, got, len(b))
		}
		d := NewDecoder(b)
		if got := d.Uint(); got != v || d.Failed() || d.Len() != 0 {
			t.Errorf("%d decoded as %d, failed %t, %d bytes left", v, got, d.Failed(), d.Len())
		}
	}
}

func TestLengthPrefixedRoundTrip(t *testing.T) {
	for _, n := range []int{0, 15, 16, 31, 32, 255, 256, 1<<16 - 1, 1 << 16} {
		s := strings.Repeat("x", n)
		b := AppendBin(AppendString(nil, s), []byte(s))
		if got := StringSize(n) + BinSize(n); got != len(b) {
			t.Errorf("length %d: sizes add up to %d, want %d", n, got, len(b))
		}
		d := NewDecoder(AppendArray(b, n))
		if d.Str() != s || !bytes.Equal(d.Bin(), []byte(s)) || d.Array() != uint64(n) || d.Failed() || d.Len() != 0 {
			t.Errorf("length %d did not round-trip", n)
		}
	}
}

func TestDecoderRejectsInvalidInput(t *testing.T) {
	for name, c := range map[string]struct {
		input string
		read  func(*Decoder)
	}{
		"long form of a small integer": {"\xcc\x7f\x01", func(d *Decoder) { d.Uint() }},
		"long form of a short string":  {"\xd9\x01x\x01", func(d *Decoder) { d.Str() }},
		"long form of a short array":   {"\xdc\x00\x01\x01", func(d *Decoder) { d.Array() }},
		"truncated bin":                {"\xc4\x05abc", func(d *Decoder) { d.Bin() }},
		"wrong array length":           {"\x92\x01", func(d *Decoder) { d.ExpectArray(3) }},
		"integer instead of a boolean": {"\x01\x01", func(d *Decoder) { d.Bool() }},
		"more than 32 bits":            {"\xcf\x00\x00\x00\x01\x00\x00\x00\x00", func(d *Decoder) { d.Uint32() }},
	} {
		d := NewDecoder([]byte(c.input))
		c.read(&d)
		if !d.Failed() {
			t.Errorf("%s: decoding succeeded", name)
		}
		if got := d.Uint(); got != 0 {
			t.Errorf("%s: the next read returned %d, want 0", name, got)
		}
	}
}
