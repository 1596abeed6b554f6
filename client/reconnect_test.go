package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// A restored consumer must keep its original prefetch, regardless of later Qos calls.
func TestConsumersKeepTheirPrefetch(t *testing.T) {
	ctx, f, _, ch := setup(t, 1)
	for tag, prefetch := range map[string]uint32{"few": 2, "many": 100} {
		if err := ch.Qos(ctx, prefetch, false); err != nil {
			t.Fatal(err)
		}
		if _, err := ch.Consume(ctx, "q", ConsumeOptions{Tag: tag}); err != nil {
			t.Fatal(err)
		}
	}
	if err := ch.Qos(ctx, 7, false); err != nil {
		t.Fatal(err)
	}
	f.dropAll()
	if _, err := ch.Consume(ctx, "q", ConsumeOptions{Tag: "next"}); err != nil {
		t.Fatal(err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.prefetch["few"] != 2 || f.prefetch["many"] != 100 || f.prefetch["next"] != 7 {
		t.Error(f.prefetch)
	}
}

// A request must not overtake an earlier publish, even when both wait for a reconnection.
func TestRequestsStayBehindEarlierPublishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, _, ch := setup(t, 0)
		f.lead(-1)
		time.AfterFunc(time.Second, func() { f.lead(0) })
		synctest.Wait()
		if _, err := ch.PublishAsync(ctx, "", "q", Message{}); err != nil {
			t.Fatal(err)
		}
		if d, err := ch.Get(ctx, "q", false); d == nil || err != nil {
			t.Fatal("the get overtook the earlier publish:", d, err)
		}
	})
}

// A channel's close must be sent after its pending publishes, even if Close has already returned.
func TestPublishesOutliveTheirChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, _, ch := setup(t, 0)
		f.lead(-1)
		synctest.Wait()
		confirm, err := ch.PublishAsync(ctx, "", "q", Message{})
		if err != nil {
			t.Fatal(err)
		}
		if err := ch.Close(cancelledContext()); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		f.lead(0)
		if r, err := confirm.Wait(ctx); err != nil || r.Routed != 1 {
			t.Fatal(r, err)
		}
	})
}

// The broker does not deduplicate direct replies, so a resent one would be delivered twice.
func TestDirectRepliesAreNotRepeated(t *testing.T) {
	ctx, f, _, ch := setup(t, 1)
	f.mu.Lock()
	f.loseAfter = 1
	f.mu.Unlock()
	if _, err := ch.Publish(ctx, "", "amq.rabbitmq.reply-to.x", Message{}); !errors.Is(err, ErrOutcomeUnknown) {
		t.Fatal(err)
	}
	f.mu.Lock()
	f.refuse, f.refuseCode = 1, native.NotLeader // this rejection means that the publish had no effect
	f.mu.Unlock()
	if _, err := ch.Publish(ctx, "", "amq.rabbitmq.reply-to.x", Message{}); err != nil {
		t.Fatal(err)
	}
}

func TestLimitedMoveIsNotRepeated(t *testing.T) {
	ctx, f, c, _ := setup(t, 1)
	f.mu.Lock()
	f.dropRequest = native.TypeMove
	f.mu.Unlock()
	if _, err := c.Move(ctx, Move{Queue: "q", Limit: 1}, nil); !errors.Is(err, ErrOutcomeUnknown) {
		t.Fatal(err)
	}
}

// An auto-delete queue that lost its last consumer must not be redeclared, since no consumer would
// drain it.
func TestAutoDeleteQueueIsNotRedeclared(t *testing.T) {
	ctx, f, _, ch := setup(t, 1)
	if _, err := ch.DeclareQueue(ctx, Queue{Name: "passing", AutoDelete: true}); err != nil {
		t.Fatal(err)
	}
	s, err := ch.Consume(ctx, "passing", ConsumeOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Cancel(ctx); err != nil {
		t.Fatal(err)
	}
	f.mu.Lock()
	delete(f.queues, "passing")
	f.mu.Unlock()
	f.dropAll()
	if r, err := ch.Publish(ctx, "", "passing", Message{}); !errors.Is(err, ErrReturned) {
		t.Fatal(r, err)
	}
}

// A queue must not be redeclared if its deletion reached the broker but timed out in the client.
func TestQueueIsNotRedeclaredAfterTimedOutDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, _, ch := setupSlow(t)
		if _, err := ch.DeclareQueue(ctx, Queue{Name: "gone", Durable: true}); err != nil {
			t.Fatal(err)
		}
		short, cancel := context.WithTimeout(ctx, slowStep*3/2)
		defer cancel()
		if _, err := ch.DeleteQueue(short, "gone", false, false); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		f.mu.Lock()
		delete(f.queues, "gone")
		f.mu.Unlock()
		f.dropAll()
		if r, err := ch.Publish(ctx, "", "gone", Message{}); !errors.Is(err, ErrReturned) {
			t.Fatal(r, err)
		}
	})
}

