package client_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/client"
)

var asStream = map[string]any{"x-queue-type": "stream"}

// read starts a consumer of the stream "s".
func (s *simulated) read(o client.ConsumeOptions) *client.Consumer {
	s.Helper()
	c, err := s.ch.Consume(s.ctx, "s", o)
	s.check(err)
	return c
}

func from(p client.Position) client.ConsumeOptions {
	return client.ConsumeOptions{Stream: client.StreamOptions{Start: p}}
}

// take returns the next delivery, which must have the given offset.
func (s *simulated) take(c *client.Consumer, want uint64) *client.Delivery {
	s.Helper()
	for d, err := range c.All(s.ctx) {
		s.check(err)
		if got, ok := d.Offset(); !ok || got != want {
			s.Fatalf("consumer %s got offset %d (%t), want %d", c.Tag(), got, ok, want)
		}
		return d
	}
	s.Fatal("the consumer ended")
	return nil
}

// expectOnly acknowledges the deliveries with these offsets, and checks that no other follows.
func (s *simulated) expectOnly(c *client.Consumer, offsets ...uint64) {
	s.Helper()
	for _, offset := range offsets {
		s.check(s.take(c, offset).Ack(s.ctx))
	}
	select {
	case d := <-c.Deliveries():
		s.Fatalf("consumer %s got %+v after %v (error %v)", c.Tag(), d, offsets, c.Err())
	case <-time.After(100 * time.Millisecond):
	}
}

// whileAway disconnects the client, and lets another one act before it reconnects.
func (s *simulated) whileAway(act func(other *simulated)) {
	s.Helper()
	for _, node := range s.cluster.Names() {
		s.cluster.Net.Cut("client", node)
	}
	s.cluster.Net.Reset("client")
	conn, err := client.Dial(s.ctx, s.cluster.Addresses(), client.WithDialer(s.cluster.Net.Attach("other").Dial))
	s.check(err)
	defer conn.Close(s.ctx)
	ch, err := conn.Channel(s.ctx)
	s.check(err)
	act(&simulated{fixture: fixture{s.T, s.ctx, conn, ch}})
	if s.conn.Leader() != "" {
		s.Fatal("the client is connected")
	}
	s.cluster.Net.Heal()
	s.check(s.ch.Qos(s.ctx, client.DefaultPrefetch, false)) // waits for the reconnection
}

func TestStreamStartPositions(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("s", asStream)
		s.send("s", "0", "1")
		time.Sleep(3 * time.Second)
		synctest.Wait()
		between := time.Now()
		s.send("s", "2", "3")
		for i, c := range []struct {
			start client.Position
			want  uint64
		}{
			{client.Position{}, 4}, {client.FromFirst(), 0}, {client.FromLast(), 3}, {client.FromNext(), 4},
			{client.FromOffset(1), 1}, {client.FromOffset(math.MaxUint64), 4},
			{client.FromTime(between), 2}, {client.FromTime(time.Time{}), 0}, {client.FromTime(between.Add(time.Hour)), 4},
			{client.FromAge(1500 * time.Millisecond), 2}, {client.FromAge(math.MaxInt64), 0}, {client.FromAge(-1), 4},
		} {
			consumer := s.read(from(c.start))
			if got, ok := consumer.StartOffset(); !ok || got != c.want {
				s.Errorf("position %d starts at %d (%t), want %d", i, got, ok, c.want)
			} else if got < 4 {
				s.take(consumer, got)
			}
		}
	})
}

func TestStreamConsumersContinueAfterAFailover(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("s", asStream)
		s.send("s", "0", "1", "2")
		type reader struct {
			*client.Consumer
			want []uint64
		}
		readers := []reader{ // none of them has received anything
			{s.read(client.ConsumeOptions{}), []uint64{3, 4}},
			{s.read(from(client.FromNext())), []uint64{3, 4}},
			{s.read(from(client.FromLast())), []uint64{2, 3, 4}},
			{s.read(from(client.FromAge(time.Second))), []uint64{0, 1, 2, 3, 4}},
			{s.read(client.ConsumeOptions{Arguments: map[string]any{"x-stream-offset": "last"}}), []uint64{2, 3, 4}},
		}
		var unsettled []*client.Delivery
		for _, o := range []client.ConsumeOptions{
			from(client.FromFirst()),
			{Arguments: map[string]any{"x-stream-offset": "first"}},
			{AutoAck: true, Stream: client.StreamOptions{Start: client.FromFirst()}},
		} {
			c := s.read(o)
			unsettled = append(unsettled, s.take(c, 0))
			readers = append(readers, reader{c, []uint64{1, 2, 3, 4}})
		}
		s.check(s.cluster.Stop(s.cluster.Leader()))
		s.whileAway(func(other *simulated) {
			time.Sleep(2 * time.Second)
			other.send("s", "3", "4")
		})
		for _, d := range unsettled {
			s.check(errors.Join(d.AckAsync(), d.Ack(s.ctx)))
		}
		for _, r := range readers {
			s.expectOnly(r.Consumer, r.want...)
		}
	})
}

