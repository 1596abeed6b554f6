package client

import (
	"testing"

	"github.com/warrenmq/warren/protocol/native"
)

func ordinaryMessage() Message {
	return Message{Expiration: "5000", Headers: map[string]any{"tenant": "a", "attempt": 1, "x-delay": "5000"}}
}

func TestOrdinaryValuesAreNotCopied(t *testing.T) {
	m, scratch := ordinaryMessage(), make([]byte, 0, 256)
	p := native.Properties{Expiration: m.Expiration, Headers: m.Headers}
	want := testing.AllocsPerRun(100, func() { _, _ = native.AppendProperties(scratch, &p) })
	if got := testing.AllocsPerRun(100, func() { _, _ = m.properties(scratch) }); got > want {
		t.Errorf("got %v allocations, want the encoder's %v", got, want)
	}
}

func BenchmarkProperties(b *testing.B) {
	for name, m := range map[string]Message{"none": {}, "ordinary": ordinaryMessage()} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for scratch := make([]byte, 0, 256); b.Loop(); {
				_, _ = m.properties(scratch)
			}
		})
	}
}
