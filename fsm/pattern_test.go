package fsm

import (
	"encoding/binary"
	"slices"
	"testing"
)

func TestCompilePattern(t *testing.T) {
	p, err := CompilePattern(`^(?!amq\.)`)
	if err != nil || !p.MatchString("orders") || p.MatchString("amq.topic") {
		t.Errorf("the pattern does not exclude exactly the reserved prefix; error: %v", err)
	}
	if p, err := CompilePattern(`(a)\1`); p != nil || err == nil {
		t.Errorf("a back-reference compiled to %v, %v", p, err)
	}
}

func TestRoutingKeysInHeaders(t *testing.T) {
	array := func(name string, keys ...string) []byte {
		var elements []byte
		for _, key := range keys {
			elements = append(binary.BigEndian.AppendUint32(append(elements, 'S'), uint32(len(key))), key...)
		}
		field := append(append([]byte{byte(len(name))}, name...), 'A')
		return append(binary.BigEndian.AppendUint32(field, uint32(len(elements))), elements...)
	}
	for _, tc := range []struct {
		headers []byte
		want    []string
	}{
		{nil, nil},
		{encodeTable("other", "x"), nil},
		{encodeTable("other", "\x02CC"), nil},
		{array("CC", "b", "a"), []string{"a", "b"}},
		{array("BCC", "a"), []string{"a"}},
		{append(array("CC", "c", "a"), array("BCC", "a", "b")...), []string{"a", "b", "c"}},
	} {
		p := properties(tc.headers, 2)
		if got := RoutingKeysInHeaders(p); !slices.Equal(got, tc.want) {
			t.Errorf("headers %q: got %q, want %q", tc.headers, got, tc.want)
		}
		if tc.want == nil && testing.AllocsPerRun(10, func() { RoutingKeysInHeaders(p) }) > 0 {
			t.Errorf("headers %q: allocated without finding a key", tc.headers)
		}
	}
}