func TestStreamConsumerKeepsItsFilterAndCursor(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("s", asStream)
		for _, value := range []any{"a", "b", nil, "a", "b"} {
			_, err := s.ch.Publish(s.ctx, "", "s", client.Message{Headers: map[string]any{client.FilterValueHeader: value}})
			s.check(err)
		}
		filtered := s.read(client.ConsumeOptions{Stream: client.StreamOptions{Start: client.FromFirst(),
			Filter: []string{"a"}, MatchUnfiltered: true}})
		s.take(filtered, 0)
		named := s.read(client.ConsumeOptions{Stream: client.StreamOptions{Start: client.FromFirst(), Cursor: "c"}})
		s.check(s.take(named, 0).Ack(s.ctx))
		unsettled := s.take(named, 1)
		s.whileAway(func(*simulated) {})
		if err := unsettled.Ack(s.ctx); !errors.Is(err, client.ErrStaleDelivery) {
			s.Errorf("acknowledging an earlier delivery of a cursor: %v", err)
		}
		s.expectOnly(filtered, 2, 3)
		s.expectOnly(named, 1, 2, 3, 4)
	})
}

// The receivers run while the client discards the deliveries of each lost connection.
func TestStreamReceiversSeeEachMessageOnce(t *testing.T) {
	const messages, resetEvery = 1000, 97
	simulate(t, func(s *simulated) {
		s.declare("s", asStream)
		s.publish("s", numbered(messages)...)
		c := s.read(from(client.FromFirst()))
		offsets := make(chan uint64)
		var receivers sync.WaitGroup
		defer receivers.Wait()
		ctx, stop := context.WithCancel(s.ctx)
		defer stop()
		for range 4 {
			receivers.Go(func() {
				for d, err := range c.All(ctx) {
					if err != nil {
						return
					}
					offset, _ := d.Offset()
					if offset%resetEvery == 0 {
						s.cluster.Net.Reset("client")
					}
					_ = d.AckAsync()
					select {
					case offsets <- offset:
					case <-ctx.Done():
					}
				}
			})
		}
		seen := map[uint64]bool{}
		for len(seen) < messages {
			select {
			case offset := <-offsets:
				if seen[offset] {
					s.Fatalf("offset %d was repeated", offset)
				}
				seen[offset] = true
			case <-ctx.Done():
				s.Fatalf("got only %d messages", len(seen))
			}
		}
	})
}

func TestStreamReplacedDuringAReconnectionEndsItsConsumers(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("s", asStream)
		s.send("s", "old")
		wasQueue, err := s.ch.Consume(s.ctx, "q", client.ConsumeOptions{})
		s.check(err)
		consumers := []*client.Consumer{wasQueue, s.read(from(client.FromNext())),
			s.read(client.ConsumeOptions{Stream: client.StreamOptions{Start: client.FromOffset(1), Cursor: "c"}})}
		s.whileAway(func(other *simulated) {
			for _, name := range []string{"s", "q"} {
				_, err := other.ch.DeleteQueue(s.ctx, name, false, false)
				s.check(err)
				other.declare(name, asStream)
				other.send(name, "0", "1", "2")
			}
		})
		for i, c := range consumers {
			for d, err := range c.All(s.ctx) {
				if !errors.Is(err, client.ErrCancelled) || !strings.Contains(err.Error(), "declared again") {
					s.Fatalf("consumer %d got %+v, %v", i, d, err)
				}
			}
		}
		if list, err := s.conn.Consumers(s.ctx, ""); err != nil || len(list) > 0 {
			s.Errorf("the broker has the consumers %+v, %v", list, err)
		}
	})
}

