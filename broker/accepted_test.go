package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// Field report 29: only an empty get waits for other connections, and for a limited time.
func TestGetWaitsForAcceptedPublishesWithinLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{})
		publisher, getter := a.connect(), a.connect()
		getter.declare(Queue{Name: "q"})
		publisher.publish("q", "first", "second")
		ch := getter.channel(1)
		expectBetween := func(what string, want bool, least, most time.Duration) {
			t.Helper()
			start := time.Now()
			found, err := ch.Get(testContext(t), "q", false, func(*Delivery, uint64) {})
			check(t, err)
			if took := time.Since(start); found != want || took < least || took > most {
				t.Errorf("%s: found %v after %v, want %v after %v to %v", what, found, took, want, least, most)
			}
		}
		expect := func(what string, want bool, wait time.Duration) {
			t.Helper()
			expectBetween(what, want, wait, wait)
		}
		publishSlowly := func(latency time.Duration) {
			a.latency.Store(int64(latency))
			check(t, publisher.session.Publish(testContext(t), []Publication{{RoutingKey: "q"}}, CompleterFunc(func(fsm.Result) {})))
		}
		expect("first message", true, 0)
		publishSlowly(30 * time.Millisecond)
		expect("ready message", true, 0)
		// The message's delivery mark may miss the entry of the publish. The get then also waits for
		// the entry of the mark, and for that of its barrier.
		expectBetween("accepted message", true, 30*time.Millisecond, 3*30*time.Millisecond)
		expect("idle", false, 0)

		release := publisher.session.HoldPublish()
		expect("held publish", false, 100*time.Millisecond)
		expect("publish that is held for long", false, 0)
		release()

		publishSlowly(3 * time.Second)
		expect("stalled log", false, time.Second)
		a.latency.Store(0)
		check(t, publisher.session.Settled(testContext(t)))
	})
}
