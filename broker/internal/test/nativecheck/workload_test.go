package nativecheck

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/client"
)

func TestWaitLastsWhileSubscribersMakeProgress(t *testing.T) {
	const last = 9
	for name, c := range map[string]struct {
		slowStopsAt int
		took        time.Duration
		violated    bool
	}{
		"slow":  {slowStopsAt: last, took: 5 * time.Minute},
		"stuck": {slowStopsAt: 3, took: 6 * time.Minute, violated: true}, // a minute after the other reached last
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, l := history.New(), new(ledger)
				w := &Workload{config: Config{History: h, Patience: time.Minute}, ledger: l, running: t.Context()}
				slow, other := l.open("slow", "", "a"), l.open("other", "", "b")
				for message := range 100 {
					defer time.AfterFunc(time.Duration(message+1)*30*time.Second, func() {
						l.received(other, message, 1)
						l.received(slow, min(message, c.slowStopsAt), 1)
					}).Stop()
				}
				began := time.Now()
				w.await("the subscribers", func() int { return l.subscribersProgress(last) },
					func() bool { return l.subscribersReached(last) })
				if took := time.Since(began).Round(time.Second); took != c.took {
					t.Errorf("the wait took %v, want %v", took, c.took)
				}
				if h.Violated() != c.violated {
					t.Errorf("a violation was reported: %t, want %t", h.Violated(), c.violated)
				}
			})
		})
	}
}

func TestConsumerEndsOnlyWhenStopped(t *testing.T) {
	stopped, stop := context.WithCancel(t.Context())
	stop()
	for name, c := range map[string]struct {
		ctx      context.Context
		err      error
		violated bool
	}{
		"stop of Handle":           {stopped, nil, false},
		"stop of a consumer":       {stopped, context.Canceled, false},
		"cancelled":                {t.Context(), client.ErrCancelled, true},
		"cancelled while stopping": {stopped, client.ErrCancelled, true},
		"no error":                 {t.Context(), nil, true},
	} {
		h := history.New()
		w := &Workload{config: Config{History: h}, running: t.Context()}
		(&consumer{conn: &conn{w: w, session: &session{}}}).ended(c.ctx, c.err)
		if h.Violated() != c.violated {
			t.Errorf("%s: a violation was reported: %t, want %t", name, h.Violated(), c.violated)
		}
	}
}
