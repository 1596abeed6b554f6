//go:build rabbitmq

package rabbitmq

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/cmd/internal/tools/ledger"
)

// repeat calls each function again and again in its own goroutine, until stop is called or the test ends.
func repeat(t *testing.T, functions ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for _, f := range functions {
		running.Go(func() {
			for poll.Sleep(ctx, 50*time.Millisecond) {
				f(ctx)
			}
		})
	}
	t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

// withChannel calls use with a channel of a new connection, which closes when use returns or ctx ends.
func withChannel(ctx context.Context, address string, use func(*amqp.Channel)) error {
	// Heartbeats could time out on a busy machine.
	conn, err := amqp.DialConfig("amqp://"+address, amqp.Config{Dial: amqp.DefaultDial(answerTimeout), Heartbeat: time.Minute})
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.CloseDeadline(time.Now()) })()
	ch, err := conn.Channel()
	if err == nil {
		use(ch)
	}
	return err
}

func tryConnection(address string) error {
	return withChannel(context.Background(), address, func(*amqp.Channel) {})
}

// probeHosts keeps connecting directly to each host that is not being maintained. No attempt may fail.
func probeHosts(t *testing.T, hosts []*siteHost) (stop func()) {
	var attempts atomic.Int64
	var probes []func(context.Context)
	for _, h := range hosts {
		probes = append(probes, func(context.Context) {
			if h.maintained.Load() {
				return
			}
			attempts.Add(1)
			if err := tryConnection(h.amqp); err != nil && !h.maintained.Load() {
				t.Errorf("a connection to the healthy node %s failed: %v", h.name, err)
			}
		})
	}
	stopProbes := repeat(t, probes...)
	return func() {
		stopProbes()
		t.Logf("%d direct connection attempts", attempts.Load())
	}
}

const loadQueue, loadPublishers = "orders", 3

// balancedLoad is clients that connect through HAProxy, and again after each failure.
type balancedLoad struct {
	t              *testing.T
	ledger         *ledger.Ledger
	sent           [loadPublishers]atomic.Uint64 // the last sequence numbers
	confirmed      [loadPublishers]atomic.Uint64
	stopPublishers func()
}

func startBalancedLoad(t *testing.T) *balancedLoad {
	l := &balancedLoad{t: t, ledger: ledger.New(0, loadPublishers)}
	must(t, withChannel(t.Context(), balancer, func(ch *amqp.Channel) {
		_, err := ch.QueueDeclare(loadQueue, true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
		must(t, err)
	}))
	var publishers []func(context.Context)
	for publisher := range uint64(loadPublishers) {
		publishers = append(publishers, func(ctx context.Context) {
			_ = withChannel(ctx, balancer, func(ch *amqp.Channel) { l.publish(ctx, ch, publisher) })
		})
	}
	l.stopPublishers = repeat(t, publishers...)
	return l
}

func (l *balancedLoad) publish(ctx context.Context, ch *amqp.Channel, publisher uint64) {
	if ch.Confirm(false) != nil {
		return
	}
	for poll.Sleep(ctx, 5*time.Millisecond) {
		sequence, body := l.sent[publisher].Add(1), make([]byte, 256)
		ledger.Stamp{Publisher: publisher, Sequence: sequence}.Put(body)
		confirm, err := ch.PublishWithDeferredConfirm("", loadQueue, false, false,
			amqp.Publishing{Body: body, DeliveryMode: amqp.Persistent})
		if err != nil || !confirm.Wait() {
			return
		}
		l.ledger.Confirmed(publisher, sequence)
		l.confirmed[publisher].Store(sequence)
	}
}

func (l *balancedLoad) startConsumer() (stop func()) {
	return repeat(l.t, func(ctx context.Context) { _ = withChannel(ctx, balancer, l.consume) })
}

func (l *balancedLoad) consume(ch *amqp.Channel) {
	if ch.Qos(100, 0, false) != nil {
		return
	}
	deliveries, err := ch.Consume(loadQueue, "", false, false, false, false, nil)
	if err != nil {
		return
	}
	for d := range deliveries {
		if stamp, ok := ledger.Read(d.Body); !ok || !l.ledger.Delivered(stamp, d.Redelivered) {
			l.t.Errorf("nobody published the message %x", d.Body)
		}
		_ = d.Ack(false) // after a failure, the message is delivered again
	}
}

// awaitConfirms waits until each publisher has a confirm for a message that it has not sent yet.
func (l *balancedLoad) awaitConfirms() {
	l.t.Helper()
	for publisher := range loadPublishers {
		sent := l.sent[publisher].Load()
		await(l.t, "a confirm", func() bool { return l.confirmed[publisher].Load() > sent })
	}
}

// expectNoLoss stops the publishers, and consumes until every confirmed message has been delivered.
func (l *balancedLoad) expectNoLoss() {
	l.stopPublishers()
	backlog := l.ledger.Totals().Lost
	defer l.startConsumer()()
	proctest.Poller{Timeout: patience, Interval: 10 * time.Millisecond}.Eventually(l.t, func() error {
		if totals := l.ledger.Totals(); totals.Lost > 0 {
			return fmt.Errorf("confirmed messages are lost: %+v", totals)
		}
		return nil
	})
	l.t.Logf("messages: %+v, of which the last node kept %d", l.ledger.Totals(), backlog)
}
