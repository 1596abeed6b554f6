package amqp_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
)

// Direct replies bypass the log, so the native client must not upload a large one in parts.
func TestLargeDirectReplyFromNativeClient(t *testing.T) {
	n := start(t, server.Config{NativeAddr: "127.0.0.1:0"})
	asks := amqptest.Dial(t, n.AMQPAddr()).Channel(1)
	q := asks.Queue("q")
	consumeReplies(asks)
	to := replyTo(request(asks, asks, q))
	c, err := client.Dial(t.Context(), []string{n.NativeAddr()})
	noError(t, err)
	defer c.Close(t.Context())
	ch, err := c.Channel(t.Context())
	noError(t, err)
	body := bytes.Repeat([]byte("0123456789abcdef"), 200_000)
	for range 2 {
		if ok, err := ch.Publish(t.Context(), "", to, client.Message{Body: body}); err != nil || ok.Routed != 1 {
			t.Fatalf("publish: got %+v, %v; want 1 routed", ok, err)
		}
		if r := asks.Deliver(); r.Text() != string(body) {
			t.Fatalf("sent a reply of %d bytes, got %d", len(body), len(r.Text()))
		}
		tx := ch.Tx()
		tx.Publish("", to, client.Message{Body: body})
		if routed, err := tx.Commit(t.Context()); err != nil || routed[0] != 1 {
			t.Fatalf("commit: got %v, %v; want 1 routed", routed, err)
		}
		asks.Deliver()
	}
	if _, err = ch.Publish(t.Context(), "", to, client.Message{Body: make([]byte, 20<<20)}); !errors.Is(err, client.ErrContentTooLarge) {
		t.Fatal(err)
	}
}
