package clients

import (
	"context"
	"net"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
)

// startNode runs a node until the test ends.
func startNode(t *testing.T) *server.Server {
	node, err := server.New(server.Config{NativeAddr: "127.0.0.1:0", AMQPAddr: "127.0.0.1:0", Cluster: cluster.Config{DataDir: t.TempDir(), DiskTimeout: time.Minute, BootstrapExpect: 1,
		RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- node.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return node
}

// TestAnAMQPRefusalIsNoLostConnection: the broker can only close the channel.
func TestAnAMQPRefusalIsNoLostConnection(t *testing.T) {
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
		t.Fatal("the session has ended")
	}
	if outcome, err := pending.Wait(ctx); outcome != Unknown || err == nil {
		t.Errorf("a publish to no exchange: %v, %v", outcome, err)
	}
	unknown := &Delivery{}
	acknowledge := func() {
		ch, err := s.(*amqp).channel(forConsuming, nil)
		if err != nil {
			t.Fatal(err)
		}
		unknown.own = amqp091.Delivery{Acknowledger: ch.Channel, DeliveryTag: 7}
		s.Settle(unknown, Ack)
	}
	c, err := s.Consume(ctx, "q", 1)
	if err != nil {
		t.Fatal(err)
	}
	acknowledge()
	if d, err := c.Next(ctx); d != nil || err == nil {
		t.Errorf("a consumer whose acknowledgement was refused: %v, %v", d, err)
	}
	acknowledge()
	for err = error(nil); err == nil && ctx.Err() == nil; {
		_, err = s.Get(ctx, "q")
	}
	if err == nil {
		t.Error("a client whose acknowledgement was refused gets messages as if nothing had happened")
	}
}

// TestALostConnectionIsCounted although the session goes on.
func TestALostConnectionIsCounted(t *testing.T) {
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
			t.Errorf("%t, %v; after %d lost connections, %d sessions have lost one", done, err, i, n.Lost())
		}
		s.Break()
	}
}

// TestWarrenHasNoInternalErrors but for a damage that it is about to repair; another broker may have them while it is harmed.
func TestWarrenHasNoInternalErrors(t *testing.T) {
	for _, c := range []struct {
		code     int
		reason   string
		foreign  bool
		foreseen bool
	}{
		{amqp091.InternalError, "INTERNAL_ERROR - no such file", false, false},
		{amqp091.InternalError, "INTERNAL_ERROR - queue 'q' in vhost '/' is damaged: a checksum is wrong", false, true},
		{amqp091.InternalError, "INTERNAL_ERROR", true, true},
		{amqp091.ConnectionForced, "CONNECTION_FORCED", false, true},
		{amqp091.NotFound, "NOT_FOUND", true, false},
	} {
		err := (&amqp{foreign: c.foreign}).unforeseen(&amqp091.Error{Code: c.code, Reason: c.reason, Server: true})
		if c.foreseen != (err == nil) {
			t.Errorf("%d %s, of another broker %t: %v", c.code, c.reason, c.foreign, err)
		}
	}
}
