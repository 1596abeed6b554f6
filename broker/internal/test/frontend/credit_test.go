package frontend_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// creditCluster hands its connections to the test, which acts as their reader.
type creditCluster struct {
	*lineCluster
	conns chan *frontend.Conn
}

func withCredit(t *testing.T, test func(t *testing.T, c creditCluster)) {
	var cluster atomic.Pointer[creditCluster]
	withProtocol(t, func(conn *frontend.Conn) {
		c := cluster.Load()
		c.conns <- conn
		<-c.t.Context().Done()
	}, func(t *testing.T, c *lineCluster) {
		cluster.Store(&creditCluster{c, make(chan *frontend.Conn)})
		test(t, *cluster.Load())
	})
}

// receiver is a channel with link credit, and at most one consumer, whose tag is "c". Each message
// has a number in its header n.
type receiver struct {
	lineConn
	t         *testing.T
	client    io.Reader
	slow      bool // deliveries are written to the socket
	confirmed atomic.Int64

	mu          sync.Mutex
	numbers     []int // by delivery tag, less 1
	redelivered int
}

func (c creditCluster) receiver(n *nodetest.Node) *receiver {
	r := &receiver{t: c.t, client: c.Dial(n.ID + linePort)}
	r.Conn = <-c.conns
	id, refused := r.Login(auth.Login{Method: auth.ByPassword, User: "guest", Secret: "guest"})
	if refused != nil {
		c.t.Fatal(refused)
	}
	var err error
	r.session, err = r.Open(id, broker.Client{}, "/", r)
	r.check(err)
	r.channel, err = r.session.OpenChannel(1, r)
	r.check(err)
	r.channel.EnableConfirms()
	r.channel.EnableCredit()
	r.FinishHandshake(0)
	return r
}

func (r *receiver) Confirm(uint64, fsm.Code, bool) { r.confirmed.Add(1) }

func (r *receiver) Deliver(d broker.Delivery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	v, _ := amqp091.PropertyBytes(d.Message.Properties).Headers().Lookup("n")
	n, _ := v.Int()
	if r.numbers = append(r.numbers, int(n)); d.Redelivered {
		r.redelivered++
	}
	if r.slow {
		r.lineConn.Deliver(d)
	}
}

func (r *receiver) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *receiver) table(m amqp091.Map) []byte {
	b, err := amqp091.AppendMap(nil, m)
	r.check(err)
	return b
}

func (r *receiver) consume(queue, arguments amqp091.Map, autoAck bool) {
	_, err := r.channel.DeclareQueue(r.t.Context(), broker.Queue{Name: "q", Durable: true, Arguments: r.table(queue)})
	r.check(err)
	r.check(r.channel.Consume(r.t.Context(),
		broker.Consumer{Queue: "q", Tag: "c", AutoAck: autoAck, Arguments: r.table(arguments)}, func(string) {}))
}

func (r *receiver) properties(n int) []byte {
	p := amqp091.PropertyBytes(nil).AppendWithField(nil, r.table(amqp091.Map{"n": int64(n)}))
	return amqp091.PropertyBytes(p).AppendWithField(nil, r.table(amqp091.Map{"g": strconv.Itoa(n % 5)}))
}

// publish sends the numbers first to last with bodies of a size, and does not wait for confirms.
func (r *receiver) publish(key string, first, last, size int) {
	for n := first; n <= last; n++ {
		var m frontend.Message
		m.RoutingKey, m.Properties, m.Body, m.Token = key, r.properties(n), make([]byte, size), uint64(n)
		r.check(r.channel.Publish(&m))
	}
	done := make(chan struct{})
	r.channel.Do(0, func() error { close(done); return nil })
	<-done
}

func (r *receiver) settle(kind fsm.SettleKind, tag int) {
	r.check(r.channel.Settle(kind, uint64(tag), false, func(err error) error { return err }))
}

func (r *receiver) await(drain bool, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), timeout)
	defer cancel()
	return r.channel.AwaitLimit(ctx, "c", drain)
}

func (r *receiver) drain(limit uint64) {
	r.t.Helper()
	r.channel.SetLimit("c", limit)
	r.check(r.await(true, nodetest.Timeout))
}

func (r *receiver) received() []int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.numbers)
}

func (r *receiver) want(numbers ...int) {
	r.t.Helper()
	if got := r.received(); !slices.Equal(got, numbers) {
		r.t.Fatalf("got the messages %v, want %v", got, numbers)
	}
}

// changeLeader isolates the leader until another one serves.
func (c creditCluster) changeLeader() {
	old := c.Leader()
	heal := c.Partition(old)
	c.LeaderOf(c.Others(old)...)
	heal()
}

// queueKind holds the arguments of a queue and of its consumers.
type queueKind struct{ queue, consumer amqp091.Map }

