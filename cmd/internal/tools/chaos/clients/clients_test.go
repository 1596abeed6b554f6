package clients

import (
	"context"
	"net"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// startNode runs a node until the test ends.
func startNode(t *testing.T) *server.Server {
	node, err := server.New(server.Config{NativeAddr: "127.0.0.1:0", AMQPAddr: "127.0.0.1:0", Cluster: cluster.Config{DataDir: t.TempDir(), DiskTimeout: time.Minute, BootstrapExpect: 1,
		RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"}})
	proctest.Must(t, err)
	proctest.Serve(t, node.Run)
	return node
}

// An AMQP broker reports an invalid publish or acknowledgement by closing the channel. The session
// must not mistake that for a lost connection.
func TestAMQPChannelErrorIsReported(t *testing.T) {
	a := &AMQP{Dial: new(net.Dialer).DialContext, URLs: []string{"amqp://guest:guest@" + startNode(t).AMQPAddr() + "/"}, Heartbeat: time.Minute}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := a.Open(ctx, "c", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(ctx)
	if _, done, err := s.DeclareQueue(ctx, Queue{Name: "q"}); !done || err != nil {
		t.Fatal(done, err)
	}
	pending, ok := s.Publish(ctx, Publish{Exchange: "none"})
	if !ok {
		t.Fatal("Publish reported that the session has ended")
	}
	if outcome, err := pending.Wait(ctx); outcome != Unknown || err == nil {
		t.Errorf("publish to a missing exchange: got %v, %v; want Unknown and an error", outcome, err)
	}
	unknown := &Delivery{}
	acknowledge := func() {
		ch, err := s.(*amqp).channel(forConsuming, nil)
		if err != nil {
			t.Fatal(err)
		}
		unknown.raw = amqp091.Delivery{Acknowledger: ch.Channel, DeliveryTag: 7}
		s.Settle(unknown, Ack)
	}
	c, err := s.Consume(ctx, "q", 1)
	if err != nil {
		t.Fatal(err)
	}
	acknowledge()
	if d, err := c.Next(ctx); d != nil || err == nil {
		t.Errorf("Next after an invalid acknowledgement: got %v, %v; want an error", d, err)
	}
	acknowledge()
	for err = error(nil); err == nil && ctx.Err() == nil; {
		_, err = s.Get(ctx, "q")
	}
	if err == nil {
		t.Error("Get returned no error after an invalid acknowledgement")
	}
}

// A native session survives a lost connection, and Lost counts that session once.
func TestNativeCountsLostConnections(t *testing.T) {
	n := &Native{Dial: new(net.Dialer).DialContext, Servers: []string{startNode(t).NativeAddr()}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := n.Open(ctx, "c", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(ctx)
	for i := range int64(3) {
		if _, done, err := s.DeclareQueue(ctx, Queue{Name: "q"}); !done || err != nil || n.Lost() != min(i, 1) {
			t.Errorf("DeclareQueue = %t, %v; after %d broken connections, Lost = %d", done, err, i, n.Lost())
		}
		s.Break()
	}
}

// INTERNAL_ERROR from Warren is expected only for a corrupt queue. Other brokers may send it during
// any fault.
func TestAMQPUnexpectedErrors(t *testing.T) {
	for _, c := range []struct {
		code     int
		reason   string
		external bool
		expected bool
	}{
		{amqp091.InternalError, "INTERNAL_ERROR - no such file", false, false},
		{amqp091.InternalError, "INTERNAL_ERROR - queue 'q' in vhost '/' is corrupt: a checksum is wrong", false, true},
		{amqp091.InternalError, "INTERNAL_ERROR", true, true},
		{amqp091.ConnectionForced, "CONNECTION_FORCED", false, true},
		{amqp091.NotFound, "NOT_FOUND", true, false},
	} {
		err := (&amqp{external: c.external}).unexpected(&amqp091.Error{Code: c.code, Reason: c.reason, Server: true})
		if c.expected != (err == nil) {
			t.Errorf("%d %s (external broker: %t): got %v", c.code, c.reason, c.external, err)
		}
	}
}
