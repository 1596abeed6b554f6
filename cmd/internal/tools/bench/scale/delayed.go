package main

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/client"
)

const (
	delayedPerN  = 10
	delayedQueue = "delayed"

	// publishTime is the first guess at the time that publishing one message takes. It is generous,
	// because an attempt that must be repeated takes minutes at the larger size.
	publishTime = 60 * time.Microsecond
)

var delayedMessages = fixture{cases: []benchCase{
	{"delayed", "releasing 10 N delayed messages that are due at the same time", (*cluster).releaseDelayed},
}}

// errTooEarly means that messages were due before the measurement began.
var errTooEarly = errors.New("the messages were due too early")

// dueHeaders returns the headers that keep a message waiting until a time.
type dueHeaders func(due time.Time) object

func (c *cluster) releaseDelayed(ctx context.Context) (sample, error) {
	if _, err := c.ch.DeclareQueue(ctx, client.Queue{Name: delayedQueue, Durable: true}); err != nil {
		return sample{}, err
	}
	return c.release(ctx, func(due time.Time) object { return object{"x-delay": max(time.Until(due).Milliseconds(), 1)} })
}

// release keeps the cost of publishing out of the measurement. If publishing takes longer than the
// delay, it starts over with more time.
func (c *cluster) release(ctx context.Context, headers dueHeaders) (sample, error) {
	count := delayedPerN * c.n
	delay := 8*c.window + time.Duration(count)*publishTime
	for {
		began := time.Now()
		s, err := c.releaseAt(ctx, count, began.Add(delay), headers)
		if !errors.Is(err, errTooEarly) {
			return s, err
		}
		delay = time.Since(began) * 3 / 2
		if err := errors.Join(c.awaitReleased(ctx, count), c.purge(ctx, delayedQueue, count)); err != nil {
			return sample{}, err
		}
	}
}

func (c *cluster) releaseAt(ctx context.Context, count int, due time.Time, headers dueHeaders) (sample, error) {
	_, err := c.publish(ctx, "", count, func(i int) publication {
		return publication{delayedQueue, client.Message{Headers: headers(due), Body: smallBody(i)}}
	})
	if err != nil {
		return sample{}, err
	}
	// The measurement begins by waiting for idle nodes, which takes a window or more.
	if err := pause(ctx, time.Until(due)-3*c.window); err != nil {
		return sample{}, err
	}
	var early time.Duration
	s, err := c.measureChange(ctx, func(ctx context.Context) error {
		early = time.Until(due)
		state, err := inspect(ctx, c.ch, delayedQueue)
		switch {
		case err != nil:
			return err
		case state.Messages > 0:
			return errTooEarly
		}
		return errors.Join(pause(ctx, time.Until(due)), c.awaitReleased(ctx, count))
	})
	if err != nil {
		return s, err
	}
	s.elapsed -= early
	return s, errors.Join(c.awaitMetric(ctx, "warren_delayed_messages", 0), c.purge(ctx, delayedQueue, count))
}

func (c *cluster) awaitReleased(ctx context.Context, count int) error {
	return eventually(ctx, func() error {
		state, err := inspect(ctx, c.ch, delayedQueue)
		return errors.Join(err, expect("messages released", int(state.Messages), count))
	})
}
