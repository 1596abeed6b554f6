package client_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

// failures returns the number of failed deliveries of each message in the queue "q".
func (s *simulated) failures() (counts []uint32) {
	for _, m := range s.peek("q", client.Peek{Limit: 1000}) {
		counts = append(counts, m.Deliveries)
	}
	return counts
}

// connect opens a second connection, with one channel.
func (s *simulated) connect() (*client.Connection, *client.Channel) {
	s.Helper()
	conn, err := client.Dial(s.ctx, s.cluster.Addresses(), client.WithDialer(s.cluster.Net.Attach("worker").Dial))
	s.check(err)
	ch, err := conn.Channel(s.ctx)
	s.check(err)
	return conn, ch
}

func TestOnlyReceivedMessagesUseAnAttempt(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	type worker struct {
		conn     *client.Connection
		ch       *client.Channel
		consumer *client.Consumer
	}
	for name, stop := range map[string]func(ctx context.Context, w worker){
		"Channel.Close":               func(ctx context.Context, w worker) { _ = w.ch.Close(ctx) },
		"Connection.Close":            func(ctx context.Context, w worker) { _ = w.conn.Close(ctx) },
		"Close with an ended context": func(_ context.Context, w worker) { _ = w.conn.Close(ended) },
		"Both with an ended context": func(_ context.Context, w worker) {
			_ = w.ch.Close(ended)
			_ = w.conn.Close(ended)
		},
		"Cancel and Close": func(ctx context.Context, w worker) {
			_ = w.consumer.Cancel(ctx)
			_ = w.conn.Close(ctx)
		},
	} {
		for _, autoAck := range []bool{false, true} {
			for _, settled := range []bool{false, true} { // otherwise deliveries are still arriving
				simulate(t, func(s *simulated) {
					const total = 100
					s.send("q", make([]string, total)...)
					conn, ch := s.connect()
					defer conn.Close(s.ctx)
					consumer, err := ch.Consume(s.ctx, "q", client.ConsumeOptions{AutoAck: autoAck})
					s.check(err)
					if d := <-consumer.Deliveries(); d.Attempt != 1 {
						s.Errorf("the first delivery has attempt %d", d.Attempt)
					}
					if settled {
						s.advance()
					}
					stop(s.ctx, worker{conn, ch, consumer})
					s.advance()
					want := make([]uint32, total-1)
					if !autoAck {
						want = append([]uint32{1}, want...)
					}
					if got := s.failures(); !slices.Equal(got, want) {
						s.Errorf("%s, AutoAck %t: got failures %v, want %v", name, autoAck, got, want)
					}
				})
			}
		}
	}
}

// A worker may be stopped at any moment of its first request, before a delivery has reached it.
func TestInterruptedStartUsesNoAttempt(t *testing.T) {
	for name, start := range map[string]func(context.Context, *client.Channel) error{
		"Consume": func(ctx context.Context, ch *client.Channel) error {
			_, err := ch.Consume(ctx, "q", client.ConsumeOptions{})
			return err
		},
		"Get": func(ctx context.Context, ch *client.Channel) error {
			_, err := ch.Get(ctx, "q", false)
			return err
		},
		"Consume and Cancel": func(ctx context.Context, ch *client.Channel) error {
			consumer, err := ch.Consume(ctx, "q", client.ConsumeOptions{})
			if err == nil {
				err = consumer.Cancel(ctx)
			}
			return err
		},
	} {
		simulate(t, func(s *simulated) {
			s.send("q", "a", "b")
			for timeout, finished := time.Duration(0), false; !finished; timeout += 250 * time.Microsecond {
				conn, ch := s.connect()
				ctx, cancel := context.WithTimeout(s.ctx, timeout)
				finished = start(ctx, ch) == nil
				cancel()
				s.check(conn.Close(s.ctx))
				s.advance()
				if got := s.failures(); !finished && !slices.Equal(got, []uint32{0, 0}) {
					s.Fatalf("%s with a timeout of %v: got failures %v, want none", name, timeout, got)
				}
			}
		})
	}
}

// reconnectionLog is a log output that signals each reconnection.
type reconnectionLog chan struct{}

func (l reconnectionLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("connected to the leader")) {
		select {
		case l <- struct{}{}:
		default:
		}
	}
	return len(line), nil
}

func TestCloseWhileResumingUsesNoAttempt(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.send("q", "a", "b")
		reconnected := make(reconnectionLog, 1)
		conn, err := client.Dial(s.ctx, s.cluster.Addresses(), client.WithDialer(s.cluster.Net.Attach("worker").Dial),
			client.WithLogger(slog.New(slog.NewTextHandler(reconnected, nil))))
		s.check(err)
		defer conn.Close(s.ctx)
		ch, err := conn.Channel(s.ctx)
		s.check(err)
		_, err = ch.Consume(s.ctx, "q", client.ConsumeOptions{})
		s.check(err)
		s.advance()
		s.cluster.Crash(s.cluster.Leader(), 0)
		<-reconnected
		<-time.After(time.Microsecond) // in virtual time; the report is now in flight
		s.check(conn.Close(s.ctx))
		s.advance()
		if got := s.failures(); !slices.Equal(got, []uint32{0, 0}) {
			s.Errorf("got failures %v, want none", got)
		}
	})
}

