package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

// The clients of a stream have the same settings as those of warren bench.
const (
	streamPublishers = 4
	publishWindow    = 1000 // unconfirmed messages of each publisher
	replayPrefetch   = 500
	ackInterval      = 100 // deliveries that one acknowledgement covers
)

// stream is a stream on one node of any broker.
type stream struct {
	url, name string
}

// withChannel calls use with a channel of a new connection, which is closed if ctx ends.
func withChannel(ctx context.Context, url string, use func(*amqp091.Channel) error) error {
	conn, err := amqp091.DialConfig(url, amqp091.Config{Heartbeat: requestTimeout}) // a thousand clients delay each other
	if err != nil {
		return err
	}
	disconnect := func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) }
	defer disconnect()
	defer context.AfterFunc(ctx, disconnect)()
	ch, err := conn.Channel()
	if err != nil {
		return errors.Join(ctx.Err(), err)
	}
	closed := ch.NotifyClose(make(chan *amqp091.Error, 1))
	if err = use(ch); err == nil {
		return nil
	}
	if len(closed) > 0 {
		err = fmt.Errorf("%w: %w", err, <-closed)
	}
	return errors.Join(ctx.Err(), err)
}

// declare creates the stream. RabbitMQ places its leader on the stream's node.
func (s stream) declare(ctx context.Context, arguments amqp091.Table) error {
	if arguments == nil {
		arguments = amqp091.Table{}
	}
	arguments[amqp091.QueueTypeArg] = amqp091.QueueTypeStream
	return withChannel(ctx, s.url, func(ch *amqp091.Channel) error {
		_, err := ch.QueueDeclare(s.name, true, false, false, false, arguments)
		return err
	})
}

func (s stream) delete(ctx context.Context) error {
	return withChannel(ctx, s.url, func(ch *amqp091.Channel) error {
		_, err := ch.QueueDelete(s.name, false, false, false)
		return err
	})
}

// publish appends persistent messages and waits for their confirms.
func (s stream) publish(ctx context.Context, count, size int) error {
	message := amqp091.Publishing{DeliveryMode: amqp091.Persistent, Body: make([]byte, size)}
	rand.Read(message.Body)
	return bench.InParallel(streamPublishers, streamPublishers, func(publisher int) error {
		return withChannel(ctx, s.url, func(ch *amqp091.Channel) error {
			if err := ch.Confirm(false); err != nil {
				return err
			}
			confirms := ch.NotifyPublish(make(chan amqp091.Confirmation, publishWindow))
			share := (count + publisher) / streamPublishers
			for sent, confirmed := 0, 0; confirmed < share; {
				if sent < share && sent-confirmed < publishWindow {
					if err := ch.Publish("", s.name, false, false, message); err != nil {
						return err
					}
					sent++
					continue
				}
				confirmed++
				if !(<-confirms).Ack {
					return errors.New("the broker rejected a message or closed the channel")
				}
			}
			return nil
		})
	})
}

// consume starts a consumer at a value of x-stream-offset.
func consume[P string | int64 | time.Time](ch *amqp091.Channel, name, tag string, from P) (<-chan amqp091.Delivery, error) {
	return ch.Consume(name, tag, false, false, false, false, amqp091.Table{"x-stream-offset": from})
}

// receive returns the next delivery and its offset.
func receive(deliveries <-chan amqp091.Delivery) (amqp091.Delivery, int64, error) {
	d, open := <-deliveries
	offset, ok := d.Headers["x-stream-offset"].(int64)
	switch {
	case !open:
		return d, 0, errors.New("the consumer ended early")
	case !ok:
		return d, 0, errors.New("a delivery has no x-stream-offset")
	}
	return d, offset, nil
}

// replay reads the first count messages, and fails unless their offsets count up from 0.
func (s stream) replay(ctx context.Context, count int) error {
	return withChannel(ctx, s.url, func(ch *amqp091.Channel) error {
		if err := ch.Qos(replayPrefetch, 0, false); err != nil {
			return err
		}
		deliveries, err := consume(ch, s.name, "", "first")
		if err != nil {
			return err
		}
		for want := range int64(count) {
			d, offset, err := receive(deliveries)
			if err == nil && offset != want {
				err = fmt.Errorf("received offset %d", offset)
			}
			if err == nil && (want+1)%ackInterval == 0 {
				err = d.Ack(true)
			}
			if err != nil {
				return fmt.Errorf("replay offset %d of %s: %w", want, s.name, err)
			}
		}
		return nil
	})
}
