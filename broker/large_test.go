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
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// sluggish is a client whose deliveries wait until somebody reads them.
type sluggish struct {
	*wire
	out    *Outgoing
	reads  net.Conn
	before func() // called at each delivery with the view's mu held; may be nil
}

func (a *alone) sluggish() *sluggish {
	client, server := net.Pipe()
	s := &sluggish{wire: &wire{t: a.t}, reads: client}
	s.out = a.broker.NewOutgoing(server, func() { s.session.Drained() })
	var err error
	s.session, err = a.broker.Open(Client{Name: "slow"}, "/", s)
	check(a.t, err)
	go func() { _ = s.out.Run() }()
	a.t.Cleanup(func() { s.session.Close(); s.out.Close(); _ = client.Close() })
	return s
}

func (s *sluggish) Deliver(d Delivery) {
	if s.before != nil {
		s.before()
	}
	s.out.Append(func(b []byte) []byte { return append(b, d.Message.Body...) })
}
func (s *sluggish) Writable() bool { return s.out.Writable() }
func (s *sluggish) Full() bool     { return s.out.Full() }

// get has a message waiting like a delivery.
func (s *sluggish) get(ch *Channel, queue string) {
	if found, err := ch.Get(within(s.t), queue, false, func(d *Delivery, _ uint64) { s.Deliver(*d) }); !found || err != nil {
		s.t.Error(found, err)
	}
}

// TestLargeMessagesTakeTurns: each of many clients may have one of any size waiting, but not all at the same moment, however they get it.
func TestLargeMessagesTakeTurns(t *testing.T) {
	const clients, most, size = 30, 1 << 20, 256 << 10
	priorities, limited := amqp091.Map{"x-max-priority": int64(3)}, amqp091.Map{"x-max-length": int64(clients)}
	for name, way := range map[string]struct {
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
				a := startAlone(t, Config{MaxInFlight: most})
				w := a.connect()
				arguments, err := amqp091.AppendMap(nil, way.arguments)
				check(t, err)
				body := string(make([]byte, size))
				for i := range clients {
					q := fmt.Sprint(i % way.queues)
					w.declare(Queue{Name: q, Durable: true, Arguments: arguments})
					w.publish(q, body)
				}
				var all []*sluggish
				for i := range clients {
					s, q := a.sluggish(), fmt.Sprint(i%way.queues)
					all = append(all, s)
					ch := s.channel(1)
					if way.get {
						go s.get(ch, q)
						continue
					}
					ch.Qos(1, false)
					s.consume(ch, Consumer{Queue: q})
				}
				synctest.Wait()
				waiting := int(a.broker.outgoing.bytes.Load())
				if waiting > clients/2*size { // nine or ten, and one more for each second that this took
					t.Errorf("%d messages wait to be written", waiting/size)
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
				for _, v := range a.broker.current.Load().views { // it would look every 50 ms
					if v.crowded {
						t.Error("a queue does not rest")
					}
				}
				if large := a.broker.outgoing.large.Load(); large != 0 {
					t.Errorf("%d bytes are still reserved", large)
				}
			})
		})
	}
}

// TestGetsWaitForTheirClient: it may ask on many channels at once, and read nothing.
func TestGetsWaitForTheirClient(t *testing.T) {
	const channels, size = 12, 1 << 20
	synctest.Test(t, func(t *testing.T) {
		a := startAlone(t, Config{})
		w, s := a.connect(), a.sluggish()
		w.declare(Queue{Name: "q"})
		for range channels {
			w.publish("q", string(make([]byte, size)))
		}
		for i := range uint32(channels) {
			go s.get(s.channel(i+1), "q")
		}
		synctest.Wait()
		if waiting := a.broker.outgoing.bytes.Load(); waiting != outgoingMax {
			t.Errorf("%d MiB wait to be written", waiting>>20)
		}
		_, err := io.ReadFull(s.reads, make([]byte, channels*size))
		check(t, err)
	})
}

// TestLooksAndMovesTakeTurns: they read bodies too, on as many connections as there are.
func TestLooksAndMovesTakeTurns(t *testing.T) {
	const most, size = 1 << 20, 256 << 10
	for name, ask := range map[string]func(s *Session) error{
		"peek": func(s *Session) error { _, err := s.Peek(context.Background(), Peek{Queue: "q"}); return err },
		"move": func(s *Session) error { _, err := s.Move(context.Background(), Move{Queue: "q", To: "to"}); return err },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := startAlone(t, Config{MaxInFlight: most})
				w := a.connect()
				w.declare(Queue{Name: "q"})
				w.declare(Queue{Name: "to"})
				w.publish("q", string(make([]byte, size)))
				a.broker.outgoing.large.Add(2 * most) // others have all the room
				a.broker.outgoing.forced.Store(time.Now().UnixNano())
				done := make(chan error, 1)
				go func() { done <- ask(w.session) }()
				synctest.Wait()
				if len(done) > 0 {
					t.Error("it did not wait")
				}
				a.broker.outgoing.large.Add(-2 * most)
				check(t, <-done)
				if large := a.broker.outgoing.large.Load(); large != 0 {
					t.Errorf("%d bytes are still reserved", large)
				}
			})
		})
	}
}

// TestAConsumerHasFewLargeMessagesClaimed: of a queue whose length is limited, a slow one without a prefetch count has no more of them read than it can
// take, and gets all in order.
func TestAConsumerHasFewLargeMessagesClaimed(t *testing.T) {
	const messages, size = 20, 1 << 20
	a := startAlone(t, Config{})
	w := a.connect()
	arguments, err := amqp091.AppendMap(nil, amqp091.Map{"x-max-length": int64(messages)})
	check(t, err)
	w.declare(Queue{Name: "q", Durable: true, Arguments: arguments})
	for i := range messages {
		w.publish("q", string(bytes.Repeat([]byte{byte(i)}, size)))
	}
	info, _ := a.machine.Queue(1, "q")
	v, most := a.broker.current.Load().view(info.Number), 0
	s := a.sluggish()
	s.before = func() { most = max(most, len(v.ahead)*size+int(a.broker.outgoing.bytes.Load())) }
	s.consume(s.channel(1), Consumer{Queue: "q", AutoAck: true})
	body := make([]byte, size)
	for i := range messages {
		_, err := io.ReadFull(s.reads, body)
		check(t, err)
		if body[0] != byte(i) || body[size-1] != byte(i) {
			t.Fatalf("message %d came as number %d", body[0], i)
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if most > 2*size {
		t.Errorf("%d MiB were in memory at a time", most>>20)
	}
}

// TestAQueueWithALimitGoesOn behind as many messages as are claimed at once, though nothing else happens there.
func TestAQueueWithALimitGoesOn(t *testing.T) {
	const messages = 100
	a := startAlone(t, Config{})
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
