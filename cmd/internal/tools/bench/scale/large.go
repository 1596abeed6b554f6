package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/client"
)

const (
	largeQueue  = "large"
	largeBudget = "256MiB"
	largeBytes  = 128 << 20 // at ten times the default size
)

// Each protocol gets new nodes, whose memory the other has not raised.
var (
	largeNative = fixture{flags: largeFlags, cases: []benchCase{
		{"large-native", "publishing and getting one message of 12.8 or 128 MiB with --memory " + largeBudget, (*cluster).largeNative},
	}}
	largeAMQP = fixture{flags: largeFlags, cases: []benchCase{
		{"large-amqp", "the same over AMQP, through a follower", (*cluster).largeAMQP},
	}}
)

func largeFlags(settings) []string { return []string{"--memory", largeBudget} }

// errRefused means that the cluster declined a message for its size, which is a valid answer.
var errRefused = errors.New("refused")

// large measures publishing a large message and, unless that is refused, getting it.
func (c *cluster) large(ctx context.Context, publish func([]byte) error, get func() ([]byte, error)) (sample, error) {
	if _, err := c.ch.DeclareQueue(ctx, client.Queue{Name: largeQueue, Durable: true}); err != nil {
		return sample{}, err
	}
	body := make([]byte, int64(c.n)*largeBytes/(factor*defaultSize))
	rand.Read(body)
	size := mebibytes(int64(len(body))) + " MiB"

	var refusal error
	in, err := c.measureChange(ctx, func(context.Context) error {
		err := publish(body)
		if errors.Is(err, errRefused) {
			refusal, err = err, nil
		}
		return err
	})
	if err != nil {
		return in, err
	}
	if refusal != nil {
		in.note = fmt.Sprintf("%s %v", size, refusal)
		return in, errors.Join(c.purge(ctx, largeQueue, 0), c.awaitMetric(ctx, "warren_upload_bytes", 0))
	}

	var got []byte
	out, err := c.measureChange(ctx, func(context.Context) (err error) {
		got, err = get()
		return err
	})
	s := combine(in, out)
	s.cpu, s.elapsed = in.cpu+out.cpu, in.elapsed+out.elapsed
	s.note = fmt.Sprintf("%s; peak MiB %s to publish and %s to get", size, mebibytes(in.peak), mebibytes(out.peak))
	if err == nil && !bytes.Equal(got, body) {
		err = errors.New("the body has changed")
	}
	return s, err
}

func (c *cluster) largeNative(ctx context.Context) (sample, error) {
	return c.large(ctx, func(body []byte) error {
		_, err := c.ch.Publish(ctx, "", largeQueue, client.Message{Body: body})
		if errors.Is(err, client.ErrContentTooLarge) {
			return fmt.Errorf("%w: %w", errRefused, err)
		}
		return err
	}, func() ([]byte, error) { return take(ctx, c.ch, largeQueue) })
}

func (c *cluster) largeAMQP(ctx context.Context) (sample, error) {
	conn, ch, err := c.openAMQP(c.follower())
	if err != nil {
		return sample{}, err
	}
	// The library's calls end only when their connection does.
	disconnect := func() { _ = conn.CloseDeadline(time.Now()) }
	defer disconnect()
	defer context.AfterFunc(ctx, disconnect)()
	if err := ch.Confirm(false); err != nil {
		return sample{}, err
	}
	closed := ch.NotifyClose(make(chan *amqp091.Error, 1))
	return c.large(ctx, func(body []byte) error {
		confirm, err := ch.PublishWithDeferredConfirm("", largeQueue, false, false, amqp091.Publishing{DeliveryMode: amqp091.Persistent, Body: body})
		switch {
		case err == nil && confirm.Wait():
			return nil
		case !ch.IsClosed():
			return errors.Join(err, errors.New("the message was not confirmed"))
		}
		reason := <-closed
		if reason != nil && (reason.Code == amqp091.PreconditionFailed || reason.Code == amqp091.ContentTooLarge) {
			return fmt.Errorf("%w: %s", errRefused, reason.Reason)
		}
		return errors.Join(ctx.Err(), fmt.Errorf("the channel was closed: %v", reason))
	}, func() ([]byte, error) {
		d, _, err := ch.Get(largeQueue, true)
		return d.Body, err
	})
}

// openAMQP opens an AMQP connection to a node, and a channel.
func (c *cluster) openAMQP(node int) (*amqp091.Connection, *amqp091.Channel, error) {
	conn, err := amqp091.DialConfig(c.amqpURL(node), amqp091.Config{Heartbeat: heartbeat})
	if err != nil {
		return nil, nil, err
	}
	ch, err := conn.Channel()
	if err != nil {
		_ = conn.CloseDeadline(time.Now())
		return nil, nil, err
	}
	return conn, ch, nil
}
