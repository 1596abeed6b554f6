package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// slowConn delays each read and write by slowStep, and reads at most slowBytes at a time. For
// comparison, the fake broker's heartbeat interval is one second.
type slowConn struct{ net.Conn }

const (
	slowBytes = 1000
	slowStep  = 100 * time.Millisecond
)

func (s slowConn) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b[:min(len(b), slowBytes)])
	time.Sleep(slowStep)
	return n, err
}

func (s slowConn) Write(b []byte) (int, error) {
	time.Sleep(slowStep)
	return s.Conn.Write(b)
}

// setupSlow is like setup, but connects through a slowConn.
func setupSlow(t *testing.T) (context.Context, *fake, *Connection, *Channel) {
	f := startFake(t, 0)
	ctx, c, ch := connect(t, f, WithDialer(func(ctx context.Context, node string) (net.Conn, error) {
		conn, err := f.pipe(ctx, node)
		return slowConn{conn}, err
	}))
	return ctx, f, c, ch
}

// Every received byte must count as a heartbeat, not only a complete frame.
func TestLargeMessageArrivesOverASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, _, ch := setupSlow(t)
		f.mu.Lock()
		f.queues["q"] = []native.Delivery{{Queue: "q", Body: make([]byte, 50*slowBytes)}}
		f.mu.Unlock()
		if d, err := ch.Get(ctx, "q", false); err != nil || d.epoch != 1 {
			t.Fatal(d, err)
		}
	})
}

// Deliveries that the application has not yet taken from an AutoAck consumer must not delay the
// responses that arrive after them.
func TestSlowConsumerDoesNotStallConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 3 * autoAckBuffer / 2
		ctx, f, _, ch := setup(t, 0)
		f.fill("q", count)
		s, err := ch.Consume(ctx, "q", ConsumeOptions{AutoAck: true})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute / 4) // this idle period must not cause a heartbeat timeout
		for i := range count {
			if i%1000 == 0 {
				if _, err := ch.Publish(ctx, "", "elsewhere", Message{AllowUnroutable: true}); err != nil {
					t.Fatal(err)
				}
			}
			if d := <-s.Deliveries(); string(d.Body) != strconv.Itoa(i) || d.epoch != 1 {
				t.Fatalf("delivery %d is %q, over connection %d", i, d.Body, d.epoch)
			}
		}
	})
}

// If Cancel returns before the broker has answered, deliveries still in flight to that consumer
// must not reach a new consumer with the same tag.
func TestTagIsReusableAfterAbandonedCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, _, ch := setupSlow(t)
		f.mu.Lock()
		f.queues["old"] = []native.Delivery{{Queue: "old", Body: make([]byte, 5*slowBytes)}}
		f.queues["new"] = []native.Delivery{{Queue: "new"}}
		f.mu.Unlock()
		s, err := ch.Consume(ctx, "old", ConsumeOptions{Tag: "t"})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Cancel(cancelledContext()); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		if s, err = ch.Consume(ctx, "new", ConsumeOptions{Tag: "t"}); err != nil {
			t.Fatal(err)
		}
		if d := <-s.Deliveries(); d.Queue != "new" {
			t.Errorf("got a delivery from queue %s, want new", d.Queue)
		}
		if d, err := ch.Get(ctx, "old", true); d == nil || err != nil {
			t.Error("the old consumer's message was not requeued:", d, err)
		}
	})
}

func TestAbandonedGetRequeuesMessage(t *testing.T) {
	for _, autoAck := range []bool{false, true} {
		t.Run(fmt.Sprintf("autoAck %v", autoAck), func(t *testing.T) { testAbandonedGet(t, autoAck) })
	}
}

func testAbandonedGet(t *testing.T, autoAck bool) {
	synctest.Test(t, func(t *testing.T) {
		ctx, _, _, ch := setupSlow(t)
		if _, err := ch.Publish(ctx, "", "q", Message{}); err != nil {
			t.Fatal(err)
		}
		// Let the context expire after the request arrives, but before its response does.
		short, cancel := context.WithTimeout(ctx, slowStep*3/2)
		defer cancel()
		if _, err := ch.Get(short, "q", autoAck); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		time.Sleep(5 * slowStep)
		if d, err := ch.Get(ctx, "q", false); d == nil || err != nil || d.epoch != 1 {
			t.Fatal("the message was not requeued:", d, err)
		}
	})
}

// Ack must return even if the network connection is lost before the acknowledgement and the
// channel's close are sent.
func TestAckReturnsAfterChannelCloseAndLinkLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, _, ch := setupSlow(t)
		if _, err := ch.Publish(ctx, "", "q", Message{}); err != nil {
			t.Fatal(err)
		}
		d, err := ch.Get(ctx, "q", false)
		if err != nil {
			t.Fatal(err)
		}
		// Keep the client's writer goroutine busy, so that the ack stays unsent.
		if _, err := ch.PublishAsync(ctx, "", "q", Message{}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		acked := make(chan error, 1)
		go func() { acked <- d.Ack(ctx) }()
		synctest.Wait()
		if err := ch.Close(cancelledContext()); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		f.dropAll()
		if err := <-acked; !errors.Is(err, ErrStaleDelivery) && !errors.Is(err, ErrOutcomeUnknown) {
			t.Fatal(err)
		}
	})
}
