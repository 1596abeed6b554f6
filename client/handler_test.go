package client_test

import (
	"bytes"
	"context"
	"errors"
	"log"
	"log/slog"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/client"
)

var errHandler = errors.New("cannot handle")

// handle starts Channel.Handle in the background and lets it run for a second. The returned
// function stops it and checks that it returns nil.
func (s *simulated) handle(queue string, concurrency int, h client.Handler) (stop func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	result := make(chan error, 1)
	go func() { result <- s.ch.Handle(ctx, queue, client.HandleOptions{Concurrency: concurrency}, h) }()
	time.Sleep(time.Second)
	synctest.Wait()
	return func() {
		s.Helper()
		cancel()
		s.check(<-result)
	}
}

func TestHandleConcurrencyAndPrefetch(t *testing.T) {
	for _, c := range []struct{ concurrency, qos, running, unacknowledged, total int }{
		{0, 5, 1, 5, 20},
		{8, 2, 8, 8, 20},
		{3, 200, 3, 200, 1500}, // more messages than may be in flight
	} {
		simulate(t, func(s *simulated) {
			s.send("q", make([]string, c.total)...)
			s.check(s.ch.Qos(s.ctx, uint32(c.qos), false))
			var calls atomic.Int32
			release, done := make(chan struct{}), make(chan struct{})
			stop := s.handle("q", c.concurrency, func(context.Context, *client.Delivery) error {
				if int(calls.Add(1)) == c.total {
					close(done)
				}
				<-release
				return nil
			})
			q, err := s.ch.DeclareQueue(s.ctx, client.Queue{Name: "q", Passive: true})
			if err != nil || int(calls.Load()) != c.running || c.total-int(q.Messages) != c.unacknowledged {
				s.Errorf("%+v: %d running, %d unacknowledged, %v", c, calls.Load(), c.total-int(q.Messages), err)
			}
			close(release)
			select {
			case <-done:
			case <-s.ctx.Done():
			}
			stop()
			s.expectReady("q")
		})
	}
}

func TestHandleRequeuesAfterErrorPanicAndGoexit(t *testing.T) {
	var logged bytes.Buffer
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	simulate(t, func(s *simulated) {
		s.send("q", "error", "panic", "exit")
		retries := 0
		s.handle("q", 1, func(_ context.Context, d *client.Delivery) error {
			switch {
			case d.Redelivered:
				retries++
				return nil
			case string(d.Body) == "panic":
				panic("out of range")
			case string(d.Body) == "exit":
				runtime.Goexit()
			}
			return errHandler
		})()
		if retries != 3 {
			s.Errorf("%d retries, want 3", retries)
		}
		s.expectReady("q")
	})
	if text := logged.String(); !strings.Contains(text, "out of range") || !strings.Contains(text, "handler_test.go") {
		t.Errorf("the default log lacks the panic or its stack: %s", text)
	}
}

func TestHandlePacesAMessageThatAlwaysFails(t *testing.T) {
	var logged bytes.Buffer
	simulate(t, func(s *simulated) {
		s.send("q", "bad", "a", "b")
		attempts := 0
		s.handle("q", 1, func(_ context.Context, d *client.Delivery) error {
			if string(d.Body) != "bad" {
				return nil
			}
			attempts++
			return errHandler
		})()
		if attempts < 2 || attempts > 10 {
			s.Errorf("%d attempts in a second, want 2 to 10", attempts)
		}
		s.expectReady("q", "bad")
	}, client.WithLogger(slog.New(slog.NewTextHandler(&logged, nil))))
	if !strings.Contains(logged.String(), errHandler.Error()) {
		t.Errorf("the log lacks the handler's error: %s", &logged)
	}
}

func TestHandleDeadLettersAndExplicitSettlement(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("work", map[string]any{"x-delivery-limit": int64(2), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q"})
		s.send("work", "fail", "reject", "tx")
		attempts := map[string]int{}
		s.handle("work", 1, func(ctx context.Context, d *client.Delivery) error {
			attempts[string(d.Body)]++
			switch string(d.Body) {
			case "reject":
				cancelled, cancel := context.WithCancel(ctx)
				cancel()
				_ = d.Reject(cancelled) // returns before the reject is sent; Handle must not send an ack ahead of it
				return nil
			case "tx":
				tx := s.ch.Tx()
				tx.Ack(d)
				_, err := tx.Commit(ctx)
				return err
			}
			return errHandler
		})()
		if attempts["fail"] != 3 || attempts["reject"] != 1 || attempts["tx"] != 1 {
			s.Errorf("attempts: %v", attempts)
		}
		s.expectReady("work")
		s.expectReady("q", "reject", "fail")
	})
}

func TestHandleSettlesEverythingBeforeItReturns(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.send("q", "slow", "quick", "aborted", "prefetched", "untouched")
		s.check(s.ch.Qos(s.ctx, 4, false))
		s.handle("q", 3, func(ctx context.Context, d *client.Delivery) error {
			<-ctx.Done()
			switch string(d.Body) {
			case "aborted":
				return ctx.Err()
			case "slow":
				time.Sleep(5 * time.Second)
			}
			return nil
		})()
		s.cluster.Crash(s.cluster.Leader(), 0)
		s.expectReady("q", "aborted", "prefetched", "untouched")
		for _, m := range s.peek("q", client.Peek{Limit: 3}) {
			if m.Deliveries != 0 {
				s.Errorf("%s has used %d attempts, want none", m.Body, m.Deliveries)
			}
		}
	})
}

