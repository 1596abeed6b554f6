package shovel_test

import (
	"testing"
	"time"
)

func TestStreamSourceFromAnIntervalMissesNothingDuringAnOutage(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		const lastSeconds = `"src-consumer-args":{"x-stream-offset":"5s"`
		r.from.Fill("in", "old")
		advance(10 * time.Second)
		r.start(lastSeconds + `}`)
		r.home.awaitStatus(status{State: "running"})
		r.start(lastSeconds + `,"x-priority":1}`) // which a stream refuses
		r.home.awaitStatus(status{State: "terminated", Reason: "x-priority"})
		r.from.Fill("in", "new")
		advance(10 * time.Second)
		r.start(lastSeconds + `}`)
		r.home.awaitStatus(status{State: "running", Forwarded: 1})
		expectQueue(t, r.to, "out", []string{"new"})
	})
}

func TestLocalStreamThatIsReplacedBetweenAttemptsIsReadFromItsStart(t *testing.T) {
	onStreamRoutes(t, []string{local}, func(t *testing.T, r *route) {
		r.from.Fill("in", numbers(0, 3)...)
		r.start(fromFirst, `"reconnect-delay":5`)
		r.home.awaitStatus(status{State: "running", Forwarded: 3})
		advance(time.Second)
		r.recreateSource()
		r.from.Fill("in", numbers(3, 8)...)
		r.home.awaitStatus(status{State: "running", Forwarded: 8})
		expectQueue(t, r.to, "out", numbers(0, 8))
	})
}
