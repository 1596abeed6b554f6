package broker

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// slowClient is a client whose deliveries stay in its output buffer until the test reads them.
type slowClient struct {
	*testClient
	out    *Outgoing
	reads  net.Conn
	before func() // called for each delivery with the dispatcher's lock held; may be nil
}

func (a *testNode) connectSlow() *slowClient {
	client, server := net.Pipe()
	s := &slowClient{testClient: &testClient{t: a.t}, reads: client}
	s.out = a.broker.NewOutgoing(server, func() { s.session.Drained() })
	var err error
	s.session, err = a.broker.Open(Client{Name: "slow"}, "/", s)
	check(a.t, err)
	go func() { _ = s.out.Run() }()
	a.t.Cleanup(func() { s.session.Close(); s.out.Close(); _ = client.Close() })
	return s
}

func (s *slowClient) Deliver(d Delivery) {
	if s.before != nil {
		s.before()
	}
	s.out.Append(func(b []byte) []byte { return append(b, d.Message.Body...) })
}
func (s *slowClient) Writable() bool { return s.out.Writable() }
func (s *slowClient) Full() bool     { return s.out.Full() }

// get gets a message and buffers it like a delivery.
func (s *slowClient) get(ch *Channel, queue string) {
	if found, err := ch.Get(testContext(s.t), queue, false,
		func(d *Delivery, _ uint64) { s.Deliver(*d) }); !found || err != nil {
		s.t.Errorf("get: found %v, error %v; want a message", found, err)
	}
}

// Every client can receive a large message, but not all at once, whether they consume or get.
func TestLargeDeliveriesShareOutputBudget(t *testing.T) {
	const clients, maxBytes, size = 30, 1 << 20, 256 << 10
	priorities, limited := amqp091.Map{"x-max-priority": int64(3)}, amqp091.Map{"x-max-length": int64(clients)}
	for name, tc := range map[string]struct {
		arguments amqp091.Map
		queues    int
		get       bool
	}{
		"one queue":                        {nil, 1, false},
		"a queue with priorities":          {priorities, 1, false},
		"queues with priorities":           {priorities, clients, false},
		"a limited queue":                  {limited, 1, false},
		"limited queues":                   {limited, clients, false},
		"gets":                             {nil, 1, true},
		"gets from queues with priorities": {priorities, clients, true},
		"gets from limited queues":         {limited, clients, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := startNode(t, Config{MaxInFlight: maxBytes})
				w := a.connect()
				arguments, err := amqp091.AppendMap(nil, tc.arguments)
				check(t, err)
				body := string(make([]byte, size))
				for i := range clients {
					q := fmt.Sprint(i % tc.queues)
					w.declare(Queue{Name: q, Durable: true, Arguments: arguments})
					w.publish(q, body)
				}
				var all []*slowClient
				for i := range clients {
					s, q := a.connectSlow(), fmt.Sprint(i%tc.queues)
					all = append(all, s)
					ch := s.channel(1)
					if tc.get {
						go s.get(ch, q)
						continue
					}
					ch.Qos(1, false)
					s.consume(ch, Consumer{Queue: q})
				}
				synctest.Wait()
				waiting := int(a.broker.outgoing.Used())
				if waiting > clients/2*size { // expect nine or ten messages, plus one for each elapsed second
					t.Errorf("%d messages are buffered at once", waiting/size)
				}
				var reading sync.WaitGroup
				for _, s := range all {
					reading.Go(func() {
						if _, err := io.ReadFull(s.reads, make([]byte, size)); err != nil {
							t.Error(err)
						}
					})
				}
				reading.Wait()
				synctest.Wait()
				for _, disp := range a.broker.current.Load().dispatchers {
					if disp.Probe().State().OverBudget {
						t.Error("an idle dispatcher still polls for the output budget")
					}
				}
				if large := a.broker.outgoing.Reserved(); large != 0 {
					t.Errorf("%d bytes are still reserved", large)
				}
			})
		})
	}
}

// A client that gets on many channels and reads nothing cannot exceed its output buffer's limit.
func TestGetsWaitForOutputBuffer(t *testing.T) {
	const channels, size = 12, 1 << 20
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{})
		w, s := a.connect(), a.connectSlow()
		w.declare(Queue{Name: "q"})
		for range channels {
			w.publish("q", string(make([]byte, size)))
		}
		for i := range uint32(channels) {
			go s.get(s.channel(i+1), "q")
		}
		synctest.Wait()
		if waiting := a.broker.outgoing.Used(); waiting != connio.MaxBuffered {
			t.Errorf("%d MiB are buffered, want the buffer's limit", waiting>>20)
		}
		_, err := io.ReadFull(s.reads, make([]byte, channels*size))
		check(t, err)
	})
}