var queueKinds = map[string]queueKind{
	"classic":  {},
	"limited":  {queue: amqp091.Map{"x-max-length": int32(10_000)}},
	"priority": {queue: amqp091.Map{"x-max-priority": int32(3), "x-max-length": int32(10_000)}},
	"groups":   {queue: amqp091.Map{"x-group-key": "g"}},
	"single":   {queue: amqp091.Map{"x-single-active-consumer": true, "x-max-length": int32(10_000)}},
	"cursor":   {amqp091.Map{"x-queue-type": "stream"}, amqp091.Map{"x-stream-cursor": "c"}},
}

func withEachKind(t *testing.T, test func(t *testing.T, c creditCluster, k queueKind)) {
	for name, k := range queueKinds {
		t.Run(name, func(t *testing.T) { withCredit(t, func(t *testing.T, c creditCluster) { test(t, c, k) }) })
	}
}

func TestCreditIsExact(t *testing.T) {
	withEachKind(t, func(t *testing.T, c creditCluster, k queueKind) {
		r := c.receiver(c.Followers()[0])
		r.consume(k.queue, k.consumer, false)
		r.drain(5)
		r.publish("q", 1, 4, 0)
		r.drain(2)
		r.settle(fsm.Acknowledge, 1)
		r.session.Flush()
		time.Sleep(time.Second)
		synctest.Wait()
		r.want(1, 2)
		r.settle(fsm.Return, 2)
		r.drain(100)
		r.want(1, 2, 2, 3, 4)
		if r.redelivered != 1 {
			t.Errorf("%d messages were marked as redelivered, want 1", r.redelivered)
		}
		for limit := range uint64(3000) { // more than may be unconfirmed
			r.channel.SetLimit("c", limit)
			r.channel.SendLimits()
		}
		r.channel.SetLimit("c", 0)
		r.settle(fsm.Return, 5)
		r.publish("q", 5, 6, 0)
		c.changeLeader()
		r.check(r.await(false, nodetest.Timeout))
		r.want(1, 2, 2, 3, 4)
		r.drain(7)
		r.want(1, 2, 2, 3, 4, 4, 5)
	})
}

func TestCreditDrainWaitsForTheSocket(t *testing.T) {
	withEachKind(t, func(t *testing.T, c creditCluster, k queueKind) {
		const count = 200
		r := c.receiver(c.Followers()[0])
		r.slow = true
		r.consume(k.queue, k.consumer, true)
		r.publish("q", 1, count, 32<<10)
		r.channel.SetLimit("c", 2*count)
		if err := r.await(true, time.Second); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("the drain returned %v after %d messages", err, len(r.received()))
		}
		done := make(chan error, 1)
		go func() { done <- r.await(true, nodetest.Timeout) }()
		c.changeLeader()
		go func() { _, _ = io.Copy(io.Discard, r.client) }()
		r.check(<-done)
		if len(r.received()) != count {
			t.Errorf("got %d messages, want %d", len(r.received()), count)
		}
		r.check(r.channel.Cancel(t.Context(), "c"))
		r.consume(k.queue, k.consumer, true)
		r.drain(1)
		if len(r.received()) != count {
			t.Error("an automatically acknowledged message was delivered again")
		}
	})
}

func TestCreditDrainEndsWithItsConsumer(t *testing.T) {
	withCredit(t, func(t *testing.T, c creditCluster) {
		r := c.receiver(c.Leader())
		r.slow = true
		r.consume(nil, nil, false)
		r.publish("q", 1, 200, 32<<10)
		time.AfterFunc(time.Second, func() { _, _ = r.channel.DeleteQueue(t.Context(), "q", false, false) })
		r.drain(1000)
		r.drain(2000)
		if len(r.received()) == 200 {
			t.Error("the drain did not have to wait")
		}
	})
}

func TestCreditOfDirectReplies(t *testing.T) {
	withCredit(t, func(t *testing.T, c creditCluster) {
		r := c.receiver(c.Followers()[0])
		address, err := r.channel.ConsumeReplies("c", func(string) {})
		r.check(err)
		native := func(n, size int) (result fsm.Result) { // replies from a session that is not resumable
			s, err := c.Leader().Broker().Open(broker.Client{}, "/", r)
			r.check(err)
			defer s.Close()
			r.check(s.Publish(t.Context(),
				[]broker.Publication{{RoutingKey: address, Properties: r.properties(n), Body: make([]byte, size)}},
				proposer.CompleterFunc(func(r fsm.Result) { result = r })))
			return result
		}
		native(1, 0)
		r.publish(address, 2, 3, 0)
		r.drain(2)
		r.want(1, 2)
		c.changeLeader()
		r.check(r.await(false, nodetest.Timeout))
		time.Sleep(time.Second) // the old leader steps down
		synctest.Wait()
		native(4, 0)
		r.drain(100)
		r.want(1, 2, 3, 4)
		const size = 4 << 20
		for bytes := size; native(5, size).Code != fsm.QueueFull; bytes += size {
			if bytes > connio.MaxReplyBacklog {
				t.Fatalf("%d bytes of replies wait", bytes)
			}
		}
		r.check(r.channel.Cancel(t.Context(), "c"))
		r.want(1, 2, 3, 4)
	})
}
