package table

import (
	"bytes"
	"slices"
	"testing"
)

func TestParseAndAppendRoundTrip(t *testing.T) {
	encoded := AppendLong(AppendText(nil, "name", "value"), "count", -7)
	fields, ok := Parse(encoded, nil)
	if !ok || len(fields) != 2 {
		t.Fatalf("got %d fields, ok %t; want 2", len(fields), ok)
	}
	if got, ok := Find(fields, "count").Integer(); !ok || got != -7 {
		t.Errorf("count = %d, %t; want -7", got, ok)
	}
	if got := fields[1].Append(fields[0].Append(nil)); !bytes.Equal(got, encoded) {
		t.Errorf("re-encoded as %q, want %q", got, encoded)
	}
	if _, ok := Parse(encoded[:len(encoded)-1], nil); ok {
		t.Error("a truncated table was accepted")
	}
}

func TestSortedIgnoresFieldOrder(t *testing.T) {
	ab, ba := AppendText(AppendText(nil, "a", "1"), "b", "2"), AppendText(AppendText(nil, "b", "2"), "a", "1")
	if got := Sorted(ba); !bytes.Equal(got, ab) {
		t.Errorf("Sorted(%q) = %q, want %q", ba, got, ab)
	}
}

// sample has content type "a", delivery mode 2, priority 5 and expiration "100".
var sample = []byte("\x99\x00\x01a\x02\x05\x03100")

func TestEditsPreserveOtherProperties(t *testing.T) {
	p := WithHeaders(sample, AppendText(nil, "k", "v"))
	if ms, text, ok := Expiration(p); !ok || ms != 100 || text != "100" {
		t.Errorf("Expiration = %d, %q, %t; want 100", ms, text, ok)
	}
	p = WithoutExpiration(p)
	if _, _, ok := Expiration(p); ok {
		t.Error("the expiration was not removed")
	}
	if tag, value, ok := Header(p, "k"); !ok || tag != 'S' || string(value) != "v" {
		t.Errorf("Header = %c, %q, %t; want the string v", tag, value, ok)
	}
	if priority, ok := Priority(p); !ok || priority != 5 || IsTransient(p) {
		t.Errorf("got priority %d, %t and transient %t; want 5 and persistent", priority, ok, IsTransient(p))
	}
}

func TestCCAndBCC(t *testing.T) {
	cc := (&Field{Name: "CC", Tag: 'A', Value: []byte("S\x00\x00\x00\x01b")}).Append(nil)
	bcc := (&Field{Name: "BCC", Tag: 'A', Value: []byte("S\x00\x00\x00\x01cS\x00\x00\x00\x01a")}).Append(nil)
	p := WithHeaders(sample, slices.Concat(bcc, cc))
	if got, want := AppendCC([]string{"a"}, p), []string{"a", "b", "c"}; !slices.Equal(got, want) {
		t.Errorf("AppendCC = %q, want %q", got, want)
	}
	if got, want := WithoutBCC(p), WithHeaders(sample, cc); !bytes.Equal(got, want) {
		t.Errorf("WithoutBCC = %q, want %q", got, want)
	}
	if f := InvalidCC(p); f != nil {
		t.Errorf("InvalidCC = %v, want nil", f)
	}
	if InvalidCC(WithHeaders(sample, AppendText(nil, "CC", "q"))) == nil {
		t.Error("a CC header that is not an array was accepted")
	}
}

func TestTruncatedPropertiesAreTolerated(t *testing.T) {
	whole := WithHeaders(sample, AppendText(nil, "BCC", "v"))
	for n := range whole {
		p := whole[:n:n]
		if _, _, ok := Expiration(p); ok {
			t.Errorf("found an expiration in %q", p)
		}
		if got := WithoutExpiration(p); !bytes.Equal(got, p) {
			t.Errorf("WithoutExpiration(%q) = %q, want it unchanged", p, got)
		}
		Priority(p)
		IsTransient(p)
		Header(p, "BCC")
		WithoutBCC(p)
		WithHeaders(p, nil)
	}
}