// Peeks and moves read bodies too, so they wait for the output budget.
func TestPeekAndMoveWaitForOutputBudget(t *testing.T) {
	const maxBytes, size = 1 << 20, 256 << 10
	for name, ask := range map[string]func(s *Session) error{
		"peek": func(s *Session) error { _, err := s.Peek(context.Background(), Peek{Queue: "q"}); return err },
		"move": func(s *Session) error { _, err := s.Move(context.Background(), Move{Queue: "q", To: "to"}); return err },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := startNode(t, Config{MaxInFlight: maxBytes})
				w := a.connect()
				w.declare(Queue{Name: "q"})
				w.declare(Queue{Name: "to"})
				w.publish("q", string(make([]byte, size)))
				others := 0 // number of reservations made to exhaust the budget
				for a.broker.outgoing.Reserve(size) {
					others++
				}
				done := make(chan error, 1)
				go func() { done <- ask(w.session) }()
				synctest.Wait()
				if len(done) > 0 {
					t.Error("the request did not wait for the output budget")
				}
				for range others {
					a.broker.outgoing.Release(size)
				}
				check(t, <-done)
				if large := a.broker.outgoing.Reserved(); large != 0 {
					t.Errorf("%d bytes are still reserved", large)
				}
			})
		})
	}
}

// For a slow consumer without a prefetch count, a limited queue reads no more large messages than
// the consumer can take, and delivers them in order.
func TestLimitedQueueReadsFewLargeMessages(t *testing.T) {
	const messages, size = 20, 1 << 20
	a := startNode(t, Config{})
	w := a.connect()
	arguments, err := amqp091.AppendMap(nil, amqp091.Map{"x-max-length": int64(messages)})
	check(t, err)
	w.declare(Queue{Name: "q", Durable: true, Arguments: arguments})
	for i := range messages {
		w.publish("q", string(bytes.Repeat([]byte{byte(i)}, size)))
	}
	info, _ := a.machine.Queue(1, "q")
	disp, maxBytes := a.broker.current.Load().dispatcher(info.Number), 0
	s := a.connectSlow()
	s.before = func() { maxBytes = max(maxBytes, disp.Probe().State().ReadAhead*size+int(a.broker.outgoing.Used())) }
	s.consume(s.channel(1), Consumer{Queue: "q", AutoAck: true})
	body := make([]byte, size)
	for i := range messages {
		_, err := io.ReadFull(s.reads, body)
		check(t, err)
		if body[0] != byte(i) || body[size-1] != byte(i) {
			t.Fatalf("got message %d, want %d", body[0], i)
		}
	}
	disp.Probe().Lock()
	defer disp.Probe().Unlock()
	if maxBytes > 2*size {
		t.Errorf("%d MiB were in memory at once", maxBytes>>20)
	}
}

// A limited queue keeps delivering after its first batch of claims without any other activity.
func TestLimitedQueueRenewsClaims(t *testing.T) {
	const messages = 100
	a := startNode(t, Config{})
	w := a.connect()
	arguments, err := amqp091.AppendMap(nil, amqp091.Map{"x-max-length": int64(messages)})
	check(t, err)
	w.declare(Queue{Name: "q", Durable: true, Arguments: arguments})
	for range messages {
		w.publish("q", string(make([]byte, 100<<10)))
	}
	w.consume(w.channel(1), Consumer{Queue: "q", AutoAck: true})
	for range messages {
		w.next("", "")
	}
}

// Queued requests are charged to the broker's shared budget until they have run.
func TestQueuedRequestsAreChargedToTheBroker(t *testing.T) {
	const size = 100
	b := New(Config{})
	var work sync.WaitGroup
	var during int64
	NewRequests(&work, b.NewWaiting(), nil).Do(size, func() { during = b.waiting.Used() })
	work.Wait()
	if after := b.waiting.Used(); during != size || after != 0 {
		t.Errorf("got %d bytes during the request and %d after it, want %d and 0", during, after, size)
	}
}