func TestHandleContinuesAfterFailover(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.send("q", "a", "b")
		release, handled := make(chan struct{}), ""
		stop := s.handle("q", 1, func(_ context.Context, d *client.Delivery) error {
			<-release
			handled += string(d.Body)
			return nil
		})
		s.cluster.Crash(s.cluster.Leader(), 0)
		s.send("q", "c")
		close(release)
		time.Sleep(time.Second)
		stop()
		if handled != "abc" {
			s.Errorf("handled %q, want each message once", handled)
		}
		s.expectReady("q")
	})
}

func TestHandleStopsWithoutABroker(t *testing.T) {
	for _, outage := range []time.Duration{0, 5 * time.Second} { // stop before and after the client notices the outage
		simulate(t, func(s *simulated) {
			s.send("q", "a", "b")
			stop := s.handle("q", 1, func(ctx context.Context, _ *client.Delivery) error {
				<-ctx.Done()
				return nil
			})
			for _, node := range s.cluster.Names() {
				s.cluster.Net.Cut("client", node)
				s.cluster.Net.Cut(node, "client")
			}
			time.Sleep(outage)
			stop()
			for range 6 { // until the session has ended
				s.advance()
			}
			s.cluster.Net.Heal()
			time.Sleep(10 * time.Second)
			s.expectReady("q", "a", "b")
		})
	}
}

func TestHandleStopsWhilePublishesAreBlocked(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.send("q", "a", "b")
		s.check(s.ch.Qos(s.ctx, 2, false))
		stop := s.handle("q", 1, func(ctx context.Context, _ *client.Delivery) error {
			<-ctx.Done()
			return nil
		})
		s.cluster.Net.Late("client", time.Second) // the publish arrives after the alarm
		confirm, err := s.ch.PublishAsync(s.ctx, "", "nowhere", client.Message{AllowUnroutable: true})
		s.check(err)
		s.memoryUsed.Store(2 * maxMemory)
		stop()
		if left := s.peek("q", client.Peek{}); len(left) != 1 || left[0].State != client.StateHeld {
			s.Fatalf("want a acknowledged and b waiting for the cancellation, got %d messages", len(left))
		}
		s.memoryUsed.Store(0)
		_, err = confirm.Wait(s.ctx)
		s.check(err)
		time.Sleep(5 * time.Second)
		s.expectReady("q", "b")
		if n := s.peek("q", client.Peek{})[0].Deliveries; n != 0 {
			s.Errorf("b has %d failed deliveries, want none", n)
		}
	})
}

func TestHandleReturnsWhyTheConsumerEnded(t *testing.T) {
	for name, c := range map[string]struct {
		end       func(s *simulated) error
		arguments map[string]any
		want      error
	}{
		"queue deleted": {func(s *simulated) error {
			_, err := s.ch.DeleteQueue(s.ctx, "q", false, false)
			return err
		}, nil, client.ErrCancelled},
		"consumer timeout":  {func(*simulated) error { return nil }, map[string]any{"x-consumer-timeout": int64(1000)}, client.ErrCancelled},
		"channel closed":    {func(s *simulated) error { return s.ch.Close(s.ctx) }, nil, client.ErrClosed},
		"connection closed": {func(s *simulated) error { return s.conn.Close(s.ctx) }, nil, client.ErrClosed},
	} {
		simulate(t, func(s *simulated) {
			s.send("q", "a", "b")
			var causes []error
			err := s.ch.Handle(s.ctx, "q", client.HandleOptions{Arguments: c.arguments}, func(ctx context.Context, _ *client.Delivery) error {
				if err := c.end(s); err != nil {
					s.Error(err)
				}
				<-ctx.Done()
				causes = append(causes, context.Cause(ctx))
				return nil
			})
			if !errors.Is(err, c.want) || len(causes) != 1 || !errors.Is(causes[0], c.want) {
				s.Errorf("%s: returned %v and handlers saw %v, want %v", name, err, causes, c.want)
			}
		})
	}
}

func TestHandleRefusesBadArguments(t *testing.T) {
	simulate(t, func(s *simulated) {
		ok := func(context.Context, *client.Delivery) error { return nil }
		for _, c := range []struct {
			queue       string
			concurrency int
			handler     client.Handler
			want        error
		}{
			{"missing", 1, ok, client.ErrNotFound},
			{"q", 1, nil, client.ErrPreconditionFailed},
			{"q", -1, ok, client.ErrPreconditionFailed},
			{"q", client.MaxPrefetch + 1, ok, client.ErrPreconditionFailed},
		} {
			if err := s.ch.Handle(s.ctx, c.queue, client.HandleOptions{Concurrency: c.concurrency}, c.handler); !errors.Is(err, c.want) {
				s.Errorf("%+v: got %v", c, err)
			}
		}
	})
}
