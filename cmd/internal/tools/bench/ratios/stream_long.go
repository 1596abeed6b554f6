package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

const (
	shortLength = 10_000 // messages in the stream that a long one is compared with
	seeks       = 100    // of each kind, in each stream and round
)

// smallMemory holds the flags of a Warren node whose memory is measured.
var smallMemory = []string{"--memory", "256MiB"}

// onEachCluster calls sample for each system, with a cluster that runs alone.
func onEachCluster(ctx context.Context, s settings, sample func(cluster) error) error {
	all, err := s.systems()
	if err != nil {
		return err
	}
	for _, system := range all {
		c, err := start(ctx, system)
		if err != nil {
			return err
		}
		err = sample(c)
		c.Stop()
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return nil
}

// phase times work on a number of messages, and records it with the nodes' peak memory.
func (c cluster) phase(t *table, name string, messages int, work func() error) error {
	figures, err := c.timed(messages, work)
	peak, errPeak := c.peakMiB()
	if err = errors.Join(err, errPeak); err == nil {
		t.add(name, c.name, append(figures, figure{"peak RSS, MiB", peak})...)
	}
	return err
}

// measureLongStream publishes a long stream, restarts all nodes, replays it and seeks in it. Only
// the seeks have several rounds.
func measureLongStream(ctx context.Context, s settings, t *table) error {
	count, size := cmp.Or(s.messages, 10_000_000), s.sizesOr(100)[0]
	s.serveFlags = smallMemory
	return onEachCluster(ctx, s, func(c cluster) error {
		short, long := span{name: "short", count: shortLength}, span{name: "long", count: count}
		if err := short.fill(ctx, c, size); err != nil {
			return err
		}
		if err := c.phase(t, "publish", count, func() error { return long.fill(ctx, c, size) }); err != nil {
			return err
		}
		url, err := c.restart(ctx, t)
		if err = cmp.Or(err, c.evict()); err != nil {
			return err
		}
		if err := c.phase(t, "replay", count, func() error { return stream{url, long.name}.replay(ctx, count) }); err != nil {
			return err
		}
		return withChannel(ctx, url, func(ch *amqp091.Channel) error {
			err := ch.Qos(1, 0, false)
			for round := 0; round < s.rounds && err == nil; round++ {
				err = errors.Join(compareSeeks(t, c.name, "seek by offset", ch, short, long, span.seekOffset),
					compareSeeks(t, c.name, "seek by time", ch, short, long, span.seekTime))
			}
			return err
		})
	})
}

// restart restarts all nodes, records what that costs, and returns the new leader's URL.
func (c cluster) restart(ctx context.Context, t *table) (string, error) {
	stopped, err := c.Restart()
	if err != nil {
		return "", err
	}
	if err := c.Recover(ctx, mainQueue); err != nil {
		return "", err
	}
	took := time.Since(stopped)
	peak, errPeak := c.peakMiB()
	leader, err := c.leader(ctx)
	if err = errors.Join(err, errPeak); err != nil {
		return "", err
	}
	t.add("restart", c.name, figure{"until healthy, s", took.Seconds()}, figure{"peak RSS, MiB", peak})
	return c.AMQP[leader], nil
}

// span describes the offsets and arrival times of a stream.
type span struct {
	name     string
	count    int
	from, to time.Time // whole seconds, like AMQP's timestamps; a message arrived after each
}

// fill creates the stream. Its second half begins in a new second, so that even in a short stream a
// timestamp can select a message other than the first.
func (s *span) fill(ctx context.Context, c cluster, size int) error {
	st, err := c.newFilledStream(ctx, s.name, s.count/2, size)
	if err != nil {
		return err
	}
	s.from = time.Now().Truncate(time.Second).Add(time.Second)
	time.Sleep(time.Until(s.from) + 50*time.Millisecond) // the leader's clock may lag slightly
	if err := st.publish(ctx, s.count-s.count/2-1, size); err != nil {
		return err
	}
	s.to = time.Now().Add(-50 * time.Millisecond).Truncate(time.Second)
	return st.publish(ctx, 1, size)
}

// seekOffset consumes the message at a random offset.
func (s span) seekOffset(ch *amqp091.Channel) (time.Duration, error) {
	want := rand.Int64N(int64(s.count))
	offset, took, err := seek(ch, s.name, want)
	if err == nil && offset != want {
		err = fmt.Errorf("a seek to offset %d of %s returned offset %d", want, s.name, offset)
	}
	return took, err
}

// seekTime consumes the message at a random time in the stream's second half.
func (s span) seekTime(ch *amqp091.Channel) (time.Duration, error) {
	at := s.from.Add(rand.N(s.to.Sub(s.from) + time.Second))
	offset, took, err := seek(ch, s.name, at)
	if err == nil && offset < int64(s.count/2) {
		err = fmt.Errorf("a seek to %v in %s returned offset %d, which is older", at, s.name, offset)
	}
	return took, err
}

// seek returns the first offset that a new consumer receives, and the time until its delivery.
func seek[P int64 | time.Time](ch *amqp091.Channel, name string, to P) (int64, time.Duration, error) {
	const tag = "seek"
	begin := time.Now()
	deliveries, err := consume(ch, name, tag, to)
	if err != nil {
		return 0, 0, err
	}
	d, offset, err := receive(deliveries)
	took := time.Since(begin)
	return offset, took, cmp.Or(err, ch.Cancel(tag, false), d.Ack(false))
}

// compareSeeks alternates between two streams, and records the median times.
func compareSeeks(t *table, system, scenario string, ch *amqp091.Channel, short, long span,
	seekIn func(span, *amqp091.Channel) (time.Duration, error)) error {
	var inShort, inLong []float64
	for range seeks {
		a, errShort := seekIn(short, ch)
		b, errLong := seekIn(long, ch)
		if err := errors.Join(errShort, errLong); err != nil {
			return err
		}
		inShort, inLong = append(inShort, milliseconds(a)), append(inLong, milliseconds(b))
	}
	a, b := median(inShort), median(inLong)
	t.add(scenario, system, figure{"short stream, ms", a}, figure{"long stream, ms", b}, figure{"long/short", b / a})
	return nil
}

// measureReaders replays one stream from disk with many consumers at once, each on a connection of
// its own to the leader.
func measureReaders(ctx context.Context, s settings, t *table) error {
	count, size := cmp.Or(s.messages, shortLength), s.sizesOr(1024)[0]
	s.serveFlags = smallMemory
	return onEachCluster(ctx, s, func(c cluster) error {
		st, err := c.newFilledStream(ctx, replayedStream, count, size)
		err = cmp.Or(err, c.awaitSnapshot(ctx))
		for round := 0; round < s.rounds && err == nil; round++ {
			err = cmp.Or(c.evict(), c.replayConcurrently(ctx, t, st, s.readers, count, size))
		}
		return err
	})
}

func (c cluster) replayConcurrently(ctx context.Context, t *table, st stream, readers, count, size int) error {
	scenario := fmt.Sprint(readers, " readers")
	if _, err := c.peakMiB(); err != nil { // leaves out the publishing
		return err
	}
	before, errBefore := c.bytesRead()
	err := c.phase(t, scenario, readers*count, func() error {
		return bench.InParallel(readers, readers, func(int) error { return st.replay(ctx, count) })
	})
	after, errAfter := c.bytesRead()
	if err = errors.Join(err, errBefore, errAfter); err == nil {
		t.add(scenario, c.name, figure{"bytes read/body byte", float64(after-before) / float64(readers*count) / float64(max(size, 1))})
	}
	return err
}