func TestStreamConsumerOvertakenDuringAReconnection(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("s", map[string]any{"x-queue-type": "stream", "x-max-length-bytes": 1})
		c := s.read(from(client.FromNext()))
		s.whileAway(func(other *simulated) { other.send("s", "0", "1", "2") })
		s.expectOnly(c, 2)
	})
}

func TestHandleRetriesOnAStreamWithoutACursor(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("s", asStream)
		s.send("s", "fails once", "is rejected", "always fails", "is not reached")
		ctx, stop := context.WithCancel(s.ctx)
		defer stop()
		var calls []string
		options := client.HandleOptions{Stream: client.StreamOptions{Start: client.FromFirst()}}
		s.check(s.ch.Handle(ctx, "s", options, func(ctx context.Context, d *client.Delivery) error {
			offset, _ := d.Offset()
			calls = append(calls, fmt.Sprint(offset, d.Redelivered))
			switch {
			case offset == 0 && d.Redelivered:
				return nil
			case offset == 1:
				_ = d.Reject(ctx)
			case d.Redelivered:
				stop()
			}
			return errors.New("failed")
		}))
		if want := []string{"0 false", "0 true", "1 false", "2 false", "2 true"}; !slices.Equal(calls, want) {
			s.Errorf("got the calls %q, want %q", calls, want)
		}
	})
}

// Handle would otherwise retry the handler forever, because the broker does not repeat the message.
func TestTxWithoutACursorCommitsAfterAReconnection(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("s", asStream)
		s.send("s", "0", "1")
		c := s.read(from(client.FromFirst()))
		stale := s.take(c, 0)
		s.whileAway(func(*simulated) {})
		current := s.take(c, 1)
		tx := s.ch.Tx()
		tx.Ack(stale)
		tx.Publish("", "s", client.Message{})
		_, err := tx.Commit(s.ctx)
		s.check(err)
		s.check(current.Ack(s.ctx)) // it may have the same delivery tag
		s.expectOnly(c, 2)
	})
}

func TestHandleDoesNotRetryAfterATxSettledTheDelivery(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("s", asStream)
		s.send("s", "0")
		ctx, stop := context.WithTimeout(s.ctx, time.Second)
		defer stop()
		calls, options := 0, client.HandleOptions{Stream: client.StreamOptions{Start: client.FromFirst()}}
		_ = s.ch.Handle(ctx, "s", options, func(ctx context.Context, d *client.Delivery) error {
			calls++
			tx := s.ch.Tx()
			tx.Ack(d)
			_, err := tx.Commit(ctx)
			return errors.Join(err, errors.New("failed afterwards"))
		})
		if calls != 1 {
			s.Errorf("the handler was called %d times", calls)
		}
	})
}

func TestStreamRefusalsLeaveTheChannelOpen(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("s", asStream)
		s.send("s", "0")
		_, err := s.ch.Publish(s.ctx, "", "q", client.Message{Headers: map[string]any{"x-stream-offset": int64(7)}})
		s.check(err)
		held := s.take(s.read(client.ConsumeOptions{Stream: client.StreamOptions{Start: client.FromFirst(), Cursor: "c"}}), 0)
		refused := func(err, want error, text string) {
			s.Helper()
			if !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
				s.Errorf("got %v, want %v with %q", err, want, text)
			}
		}
		_, err = s.ch.Get(s.ctx, "s", false)
		refused(err, client.ErrNotImplemented, "stream")
		_, err = s.ch.Purge(s.ctx, "s")
		refused(err, client.ErrNotImplemented, "stream")
		_, err = s.ch.Consume(s.ctx, "q", from(client.FromFirst()))
		refused(err, client.ErrPreconditionFailed, "x-stream-offset")
		_, err = s.ch.Consume(s.ctx, "s", client.ConsumeOptions{Stream: client.StreamOptions{Cursor: "a\nb"}})
		refused(err, client.ErrPreconditionFailed, "x-stream-cursor")
		both := from(client.FromFirst())
		both.Arguments = map[string]any{"x-stream-offset": "last"}
		_, err = s.ch.Consume(s.ctx, "s", both)
		refused(err, client.ErrPreconditionFailed, "both")
		s.check(held.Ack(s.ctx)) // fails after a reconnection

		c, err := s.ch.Consume(s.ctx, "q", client.ConsumeOptions{})
		s.check(err)
		d := <-c.Deliveries()
		if offset, ok := d.Offset(); ok || d.Redelivered {
			s.Errorf("the message of a queue has offset %d (%t), redelivered %t", offset, ok, d.Redelivered)
		}
	})
}
