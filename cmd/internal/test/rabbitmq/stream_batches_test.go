//go:build rabbitmq

package rabbitmq

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
)

// TestCompressedBatches migrates streams of which RabbitMQ delivers only a part over AMQP. It has its
// own server, because the stream plugin changes how every stream is counted.
func TestCompressedBatches(t *testing.T) {
	t.Parallel()
	address, err := loopback.Addresses(1)
	must(t, err)
	node, err := systems.StartManagedRabbitMQ(t.Context(), os.Getenv("RABBITMQ_SCRIPTS"), "stream.listeners.tcp.1 = "+address[0])
	must(t, err)
	defer node.Stop()
	rabbit, w := newBroker(t, node.AMQP, node.HTTP), startWarren(t, 1)
	await(t, "the port for streams", func() bool {
		var overview struct{ Listeners []struct{ Protocol string } }
		_ = rabbit.api.Get(t.Context(), adminapi.Path("overview"), &overview)
		for _, l := range overview.Listeners {
			if l.Protocol == "stream" {
				return true
			}
		}
		return false
	})
	fill := func(vhost, stream string, entries ...[]byte) {
		rabbit.put(t, `{}`, "vhosts", vhost)
		rabbit.put(t, `{"durable": true, "arguments": {"x-queue-type": "stream"}}`, "queues", vhost, stream)
		publishEntries(t, address[0], vhost, stream, entries)
	}
	migrate := func(vhost string, status int, flags ...string) string {
		return w.run(t, status, append([]string{"migrate", "--from", "http://guest:guest@" + rabbit.http, "--only-vhost", vhost}, flags...)...)
	}
	fill("hidden", "middle", oneMessage, subBatch(t, 98, true), oneMessage)
	fill("hidden", "start", subBatch(t, 50, true), oneMessage)
	fill("unreadable", "end", oneMessage, subBatch(t, 9, true))
	fill("visible", "plain", oneMessage, subBatch(t, 98, false), oneMessage)

	wantText(t, migrate("visible", 0, "--yes"), "moved 100 messages")
	if rabbit.isRabbitMQ3(t) {
		wantText(t, migrate("hidden", 1, "--yes"), "reads a compressed sub-batch")
		fill("stalled", "middle", oneMessage, subBatch(t, 98, true), oneMessage)
		wantText(t, migrate("stalled", 1, "--yes", "--stall-timeout=3s"), "compressed sub-batches", "left at the source")
		return
	}
	wantText(t, migrate("hidden", 0, "--dry-run"), "compressed sub-batches", "sequences of publishers")
	for range 2 { // the second run has nothing to copy
		wantText(t, migrate("hidden", 1, "--yes"), `98 of queue "middle"`, `50 of queue "start"`, "148 are missing",
			"skipped these offsets")
	}
	wantText(t, migrate("unreadable", 1, "--yes"), "ends with a compressed sub-batch")
}

// testStreamSegments copies a stream in which RabbitMQ has used an offset of each segment for itself.
func testStreamSegments(t *testing.T, rabbit *broker) {
	const vhost, count = "segments", 40
	rabbit.put(t, `{}`, "vhosts", vhost)
	ch, w := rabbit.channel(t, "guest", "guest", vhost), startWarren(t, 1)
	_, err := ch.QueueDeclare("log", true, false, false, false,
		amqp.Table{"x-queue-type": "stream", "x-stream-max-segment-size-bytes": int64(1000)})
	must(t, err)
	for n := range count {
		appendNumbered(t, ch, "", "log", n, n+1)
	}
	output := w.run(t, 0, "migrate", "--from", "http://guest:guest@"+rabbit.http, "--only-vhost", vhost, "--yes")
	wantText(t, output, "moved 40 messages")
	if strings.Contains(output, "compressed") {
		t.Errorf("a source without the stream plugin gets a warning of compression:\n%s", output)
	}
	copied := replayUntil(t, w.channel(t, "guest", "guest", vhost), "log", count-1)
	if last := copied[count-1].Headers["x-stream-offset"]; last == int64(count-1) {
		t.Error("the stream has no gaps")
	}
}

// oneMessage is an entry of the stream protocol: a length, and an AMQP 1.0 data section.
var oneMessage = []byte("\x00\x00\x00\x06\x00\x53\x75\xa0\x01x")

// subBatch returns an entry with several messages.
func subBatch(t *testing.T, count int, compressed bool) []byte {
	plain := bytes.Repeat(oneMessage, count)
	kind, data := uint8(0x80), plain
	if compressed {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		_, _ = z.Write(plain) // Close reports a failure
		must(t, z.Close())
		kind, data = 0x90, b.Bytes()
	}
	return streamFields(t, kind, uint16(count), uint32(len(plain)), uint32(len(data)), data)
}

// streamFields encodes numbers, raw bytes and strings as the stream protocol does.
func streamFields(t *testing.T, fields ...any) (b []byte) {
	for _, field := range fields {
		if text, ok := field.(string); ok {
			b, field = binary.BigEndian.AppendUint16(b, uint16(len(text))), []byte(text)
		}
		var err error
		b, err = binary.Append(b, binary.BigEndian, field)
		must(t, err)
	}
	return b
}

// publishEntries publishes as guest over the stream protocol. Each entry is confirmed before the next is
// sent, and so gets a chunk of its own.
func publishEntries(t *testing.T, address, vhost, stream string, entries [][]byte) {
	const declarePublisher, publish, confirm, properties, handshake, authenticate, tune, open = 1, 2, 3, 17, 18, 19, 20, 21
	const response, version, request, publisher, login = 0x8000, uint16(1), uint32(1), uint8(0), "\x00guest\x00guest"
	c, err := net.Dial("tcp", address)
	must(t, err)
	defer c.Close()
	must(t, c.SetDeadline(time.Now().Add(patience)))
	exchange := func(key uint16, fields []any, answers ...uint16) {
		body := streamFields(t, fields...)
		_, err := c.Write(streamFields(t, uint32(len(body)+4), key, version, body))
		must(t, err)
		for _, want := range answers {
			var head struct {
				Size uint32
				Key  uint16
			}
			must(t, binary.Read(c, binary.BigEndian, &head))
			_, err := io.CopyN(io.Discard, c, int64(head.Size)-2)
			must(t, err)
			if head.Key != want {
				t.Fatalf("command %d got the answer %#x, want %#x", key, head.Key, want)
			}
		}
	}
	exchange(properties, []any{request, uint32(0)}, response|properties)
	exchange(handshake, []any{request}, response|handshake)
	exchange(authenticate, []any{request, "PLAIN", uint32(len(login)), []byte(login)}, response|authenticate, tune)
	exchange(tune, []any{uint32(1 << 20), uint32(0)})
	exchange(open, []any{request, vhost}, response|open)
	exchange(declarePublisher, []any{request, publisher, "", stream}, response|declarePublisher)
	for id, entry := range entries {
		exchange(publish, []any{publisher, uint32(1), uint64(id), entry}, confirm)
	}
}
