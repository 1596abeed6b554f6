package abuse

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// wrongLogin tries to log in with a password that is wrong, empty, very long or made of NUL bytes.
// The passwords are a fixed set, like those of misconfigured applications: a node throttles a
// repeated failure on its own, while new guesses would also delay the healthy clients, which have
// the same address and user.
func wrongLogin(ctx context.Context, from Client, address string) {
	c, err := from.open(ctx, address)
	if err != nil {
		return
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(2 * time.Second))
	passwords := []string{"wrong", "", "\x00\x00", string(bytes.Repeat([]byte{'x'}, 100<<10))}
	password := passwords[rand.IntN(len(passwords))]
	m := &amqp091.ConnectionStartOk{Mechanism: "PLAIN", Response: "\x00" + from.User + "\x00" + password, Locale: "en_US"}
	_, _ = c.Write(m.AppendFrame(append([]byte(nil), amqp091.ProtocolHeader[:]...), 0))
	_, _ = io.CopyN(io.Discard, c, 1<<20)
}

// frame encodes an AMQP frame of any type. The declared size need not match the payload.
func frame(kind byte, channel uint16, size uint32, payload []byte) []byte {
	b := binary.BigEndian.AppendUint16([]byte{kind}, channel)
	return append(append(binary.BigEndian.AppendUint32(b, size), payload...), 0xce)
}

func sizedFrame(kind byte, channel uint16, payload []byte) []byte {
	return frame(kind, channel, uint32(len(payload)), payload)
}

// publish returns a basic.publish frame for amq.fanout, without the content frames that must
// follow.
func publish() []byte {
	return (&amqp091.BasicPublish{Exchange: []byte("amq.fanout")}).AppendFrame(nil, 1)
}

// nested returns an AMQP field table that is nested depth levels deep.
func nested(depth int) []byte {
	var b []byte
	for range depth {
		b = append(binary.BigEndian.AppendUint32([]byte{1, 'k', 'F'}, uint32(len(b))), b...)
	}
	return binary.BigEndian.AppendUint32(nil, uint32(len(b)))
}

// protocolViolations generate input for a logged-in connection. Each breaks a different rule of
// AMQP.
var protocolViolations = []func() []byte{
	func() []byte { return frame(1, 1, 0xffffffff, nil) },
	func() []byte { return frame(3, 1, 10<<20, randomBytes(1000)) },
	func() []byte { return append(sizedFrame(1, 1, randomBytes(20))[:27], 0) }, // wrong frame-end byte
	func() []byte { return sizedFrame(byte(4+rand.IntN(200)), 1, randomBytes(20)) },
	func() []byte { return sizedFrame(8, 1, randomBytes(20)) }, // heartbeat with a payload
	func() []byte { return sizedFrame(1, 1, randomBytes(rand.IntN(4000))) },
	func() []byte { return sizedFrame(1, uint16(2+rand.IntN(60_000)), []byte{0, 60, 0, 40, 0, 0, 0, 0, 0}) },
	func() []byte { return sizedFrame(2, 1, randomBytes(14)) }, // content header without a method
	func() []byte { return sizedFrame(3, 1, randomBytes(14)) },
	func() []byte { return append(publish(), publish()...) },
	func() []byte { return append(publish(), amqp091.AppendHeader(nil, 1, 1<<63, nil)...) },
	func() []byte {
		return append(append(publish(), amqp091.AppendHeader(nil, 1, 5, nil)...), sizedFrame(3, 1, randomBytes(50))...)
	},
	func() []byte { // queue.declare with deeply nested arguments
		return sizedFrame(1, 1, append([]byte{0, 50, 0, 10, 0, 0, 1, 'q', 0}, nested(10_000)...))
	},
	func() []byte { return (&amqp091.BasicAck{DeliveryTag: rand.Uint64()}).AppendFrame(nil, 1) },
	func() []byte { // a burst of publishes to a missing exchange
		message := (&amqp091.BasicPublish{Exchange: []byte("none")}).AppendFrame(nil, 1)
		return bytes.Repeat(amqp091.AppendContent(message, 1, nil, randomBytes(100), 0), 500)
	},
}

// sendMalformed logs in and sends one of the protocolViolations.
func sendMalformed(ctx context.Context, from Client, address string) {
	c := login(ctx, from, address)
	if c == nil {
		return
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Second))
	_, _ = c.Write(protocolViolations[rand.IntN(len(protocolViolations))]())
	_, _ = io.CopyN(io.Discard, c, 1<<20)
}

// neverRead consumes from an exclusive queue and publishes 4 MiB to it, but never reads the
// deliveries or confirms.
func neverRead(ctx context.Context, from Client, address string) {
	c := login(ctx, from, address)
	if c == nil {
		return
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(2 * time.Second))
	queue := fmt.Sprintf("deaf-%x", rand.Uint64())
	if err := c.Call(1, &amqp091.QueueDeclare{Queue: queue, Exclusive: true}, amqp091.QueueDeclareOkID); err != nil {
		return
	}
	b := (&amqp091.BasicConsume{Queue: queue, NoAck: true}).AppendFrame(nil, 1)
	b = append(b, (&amqp091.ConfirmSelect{}).AppendFrame(nil, 1)...)
	message := (&amqp091.BasicPublish{RoutingKey: []byte(queue)}).AppendFrame(nil, 1)
	message = amqp091.AppendContent(message, 1, nil, randomBytes(10<<10), 131_072)
	_, _ = c.Write(b)
	for sent := 0; sent < 4<<20; sent += len(message) {
		if _, err := c.Write(message); err != nil {
			return
		}
	}
}

// churnChannels opens and closes channels without waiting for the replies.
func churnChannels(ctx context.Context, from Client, address string) {
	c := login(ctx, from, address)
	if c == nil {
		return
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(2 * time.Second))
	var b []byte
	for i := range 1000 {
		number := uint16(2 + i%100)
		b = (&amqp091.ChannelOpen{}).AppendFrame(b, number)
		b = (&amqp091.ChannelClose{ReplyCode: 200}).AppendFrame(b, number)
	}
	go func() { _, _ = c.Write(b) }()
	_, _ = io.CopyN(io.Discard, c, 20_000)
}

func login(ctx context.Context, from Client, address string) *clients.Raw {
	socket, err := from.open(ctx, address)
	if err != nil {
		return nil
	}
	c, err := clients.LoginAs(socket, from.User, from.Password)
	if err != nil {
		return nil
	}
	return c
}
