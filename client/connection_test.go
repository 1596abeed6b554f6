package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/warrenmq/warren/protocol/native"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func setup(t *testing.T, nodes int, opts ...Option) (context.Context, *fake, *Connection, *Channel) {
	t.Helper()
	f := startFake(t, nodes)
	ctx, c, ch := connect(t, f, opts...)
	return ctx, f, c, ch
}

// connect dials the fake cluster's last node, opens a channel and declares the queue q.
func connect(t *testing.T, f *fake, opts ...Option) (context.Context, *Connection, *Channel) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	if len(f.listeners) == 0 { // no listeners: the test runs in virtual time
		opts = append([]Option{WithDialer(f.pipe)}, opts...)
	}
	addrs := f.addrs()
	c, err := Dial(ctx, addrs[len(addrs)-1:], opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.shutdown(ErrClosed) })
	ch, err := c.Channel(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.DeclareQueue(ctx, Queue{Name: "q"}); err != nil {
		t.Fatal(err)
	}
	return ctx, c, ch
}

func TestFindsTheLeaderThroughAFollower(t *testing.T) {
	ctx, f, c, ch := setup(t, 3)
	if c.Leader() != f.addrs()[0] {
		t.Fatalf("connected to %s, want node 0", c.Leader())
	}
	f.lead(1)
	if r, err := ch.Publish(ctx, "", "q", Message{Body: []byte("x")}); err != nil || r.Routed != 1 {
		t.Fatal(r, err)
	}
	if c.Leader() != f.addrs()[1] {
		t.Fatalf("connected to %s, want node 1", c.Leader())
	}
}

// Dial must report the leader's rejection, not the followers' less informative redirects.
func TestDialReturnsLeaderRejection(t *testing.T) {
	f := startFake(t, 3)
	f.noVhost = true
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for range 20 { // vary the order of the responses
		if _, err := Dial(ctx, f.addrs()); !errors.Is(err, ErrNotAllowed) {
			t.Fatal(err)
		}
	}
}

