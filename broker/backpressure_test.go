package broker

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// A rate limit applies to its user or vhost from when it is set until it is removed, and survives a
// leader change.
func TestPublishRatesOfUsersAndVhosts(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	open := func(user, vhost string) *Session {
		s, err := a.broker.Open(Client{User: user}, vhost, w)
		check(t, err)
		t.Cleanup(s.Close)
		return s
	}
	check(t, w.session.PutVhost(testContext(t), "other"))
	ada, bob, elsewhere := open("ada", "/"), open("bob", "/"), open("ada", "other")
	limited := func(when string, want map[*Session]bool) {
		t.Helper()
		for _, s := range []*Session{ada, bob, elsewhere} {
			if s.LetIn(1000) == want[s] {
				t.Errorf("%s: user %s in vhost %s: got limited = %v, want the opposite", when,
					s.Client.User, s.Vhost.Name, !want[s])
			}
		}
	}
	set := func(user string, rate int64) {
		t.Helper()
		check(t, ada.PutLimit(testContext(t), fsm.PutLimit{User: user, Name: "max-publish-rate", Value: rate}))
	}
	limited("before", nil)
	set("ada", 1)
	limited("for a user", map[*Session]bool{ada: true, elsewhere: true})
	set("", 1)
	limited("for both", map[*Session]bool{ada: true, bob: true, elsewhere: true})
	set("ada", -1)
	limited("for a vhost", map[*Session]bool{ada: true, bob: true})
	ada.leadership.rates.Store(nil)
	ada.leadership.updateRateLimits() // reload the limits from the replicated state, as a new leader does
	limited("from the state", map[*Session]bool{ada: true, bob: true})
	set("", -1)
	limited("after", nil)
}

// Near the memory watermark, a connection that makes a queue grow is throttled and listed as such.
// A connection whose queue is consumed keeps its rate, and neither is blocked.
func TestOnlyGrowingPublisherIsThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used atomic.Uint64
		a := startNode(t, Config{Watermarks: Watermarks{MemoryUsed: used.Load, MaxMemory: 64 << 20}})
		offender, other := a.connect(), a.connect()
		offender.declare(Queue{Name: "grows", Durable: true})
		other.declare(Queue{Name: "flows", Durable: true})
		other.consume(other.channel(1), Consumer{Queue: "flows", AutoAck: true})
		body := strings.Repeat("x", 10_000)
		publish := func(w *testClient, queue string, d time.Duration) (n int) {
			for end := time.Now().Add(d); time.Now().Before(end); n++ {
				w.publish(queue, body)
				if queue == "flows" {
					w.next("", body)
				}
				time.Sleep(2 * time.Millisecond)
			}
			return n
		}
		both := func(d time.Duration) (grown, consumed int) {
			var work sync.WaitGroup
			work.Go(func() { grown = publish(offender, "grows", d) })
			work.Go(func() { consumed = publish(other, "flows", d) })
			work.Wait()
			return grown, consumed
		}
		both(3 * time.Second) // give the broker time to detect which queue is growing
		free, consumedBefore := both(4 * time.Second)
		used.Store(62 << 20)
		both(time.Second)
		slowed, consumed := both(4 * time.Second)
		if slowed > free/4 || slowed == 0 || consumed < consumedBefore*9/10 {
			t.Errorf("the growing queue received %d and then %d messages, the consumed queue %d and then %d",
				free, slowed, consumedBefore, consumed)
		}
		offender.publish("grows", body)
		for w, want := range map[*testClient]string{offender: StateFlow, other: StateRunning} {
			if state := w.session.row().State; state != want {
				t.Errorf("got connection state %q, want %q", state, want)
			}
		}
		if a.broker.Blocked() {
			t.Error("publishes are blocked below the watermark")
		}
	})
}
