package reserved

import (
	"bytes"
	"testing"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// withHeaders returns properties with values before and after the named headers.
func withHeaders(names ...string) []byte {
	var headers []byte
	for _, name := range names {
		headers, _ = amqp091.AppendField(headers, name, []byte("a value of "+name))
	}
	return amqp091.PropertyBytes(nil).AppendWith(nil, amqp091.PropertyContentType, []byte("text/plain")).
		AppendWith(nil, amqp091.PropertyHeaders, headers).AppendWith(nil, amqp091.PropertyPriority, []byte{0})
}

func TestStripRemovesEveryOccurrence(t *testing.T) {
	for _, c := range [][2][]byte{
		{withHeaders(AMQP10), withHeaders()},
		{withHeaders(AMQP10Modified, AMQP10), withHeaders()},
		{withHeaders("z", AMQP10, "a", AMQP10Modified, AMQP10, "z"), withHeaders("z", "a", "z")},
	} {
		if got := Strip(c[0]); !bytes.Equal(got, c[1]) {
			t.Errorf("got %q, want %q", got, c[1])
		}
	}
}

func TestStripReturnsOtherPropertiesWithoutAllocating(t *testing.T) {
	emptyTable := []byte{0x20, 0, 0, 0, 0, 0}
	for _, p := range [][]byte{nil, emptyTable, withHeaders(), withHeaders("a"), withHeaders(AMQP10 + "0")} {
		var got []byte
		if n := testing.AllocsPerRun(10, func() { got = Strip(p) }); n != 0 || !bytes.Equal(got, p) {
			t.Errorf("%q became %q with %v allocations", p, got, n)
		}
	}
}

func FuzzStrip(f *testing.F) {
	f.Add(withHeaders("a", AMQP10, AMQP10Modified))
	f.Fuzz(func(t *testing.T, p []byte) {
		before := amqp091.PropertyBytes(bytes.Clone(p))
		got := amqp091.PropertyBytes(Strip(p))
		if !bytes.Equal(p, before) || before.Check() == nil && got.Check() != nil {
			t.Fatalf("the input %q is now %q, and the result %q", before, p, got)
		}
		for name := range got.Headers().All() {
			if Is(name) {
				t.Errorf("%s remains", name)
			}
		}
	})
}

func BenchmarkStrip(b *testing.B) {
	for name, p := range map[string][]byte{"none": withHeaders(), "reserved": withHeaders("a", AMQP10),
		"ordinary": withHeaders("traceparent", "x-tenant", "x-retries", "id", "task")} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				Strip(p)
			}
		})
	}
}
