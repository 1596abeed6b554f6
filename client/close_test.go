package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// Close must return even though a busy consumer or publisher always has a request in flight.
func TestCloseReturnsUnderLoad(t *testing.T) {
	for name, work := range map[string]func(context.Context, *Channel) error{
		"consumer": func(ctx context.Context, ch *Channel) error {
			s, err := ch.Consume(ctx, "q", ConsumeOptions{})
			if err != nil {
				return err
			}
			for d := range s.Deliveries() {
				time.Sleep(slowStep / 10)
				_ = d.AckAsync()
			}
			return s.Err()
		},
		"publisher": func(ctx context.Context, ch *Channel) error {
			for {
				time.Sleep(slowStep / 10)
				if _, err := ch.PublishAsync(ctx, "", "elsewhere", Message{AllowUnroutable: true}); err != nil {
					return err
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, f, c, ch := setupSlow(t)
				f.fill("q", 5000)
				ended := make(chan error, 1)
				go func() { ended <- work(ctx, ch) }()
				time.Sleep(10 * slowStep)
				start := time.Now()
				if err := c.Close(ctx); err != nil || time.Since(start) > 10*time.Second {
					t.Error(err, time.Since(start))
				}
				if err := <-ended; !errors.Is(err, ErrClosed) {
					t.Error(err)
				}
			})
		})
	}
}

// Closing requeues the buffered deliveries, so the application must not receive them as well.
func TestNothingIsDeliveredAfterClose(t *testing.T) {
	for name, close := range map[string]func(context.Context, *Channel) error{
		"channel":    func(ctx context.Context, ch *Channel) error { return ch.Close(ctx) },
		"connection": func(ctx context.Context, ch *Channel) error { return ch.conn.Close(ctx) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, f, _, ch := setup(t, 0)
				f.fill("q", 10)
				s, err := ch.Consume(ctx, "q", ConsumeOptions{})
				if err != nil {
					t.Fatal(err)
				}
				<-s.Deliveries()
				synctest.Wait()
				if err := close(ctx, ch); err != nil {
					t.Fatal(err)
				}
				if d, open := <-s.Deliveries(); open || !errors.Is(s.Err(), ErrClosed) {
					t.Error(d, s.Err())
				}
			})
		})
	}
}

// Closing a channel must wake publishers that wait for window capacity while there is no leader.
func TestChannelCloseWakesWaitingPublishers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, _, ch := setup(t, 0, WithPublishWindow(1, 1))
		f.lead(-1)
		synctest.Wait()
		if _, err := ch.PublishAsync(ctx, "", "q", Message{}); err != nil {
			t.Fatal(err)
		}
		published := make(chan error, 1)
		go func() {
			_, err := ch.PublishAsync(ctx, "", "q", Message{})
			published <- err
		}()
		synctest.Wait()
		_ = ch.Close(cancelledContext())
		if err := <-published; !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
	})
}
