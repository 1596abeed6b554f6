package shovel_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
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

// pauseShovel sets the shovel so that it keeps its position, but cannot read its stream.
func (r *route) pauseShovel(start string, members ...string) {
	r.start(append(members, `"reconnect-delay":0,"src-consumer-args":{"x-priority":1,"x-stream-offset":"`+start+`"}`)...)
	r.home.awaitStatus(status{State: "terminated", Reason: "x-priority"})
}

func TestLocalStreamThatIsReplacedBeforeAFailoverIsReadFromItsStart(t *testing.T) {
	onStreamRoutes(t, []string{local}, func(t *testing.T, r *route) {
		declare(t, r.to, "out", amqp091.Map{"x-queue-type": "quorum"})
		r.from.Fill("in", numbers(0, 3)...)
		r.start(fromFirst)
		r.home.awaitStatus(status{State: "running", Forwarded: 3})
		r.pauseShovel("first")
		r.recreateSource()
		r.from.Fill("in", numbers(3, 8)...)
		r.failOver()
		r.start(fromFirst)
		advance(2 * time.Second)
		expectQueue(t, r.to, "out", numbers(0, 8))
	})
}

func TestCopyOfALocalStreamThatIsReplacedDuringARestartStops(t *testing.T) {
	onStreamRoutes(t, []string{local}, func(t *testing.T, r *route) {
		declare(t, r.to, "out", streamType)
		r.from.Fill("in", numbers(0, 3)...)
		r.start(fromFirst, asCopy)
		r.awaitLength(3)
		r.pauseShovel("first", asCopy)
		r.recreateSource()
		r.from.Fill("in", numbers(3, 8)...)
		r.start(fromFirst, asCopy)
		r.home.awaitStatus(status{State: "terminated", Reason: "was copied up to 3"})
	})
}

func TestCopyFromNextKeepsItsStartThroughAFailover(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		const fromNext = `"src-consumer-args":{"x-stream-offset":"next"}`
		declare(t, r.to, "out", streamType)
		r.from.Fill("in", "old")
		advance(2 * time.Second)
		r.start(fromNext, asCopy)
		r.home.awaitStatus(status{State: "running"})
		r.pauseShovel("next", asCopy)
		r.from.Fill("in", "new")
		advance(2 * time.Second)
		r.failOver()
		r.start(fromNext, asCopy)
		r.expectStream(1, []string{"new"})
	})
}

func TestShovelThatIsSetAgainBeforeItsJobStopsStartsOver(t *testing.T) {
	onStreamRoutes(t, []string{push}, func(t *testing.T, r *route) {
		r.from.Fill("in", numbers(0, 3)...)
		r.start(fromFirst)
		r.home.awaitStatus(status{State: "running", Forwarded: 3})
		r.home.changeLinks(func(m *mutable) { m.slow.Store(true) })
		r.from.Fill("in", "3") // its confirm arrives after the next two requests
		advance(100 * time.Millisecond)
		r.home.api.Must("DELETE", parameterPath, "")
		r.start(fromFirst)
		r.awaitLength(8)
		expectQueue(t, r.to, "out", slices.Repeat(numbers(0, 4), 2))
	})
}

func TestStreamSourceWithoutArgumentsMissesNothingBeforeItsFirstMessage(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		r.from.Fill("in", "old")
		advance(2 * time.Second)
		r.start(`"reconnect-delay":5`)
		r.home.awaitStatus(status{State: "running"})
		r.start(`"reconnect-delay":0,"src-consumer-args":{"x-priority":1}`) // which a stream refuses
		r.home.awaitStatus(status{State: "terminated", Reason: "x-priority"})
		r.from.Fill("in", "new")
		advance(2 * time.Second)
		r.failOver()
		r.start()
		r.home.awaitStatus(status{State: "running", Forwarded: 1})
		expectQueue(t, r.to, "out", []string{"new"})
	})
}

func TestShovelWarnsOfMessagesThatRetentionRemovedFirst(t *testing.T) {
	const warning = "source stream skipped offsets"
	onStreams(t, func(t *testing.T, r *route) {
		r.from.Call(&amqp091.QueueDelete{Queue: "in"})
		declare(t, r.from, "in", amqp091.Map{"x-queue-type": "stream", "x-max-age": "30s"})
		awaitRetention := func() {
			r.home.Await("the retention", func() bool { return r.from.Look("in").MessageCount == 0 })
		}
		r.from.Fill("in", "before", "the", "shovel")
		awaitRetention()
		r.from.Fill("in", "0")
		r.start(fromFirst)
		r.home.awaitStatus(status{State: "running", Forwarded: 1})
		r.pauseShovel("first")
		if strings.Contains(r.home.log.String(), warning) {
			t.Error("the shovel warns of messages that preceded its start")
		}
		r.from.Fill("in", "1", "2")
		awaitRetention()
		r.from.Fill("in", "3")
		r.start(fromFirst)
		r.home.awaitStatus(status{State: "running", Forwarded: 1})
		if log := r.home.log.String(); !strings.Contains(log, warning) || !strings.Contains(log, "offset=4 skipped=2") {
			t.Errorf("the log has no warning of the offsets 4 and 5:\n%s", log)
		}
	})
}