// Rule 5: publishes take effect once and in order despite lost responses, leader changes and
// retryable rejections.
func TestRule5PublishesTakeEffectOnceInOrder(t *testing.T) {
	for _, code := range []uint16{0, native.NotLeader, native.NoLeader, native.LeadershipLost, native.Overloaded} {
		t.Run(fmt.Sprint(code), func(t *testing.T) {
			ctx, f, c, ch := setup(t, 3)
			var confirms []*Confirm
			for i := range 1000 {
				switch i {
				case 100, 500, 900:
					f.mu.Lock()
					f.loseAfter = 20
					f.afterLoss = func() { f.leader = (f.leader + 1) % 3 }
					f.mu.Unlock()
				case 300:
					f.mu.Lock()
					f.refuse, f.refuseCode = 1_000_000, code
					if code == 0 {
						f.refuse = 0
					}
					f.afterLoss = nil
					f.mu.Unlock()
				case 400:
					f.mu.Lock()
					f.refuse = 0
					f.mu.Unlock()
				}
				confirm, err := ch.PublishAsync(ctx, "", "q", Message{Body: fmt.Appendf(nil, "%d", i)})
				if err != nil {
					t.Fatal(err)
				}
				confirms = append(confirms, confirm)
			}
			for i, confirm := range confirms {
				if r, err := confirm.Wait(ctx); err != nil || r.Routed != 1 {
					t.Fatal(i, r, err)
				}
			}
			if err := c.Close(ctx); err != nil {
				t.Fatal(err)
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			if len(f.order) != 1000 || len(f.queues["q"]) != 1000 || !slices.IsSorted(f.order) {
				t.Fatalf("%d publishes applied, %d queued, in order: %v; want 1000 in order", len(f.order), len(f.queues["q"]), slices.IsSorted(f.order))
			}
		})
	}
}

func TestWithoutDeduplicationReportsUnknownOutcome(t *testing.T) {
	ctx, f, _, ch := setup(t, 1, WithoutDeduplication())
	f.mu.Lock()
	f.loseAfter = 1
	f.mu.Unlock()
	if _, err := ch.Publish(ctx, "", "q", Message{}); !errors.Is(err, ErrOutcomeUnknown) {
		t.Fatal(err)
	}
}

func TestConsumerResumesAfterFailover(t *testing.T) {
	ctx, f, _, ch := setup(t, 3)
	s, err := ch.Consume(ctx, "q", ConsumeOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 50 {
		if _, err := ch.Publish(ctx, "", "q", Message{Body: fmt.Appendf(nil, "%d", i), Headers: map[string]any{"n": int64(i)}}); err != nil {
			t.Fatal(err)
		}
	}
	acked := map[string]bool{}
	var stale *Delivery
	for d, err := range s.All(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		if len(acked) == 10 && stale == nil {
			stale = d
			f.lead(1)
			if _, err := ch.Publish(ctx, "", "q", Message{Body: []byte("last")}); err != nil {
				t.Fatal(err)
			}
			if err := d.Ack(ctx); !errors.Is(err, ErrStaleDelivery) {
				t.Fatal(err)
			}
			continue
		}
		if err := d.Ack(ctx); err != nil && !errors.Is(err, ErrStaleDelivery) && !errors.Is(err, ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		if acked[string(d.Body)] = true; len(acked) == 51 {
			break
		}
	}
}

func TestLargeBodiesAndGet(t *testing.T) {
	ctx, _, _, ch := setup(t, 1)
	body := bytes.Repeat([]byte("0123456789"), 300_000)
	if _, err := ch.Publish(ctx, "", "q", Message{Body: body}); err != nil {
		t.Fatal(err)
	}
	d, err := ch.Get(ctx, "q", false)
	if err != nil || !bytes.Equal(d.Body, body) {
		t.Fatal(len(d.Body), err)
	}
	if err := d.Ack(ctx); err != nil {
		t.Fatal(err)
	}
	if d, err := ch.Get(ctx, "q", false); d != nil || err != nil {
		t.Fatal(d, err)
	}
}

// An oversized frame must fail in the client, or the broker would close every network connection
// that carried it.
func TestOversizedFrameIsRejectedLocally(t *testing.T) {
	ctx, _, _, ch := setup(t, 1)
	large := map[string]any{"x": strings.Repeat("x", native.DefaultFrameMax)}
	_, published := ch.Publish(ctx, "", "q", Message{Headers: large})
	_, consumed := ch.Consume(ctx, "q", ConsumeOptions{Arguments: large})
	for i, err := range []error{published, consumed, ch.Bind(ctx, "x", "q", "", large)} {
		if !errors.Is(err, ErrContentTooLarge) {
			t.Error(i, err)
		}
	}
	if _, err := ch.Publish(ctx, "", "q", Message{}); err != nil {
		t.Error(err)
	}
}

func TestErrorsMatchSentinels(t *testing.T) {
	ctx, _, c, ch := setup(t, 1)
	var refused *Error
	if _, err := ch.DeclareQueue(ctx, Queue{Name: "none", Passive: true}); !errors.Is(err, ErrNotFound) || !errors.As(err, &refused) {
		t.Fatal(err)
	}
	if _, err := ch.Publish(ctx, "", "none", Message{Mandatory: true}); !errors.Is(err, ErrReturned) {
		t.Fatal(err)
	}
	if err := c.Close(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := ch.Publish(ctx, "", "q", Message{}); !errors.Is(err, ErrClosed) {
		t.Fatal(err)
	}
}

// A long-lived client must keep learning addresses as nodes move, without forgetting the configured
// ones or exceeding maxServers.
func TestClientLearnsNewNodeAddresses(t *testing.T) {
	_, f, c, _ := setup(t, 1)
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range 2 * maxServers {
		now := fmt.Sprintf("10.0.0.%d:5670", i)
		c.rememberServers([]string{"stays:5670", now})
		if !slices.Contains(c.servers, now) || !slices.Contains(c.servers, "stays:5670") || !slices.Contains(c.servers, f.addrs()[0]) || len(c.servers) > maxServers {
			t.Fatal(i, c.servers)
		}
	}
}

func TestDialTimeoutReturnsErrNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startFake(t, 0)
		f.lead(-1)
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if _, err := Dial(ctx, []string{"0", "1"}, WithDialer(f.pipe)); !errors.Is(err, ErrNoLeader) || !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
	})
}

// While nodes respond, the client must retry quickly, however long the configured backoff is.
func TestLeaderIsFoundSoonAfterALongElection(t *testing.T) {
	f := startFake(t, 2)
	f.lead(-1)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	elected := time.AfterFunc(1200*time.Millisecond, func() { f.lead(1) })
	defer elected.Stop()
	c, err := Dial(ctx, f.addrs(), WithReconnect(time.Minute, time.Minute, 0))
	if err != nil {
		t.Fatal(err)
	}
	c.shutdown(ErrClosed)
}

// An undecodable message must end only its consumer, and not cause a reconnection loop.
func TestUnreadableMessageEndsItsConsumer(t *testing.T) {
	ctx, f, c, ch := setup(t, 1)
	f.mu.Lock()
	f.queues["q"] = append(f.queues["q"], native.Delivery{Queue: "q", Properties: []byte{0x80, 0}})
	f.mu.Unlock()
	s, err := ch.Consume(ctx, "q", ConsumeOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for range s.Deliveries() {
		t.Fatal("delivered")
	}
	if !errors.Is(s.Err(), ErrProtocol) || !errors.Is(s.Err(), native.ErrProperties) {
		t.Error(s.Err())
	}
	if _, err := ch.Publish(ctx, "", "elsewhere", Message{AllowUnroutable: true}); err != nil || c.epoch != 1 {
		t.Error(err, c.epoch)
	}
}