// An exclusive queue that another client has taken must not keep the connection from being
// restored.
func TestRestoreSkipsLockedQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, _, ch := setup(t, 0)
		if _, err := ch.DeclareQueue(ctx, Queue{Name: "mine", Exclusive: true}); err != nil {
			t.Fatal(err)
		}
		f.mu.Lock()
		f.deny["mine"] = native.ResourceLocked
		f.mu.Unlock()
		f.dropAll()
		start := time.Now()
		if _, err := ch.Publish(ctx, "", "q", Message{}); err != nil || time.Since(start) > 2*lockRetryPeriod {
			t.Fatal(err, time.Since(start))
		}
	})
}

// Restoring an exclusive consumer must be retried, since the broker may notice the loss of the old
// network connection later than the client.
func TestRestoreRetriesExclusiveConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, _, ch := setup(t, 0)
		s, err := ch.Consume(ctx, "q", ConsumeOptions{Exclusive: true})
		if err != nil {
			t.Fatal(err)
		}
		f.mu.Lock()
		f.deny["q"] = native.AccessRefused
		f.mu.Unlock()
		f.dropAll()
		time.AfterFunc(2*time.Second, func() { f.mu.Lock(); defer f.mu.Unlock(); delete(f.deny, "q") })
		if _, err := ch.Publish(ctx, "", "q", Message{}); err != nil {
			t.Fatal(err)
		}
		if d := <-s.Deliveries(); d == nil {
			t.Fatal(s.Err())
		}
	})
}

// At the user's channel limit, reopening a channel must be retried until the broker notices that
// the old network connection is gone.
func TestRestoreRetriesAtChannelLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, _, ch := setup(t, 0)
		s, err := ch.Consume(ctx, "q", ConsumeOptions{})
		if err != nil {
			t.Fatal(err)
		}
		f.allowChannels(false)
		f.dropAll()
		time.AfterFunc(2*time.Second, func() { f.allowChannels(true) })
		if _, err := ch.Publish(ctx, "", "q", Message{}); err != nil {
			t.Fatal(err)
		}
		if d := <-s.Deliveries(); d == nil {
			t.Fatal(s.Err())
		}
	})
}

// If a channel cannot be restored, the rejection of a resent publish does not reveal whether the
// first attempt took effect.
func TestPublishOutcomeIsUnknownIfChannelIsNotRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, _, ch := setup(t, 0)
		f.mu.Lock()
		f.loseAfter, f.afterLoss = 1, func() { f.noChannels = true }
		f.mu.Unlock()
		if _, err := ch.Publish(ctx, "", "q", Message{}); !errors.Is(err, ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		var refused *Error
		if _, err := ch.Publish(ctx, "", "q", Message{}); !errors.As(err, &refused) || errors.Is(err, ErrOutcomeUnknown) {
			t.Fatal("want a definite rejection for a publish that was sent once, got", err)
		}
	})
}

func cancelledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func TestCancelWithAnEndedContextCancels(t *testing.T) {
	ctx, _, _, ch := setup(t, 1)
	s, err := ch.Consume(ctx, "q", ConsumeOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Cancel(cancelledContext()); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	if _, err := ch.Publish(ctx, "", "q", Message{}); err != nil {
		t.Fatal(err)
	}
	if d, err := ch.Get(ctx, "q", false); d == nil || d.Redelivered || err != nil {
		t.Fatal("want a first delivery of the message, got", d, err)
	}
}

func TestCloseWithAnEndedContextCloses(t *testing.T) {
	ctx, _, c, ch := setup(t, 1)
	_ = ch.Close(cancelledContext())
	for range 3 {
		if _, err := c.Channel(ctx); err != nil {
			t.Fatal(err)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.channels) != 3 {
		t.Errorf("the connection tracks %d channels, want 3", len(c.channels))
	}
}

// A response that arrives just as the context ends must be returned, or a get would lose its
// message.
func TestResponseWinsOverContextCancellation(t *testing.T) {
	ctx, _, c, _ := setup(t, 1)
	for range 20 {
		ctx, cancel := context.WithCancel(ctx)
		if err := c.do(ctx, &call{onSuccess: func(*call) { cancel() }}, func(rid uint64) native.Frame {
			return &native.Purge{Head: native.Head{RID: rid, Channel: controlChannel}, Name: "q"}
		}); err != nil {
			t.Fatal(err)
		}
	}
}
