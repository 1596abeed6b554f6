package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

const (
	// replayCommand replays replayedStream in a child process, because the measuring client's latency
	// would otherwise include the replaying client's garbage collections.
	replayCommand  = "replay-once"
	replayedStream = "replayed"

	probeInterval = 2 * time.Millisecond // pause between two messages to the other queue
	probeSize     = 256
)

func runReplayCommand(ctx context.Context, url, messages string) error {
	count, err := strconv.Atoi(messages)
	if err != nil {
		return err
	}
	return stream{url, replayedStream}.replay(ctx, count)
}

// measureIsolation compares the latency of mainQueue before and during a replay from disk.
func measureIsolation(ctx context.Context, s settings, t *table) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	count, filled := cmp.Or(s.messages, 100_000), map[string]bool{}
	return onRunningClusters(ctx, s, func(c cluster) error {
		if !filled[c.name] {
			filled[c.name] = true
			_, err := c.newFilledStream(ctx, replayedStream, count, s.sizesOr(1024)[0])
			if err = cmp.Or(err, c.awaitSnapshot(ctx)); err != nil {
				return err
			}
		}
		leader, err := c.leader(ctx)
		if err != nil {
			return err
		}
		for _, p := range s.placements {
			if err := c.evict(); err != nil {
				return err
			}
			url := pick(p, c.AMQP, leader)[0]
			alone, err := probe(ctx, url, func() error { time.Sleep(s.duration); return nil })
			if err != nil {
				return err
			}
			replay := exec.CommandContext(ctx, self, replayCommand, url, strconv.Itoa(count))
			replay.Stderr = os.Stderr
			begin := time.Now()
			during, err := probe(ctx, url, replay.Run)
			if err != nil {
				return err
			}
			figures := slices.Concat(compareP99("confirm", alone.confirm, during.confirm),
				compareP99("delivery", alone.delivery, during.delivery))
			t.add(string(p), c.name, append(figures, figure{"replayed/s", float64(count) / time.Since(begin).Seconds()})...)
		}
		return nil
	})
}

func compareP99(name string, alone, during []float64) []figure {
	p99 := func(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)*99/100] }
	a, b := p99(alone), p99(during)
	return []figure{{name + " p99 alone, ms", a}, {name + " p99 in a replay, ms", b}, {name + " p99 ratio", b / a}}
}

// latencies holds the times from each publish to its confirm and to its delivery, in ms.
type latencies struct{ confirm, delivery []float64 }

// probe sends messages through mainQueue, one at a time and at least one, while work runs.
func probe(ctx context.Context, url string, work func() error) (l latencies, err error) {
	err = withChannel(ctx, url, func(publisher *amqp091.Channel) error {
		return withChannel(ctx, url, func(consumer *amqp091.Channel) error {
			deliveries, err := consumer.Consume(mainQueue, "", false, false, false, false, nil)
			if err = errors.Join(err, publisher.Confirm(false)); err != nil {
				return err
			}
			confirms := publisher.NotifyPublish(make(chan amqp091.Confirmation, 1))
			done := make(chan error, 1)
			go func() { done <- work() }()
			for {
				if err := l.sample(publisher, confirms, deliveries); err != nil {
					return errors.Join(err, <-done)
				}
				select {
				case err := <-done:
					return err
				case <-time.After(probeInterval):
				}
			}
		})
	})
	return l, err
}

// sample publishes one message and waits for its confirm and its delivery.
func (l *latencies) sample(ch *amqp091.Channel, confirms <-chan amqp091.Confirmation, deliveries <-chan amqp091.Delivery) error {
	begin := time.Now()
	err := ch.Publish("", mainQueue, false, false, amqp091.Publishing{DeliveryMode: amqp091.Persistent, Body: make([]byte, probeSize)})
	for err == nil && (confirms != nil || deliveries != nil) {
		select {
		case c := <-confirms:
			if l.confirm, confirms = append(l.confirm, milliseconds(time.Since(begin))), nil; !c.Ack {
				err = fmt.Errorf("a message to %s was not confirmed", mainQueue)
			}
		case d := <-deliveries:
			l.delivery, deliveries = append(l.delivery, milliseconds(time.Since(begin))), nil
			err = d.Ack(false) // fails if the consumer has ended
		}
	}
	return err
}