func TestHandlePrefetchFollowsTheHandlers(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.send("q", make([]string, 3000)...)
		var duration atomic.Int64
		duration.Store(int64(100 * time.Millisecond))
		defer s.handle("q", 4, func(context.Context, *client.Delivery) error {
			<-time.After(time.Duration(duration.Load()))
			return nil
		})()
		expect := func(when string, want uint32) {
			rows, err := s.conn.Consumers(s.ctx, "")
			s.check(err)
			if len(rows) != 1 || rows[0].Prefetch != want {
				s.Errorf("%s: got consumers %+v, want a prefetch of %d", when, rows, want)
			}
		}
		expect("with slow handlers", 4)
		duration.Store(int64(10 * time.Millisecond))
		s.advance()
		expect("with handlers of 10 ms", 12)
		duration.Store(0)
		s.advance()
		expect("with fast handlers", client.DefaultPrefetch)
		duration.Store(int64(time.Second))
		s.send("q", make([]string, 20)...)
		for range 3 {
			s.advance()
		}
		expect("with slow handlers again", 4)
	})
}

func TestCrashingJobUsesNoAttemptOfOthers(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.send("q", "crashes", "b", "c")
		conn, ch := s.connect()
		ctx, stop := context.WithCancel(s.ctx)
		result := make(chan error)
		go func() {
			result <- ch.Handle(ctx, "q", client.HandleOptions{}, func(ctx context.Context, _ *client.Delivery) error {
				s.cluster.Net.Cut("worker", s.cluster.Names()[s.cluster.Leader()])
				<-ctx.Done()
				return ctx.Err()
			})
		}()
		for range 16 {
			s.advance()
		}
		if got := s.failures(); !slices.Equal(got, []uint32{1, 0, 0}) {
			s.Errorf("got failures %v, want one of the first message", got)
		}
		stop()
		s.check(<-result)
		s.check(conn.Close(s.ctx))
	})
}

func TestHandleCountsAttempts(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.send("q", "m")
		var attempts []int
		s.handle("q", 1, func(_ context.Context, d *client.Delivery) error {
			if attempts = append(attempts, d.Attempt); d.Attempt < 3 {
				return errHandler
			}
			return nil
		})()
		if !slices.Equal(attempts, []int{1, 2, 3}) {
			s.Errorf("got attempts %v, want 1 to 3", attempts)
		}
	})
}

func TestStopTimeoutLetsHandlersFinish(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.send("q", "3", "60", "1")
		ctx, stop := context.WithTimeout(s.ctx, time.Second)
		defer stop()
		began := time.Now()
		options := client.HandleOptions{Concurrency: 2, StopTimeout: 5 * time.Second}
		s.check(s.ch.Handle(ctx, "q", options, func(ctx context.Context, d *client.Delivery) error {
			seconds, _ := strconv.Atoi(string(d.Body))
			select {
			case <-time.After(time.Duration(seconds) * time.Second):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}))
		if took := time.Since(began).Round(time.Second); took != 6*time.Second {
			s.Errorf("Handle returned after %v, want 6 s", took)
		}
		s.expectReady("q", "60", "1")
	})
}

func TestAckWaitsForALeaderForTenSeconds(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.send("q", "m")
		d, err := s.ch.Get(s.ctx, "q", false)
		s.check(err)
		leader := s.cluster.Leader()
		follower := (leader + 1) % len(s.cluster.Names())
		s.cluster.Crash(leader, 0)
		s.cluster.Crash(follower, 0)
		began := time.Now()
		if err := d.Ack(s.ctx); !errors.Is(err, client.ErrOutcomeUnknown) || time.Since(began).Round(time.Second) != 10*time.Second {
			s.Errorf("got %v after %v, want ErrOutcomeUnknown after 10 s", err, time.Since(began))
		}
		s.check(s.cluster.Start(follower))
		s.send("q", "later")
		s.advance()
		s.expectReady("q", "later") // the acknowledgement was still sent
	})
}

func TestReplyToTheAddressOfAnExchange(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("replies", nil)
		s.check(s.ch.Bind(s.ctx, "amq.direct", "replies", "a/b", nil))
		_, err := s.ch.Publish(s.ctx, "", "q", client.Message{ReplyTo: "/exchanges/amq.direct/a%2Fb"})
		s.check(err)
		d, err := s.ch.Get(s.ctx, "q", true)
		s.check(err)
		s.check(d.Reply(s.ctx, client.Message{Body: []byte("answer")}))
		s.expectReady("replies", "answer")
	})
}
