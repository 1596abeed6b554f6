// Command client is an amqp091-go client without reconnect logic. See README.md.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const replyTo = "amq.rabbitmq.reply-to"

var stopping atomic.Bool

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func until(condition func() bool) {
	for !condition() {
		time.Sleep(2 * time.Millisecond)
	}
}

func openChannel(conn *amqp.Connection) *amqp.Channel {
	ch, err := conn.Channel()
	check(err)
	closes, cancels := ch.NotifyClose(make(chan *amqp.Error, 1)), ch.NotifyCancel(make(chan string, 1))
	go func() {
		if _, ok := <-cancels; ok {
			log.Fatal("consumer cancelled")
		}
		if err := <-closes; err != nil {
			log.Fatal("closed: ", err)
		}
	}()
	return ch
}

// sequence is messages numbered from 1, and the channel that consumes them.
type sequence struct {
	queue          string
	channel        *amqp.Channel
	sent, received atomic.Uint64
}

type flags struct{ durable, autoDelete, exclusive bool }

func declare(conn *amqp.Connection, queue string, f flags) *sequence {
	s := &sequence{queue: queue, channel: openChannel(conn)}
	_, err := s.channel.QueueDeclare(s.queue, f.durable, f.autoDelete, f.exclusive, false, nil)
	check(err)
	return s
}

func (s *sequence) publish(ch *amqp.Channel, m amqp.Publishing) {
	m.Body = strconv.AppendUint(nil, s.sent.Add(1), 10)
	check(ch.Publish("", s.queue, false, false, m))
}

// consume checks each delivery and passes it on. Prefetch 0 means no acknowledgements.
func (s *sequence) consume(prefetch int, then func(amqp.Delivery)) {
	check(s.channel.Qos(prefetch, 0, false))
	deliveries, err := s.channel.Consume(s.queue, "", prefetch == 0, false, false, false, nil)
	check(err)
	go func() {
		for d := range deliveries {
			want := s.received.Load() + 1
			if string(d.Body) != strconv.FormatUint(want, 10) || d.DeliveryTag != want {
				log.Fatalf("%s: got message %s with tag %d, want %d", s.queue, d.Body, d.DeliveryTag, want)
			}
			then(d)
			s.received.Store(want)
		}
	}()
}

func (s *sequence) await(number uint64) { until(func() bool { return s.received.Load() >= number }) }

func ignore(amqp.Delivery) {}

func publishWithConfirms(ch *amqp.Channel, messages *sequence) {
	var confirmed atomic.Uint64
	check(ch.Confirm(false))
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, 50))
	go func() {
		for c := range confirms {
			if want := confirmed.Add(1); !c.Ack || c.DeliveryTag != want {
				log.Fatalf("got confirm %+v, want %d", c, want)
			}
		}
	}()
	messages.consume(10, func(d amqp.Delivery) { check(d.Ack(false)) })
	for !stopping.Load() {
		messages.publish(ch, amqp.Publishing{DeliveryMode: amqp.Persistent})
		until(func() bool { return messages.sent.Load()-min(confirmed.Load(), messages.received.Load()) < 50 })
	}
	until(func() bool { return confirmed.Load() == messages.sent.Load() })
}

func publishInTransactions(ch *amqp.Channel, messages *sequence) {
	check(ch.Tx())
	messages.consume(0, ignore)
	for !stopping.Load() {
		check(ch.Publish("", messages.queue, false, false, amqp.Publishing{Body: []byte("rolled back")}))
		check(ch.TxRollback())
		for range 3 {
			messages.publish(ch, amqp.Publishing{})
		}
		check(ch.TxCommit())
		until(func() bool { return messages.sent.Load()-messages.received.Load() < 50 })
	}
}

func makeCalls(replies, requests *sequence) {
	requests.consume(1, func(d amqp.Delivery) {
		check(requests.channel.Publish("", d.ReplyTo, false, false, amqp.Publishing{Body: d.Body}))
		check(d.Ack(false))
	})
	replies.consume(0, ignore)
	for !stopping.Load() {
		requests.publish(replies.channel, amqp.Publishing{ReplyTo: replyTo})
		replies.await(requests.sent.Load())
	}
}

func main() {
	url, prefix := os.Args[1], os.Args[2]
	conn, err := amqp.Dial(url)
	check(err)
	confirmed := declare(conn, prefix+".confirmed", flags{durable: true})
	committed := declare(conn, prefix+".committed", flags{exclusive: true})
	requests := declare(conn, prefix+".requests", flags{autoDelete: true})
	held := declare(conn, prefix+".held", flags{durable: true})
	replies := &sequence{queue: replyTo, channel: openChannel(conn)}
	var loops sync.WaitGroup
	loops.Go(func() { publishWithConfirms(openChannel(conn), confirmed) })
	loops.Go(func() { publishInTransactions(openChannel(conn), committed) })
	loops.Go(func() { makeCalls(replies, requests) })
	held.consume(1, ignore)
	rival := openChannel(conn)

	for checks, input := 0, bufio.NewScanner(os.Stdin); input.Scan(); checks++ {
		if checks%3 == 0 {
			if checks > 0 {
				check(held.channel.Ack(held.received.Load(), false))
			}
			held.publish(held.channel, amqp.Publishing{})
		}
		confirmed.await(confirmed.sent.Load() + 1)
		committed.await(committed.sent.Load() + 1)
		replies.await(requests.sent.Load() + 1)
		held.await(held.sent.Load())
		_, taken, err := rival.Get(held.queue, false)
		check(err)
		if taken {
			log.Fatal("basic.get took the held delivery")
		}
		fmt.Println("ok", confirmed.received.Load()+committed.received.Load()+requests.received.Load()+held.received.Load())
	}

	stopping.Store(true)
	check(held.channel.Ack(held.received.Load(), false))
	loops.Wait()
	for _, s := range []*sequence{confirmed, committed, requests} {
		s.await(s.sent.Load())
	}
	check(conn.Close())
}
