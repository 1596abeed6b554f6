package redrive

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func FuzzFirstDeath(f *testing.F) {
	f.Add([]byte{0, 0})
	properties, _ := amqp091.AppendProperties(nil,
		&amqp091.Properties{Headers: amqp091.Map{"x-first-death-queue": "q", "x-first-death-reason": "expired",
			"x-death": []any{amqp091.Map{"queue": "q", "reason": "expired", "count": int64(2),
				"routing-keys": []any{"k"}}}}})
	f.Add(properties)
	f.Fuzz(func(t *testing.T, p []byte) {
		if first, ok := FirstDeath(p); !ok && first.hasKey ||
			len(first.Queue)+len(first.Exchange)+len(first.key) > 3*fsm.MaxNameBytes {
			t.Fatalf("unexpected origin: %+v", first)
		}
		CountDeaths(p)
	})
}
