package shovel

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

func digestOf(t *testing.T, p amqp091.Properties) uint64 {
	t.Helper()
	properties, err := amqp091.AppendProperties(nil, &p)
	if err != nil {
		t.Fatal(err)
	}
	return digest(&message{routingKey: "key", properties: properties, checksum: checksum(0, []byte("body"))})
}

// Positions and cursors store digests, so a changed one would make shovels read their streams again.
func TestDigestIsStable(t *testing.T) {
	const stored = 0x800000006266522d
	p := amqp091.Properties{MessageID: "id", CorrelationID: "c", Timestamp: time.Unix(1_700_000_000, 0),
		Headers: amqp091.Map{"n": int32(7), "text": "t"}}
	if got := digestOf(t, p); got != stored {
		t.Errorf("the digest is %#x, want %#x", got, uint64(stored))
	}
	p.DeliveryMode, p.Headers["n"], p.Headers["x-added"], p.Headers["list"] = 2, int64(7), "x", []any{1}
	if got := digestOf(t, p); got != stored {
		t.Errorf("after a broker's conversions, the digest is %#x, want %#x", got, uint64(stored))
	}
}
