package client

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
)

// Publishes wait for capacity in the publish window in FIFO order, so that later small ones cannot
// starve a large one.
func TestPublishWindowIsFIFO(t *testing.T) {
	for name, want := range map[string][]int{
		"answered":       {1, 2000, 2},
		"cancelled":      {1, 2},
		"channel closed": {1, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, f, c, ch := setup(t, 0, WithPublishWindow(100, 1000))
				other, err := c.Channel(ctx)
				if err != nil {
					t.Fatal(err)
				}
				f.lead(-1) // without a leader, no publish is confirmed
				synctest.Wait()
				outcome := make(chan error, 3)
				publish := func(ctx context.Context, ch *Channel, bytes int) {
					go func() {
						_, err := ch.Publish(ctx, "", "q", Message{Body: make([]byte, bytes)})
						outcome <- err
					}()
					synctest.Wait()
				}
				short, giveUp := context.WithCancel(ctx)
				defer giveUp()
				publish(ctx, ch, 1)
				publish(short, other, 2000)
				publish(ctx, ch, 2)
				switch name {
				case "cancelled":
					giveUp()
					if err := <-outcome; !errors.Is(err, context.Canceled) {
						t.Error(err)
					}
				case "channel closed":
					_ = other.Close(cancelledContext())
					if err := <-outcome; !errors.Is(err, ErrClosed) {
						t.Error(err)
					}
				}
				synctest.Wait()
				c.mu.Lock()
				if len(want) == 2 && c.pub.count != 2 {
					t.Error("the next publish is still waiting")
				}
				c.mu.Unlock()
				f.lead(0)
				for range want {
					if err := <-outcome; err != nil {
						t.Error(err)
					}
				}
				f.mu.Lock()
				defer f.mu.Unlock()
				var got []int
				for _, d := range f.queues["q"] {
					got = append(got, len(d.Body))
				}
				if !slices.Equal(got, want) {
					t.Errorf("got message sizes %d, want %d", got, want)
				}
			})
		})
	}
}
