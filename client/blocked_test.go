package client

import (
	"testing"
	"testing/synctest"
)

// If publishing is blocked after a reconnection, pending publishes and later requests on their
// channel must wait, while other channels continue.
func TestPublishesAreNotResentWhileBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, c, ch := setup(t, 0)
		other, err := c.Channel(ctx)
		if err != nil {
			t.Fatal(err)
		}
		f.lead(-1)
		synctest.Wait()
		if _, err := ch.PublishAsync(ctx, "", "q", Message{}); err != nil {
			t.Fatal(err)
		}
		got := make(chan *Delivery, 2)
		get := func() {
			d, err := ch.Get(ctx, "q", true)
			if err != nil {
				t.Error(err)
			}
			got <- d
		}
		go get()
		synctest.Wait()
		f.setBlocked(true)
		f.lead(0)
		if d, err := other.Get(ctx, "q", true); d != nil || err != nil {
			t.Fatal("the message was published while publishing was blocked:", d, err)
		}
		go get()
		synctest.Wait()
		if len(got) > 0 {
			t.Fatal("a get overtook the earlier publish:", <-got)
		}
		f.setBlocked(false)
		if first, second := <-got, <-got; (first == nil) == (second == nil) {
			t.Error("want exactly one get to return the message:", first, second)
		}
	})
}
