package shovel_test

import (
	"encoding/json"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	fromFirst = `"src-consumer-args":{"x-stream-offset":"first"}`
	asCopy    = `"dest-keep-route":true,"dest-stream-cursor":"copy"`
	quickly   = `"src-prefetch-count":10,"reconnect-delay":0.1`
)

var streamType = amqp091.Map{"x-queue-type": "stream"}

// onStreams runs a test in which the source "in" is a local stream, and one in which it is remote.
func onStreams(t *testing.T, test func(*testing.T, *route)) {
	onStreamRoutes(t, []string{local, pull}, test)
}

func onStreamRoutes(t *testing.T, routes []string, test func(*testing.T, *route)) {
	onRoutes(t, routes, func(t *testing.T, r *route) {
		r.home.Await("streams", func() bool {
			leader, _ := r.home.Roles()
			return leader.Machine().FeatureLevel() >= fsm.LevelStreams
		})
		r.recreateSource()
		test(t, r)
	})
}

func (r *route) recreateSource() { r.replaceSource(streamType) }

// failOver crashes the leader at home, and reconnects the clients.
func (r *route) failOver() {
	leader, followers := r.home.Roles()
	r.home.crash(leader)
	r.home.api = r.home.Client("admin", followers[0]).As(webtest.Root)
	r.reconnect()
	if r.fromURI == "amqp://" {
		r.from = r.home.channel()
	}
}

func (r *route) awaitLength(n uint32) {
	r.t.Helper()
	for limit := time.Now().Add(time.Minute); r.to.Look("out").MessageCount < n; advance(200 * time.Microsecond) {
		if time.Now().After(limit) {
			r.t.Fatalf("the destination has fewer than %d messages", n)
		}
	}
}

// expectStream checks that the stream "out" holds exactly the given bodies, from an offset on.
func (r *route) expectStream(first int, want []string) {
	r.t.Helper()
	r.awaitLength(uint32(len(want)))
	advance(2 * time.Second)
	if n := r.to.Look("out").MessageCount; int(n) != len(want) {
		r.t.Fatalf("the stream has %d messages, want %d", n, len(want))
	}
	ch := r.home.channel()
	ch.Call(&amqp091.BasicQos{PrefetchCount: 1000})
	ch.ConsumeWith(&amqp091.BasicConsume{Queue: "out", Arguments: amqptest.Table(r.t, amqp091.Map{"x-stream-offset": "first"})})
	for i, body := range want {
		d := ch.Deliver()
		v, _ := d.Properties.Headers().Lookup("x-stream-offset")
		if offset, _ := v.Int(); d.Text() != body || int(offset) != first+i {
			r.t.Fatalf("got %q at offset %d, want %q at %d", d.Text(), offset, body, first+i)
		}
	}
}

func TestStreamSourceResumesAfterFailures(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		r.to.Queue("out")
		r.from.Fill("in", numbers(0, backlog)...)
		r.start(fromFirst, quickly)
		r.awaitLength(backlog / 4)
		r.home.cutLinks()
		r.awaitLength(backlog / 2)
		r.failOver()
		expectAll(t, r, 2*window)
	})
}

func TestStreamSourceKeepsItsPositionUntilTheShovelIsDeleted(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		r.from.Fill("in", numbers(0, 5)...)
		r.start(fromFirst)
		r.home.awaitStatus(status{State: "running", Forwarded: 5})
		r.home.api.Must("DELETE", "/api/shovels/vhost/%2F/s/restart", "")
		r.start(fromFirst, quickly)
		r.from.Fill("in", "5")
		advance(time.Second)
		expectQueue(t, r.to, "out", numbers(0, 6))
		var listed []json.RawMessage
		if _ = json.Unmarshal([]byte(r.home.api.Do("GET", "/api/parameters", "").Body), &listed); len(listed) != 1 {
			t.Errorf("the parameters are %s", listed)
		}

		r.start(`"src-consumer-args":{"x-stream-offset":4}`)
		advance(time.Second)
		expectQueue(t, r.to, "out", numbers(4, 6))

		r.home.api.Must("DELETE", parameterPath, "")
		r.start(`"src-consumer-args":{"x-stream-offset":4}`)
		advance(time.Second)
		expectQueue(t, r.to, "out", numbers(4, 6))
	})
}

func TestStreamSourceFromNextMissesNothingBeforeItsFirstMessage(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		r.from.Fill("in", "old")
		advance(2 * time.Second)
		r.start(`"src-consumer-args":{"x-stream-offset":"next"},"src-predeclared":true`)
		r.home.awaitStatus(status{State: "running"})
		r.start(`"src-consumer-args":{"x-stream-offset":"next","x-priority":1}`) // which a stream refuses
		r.home.awaitStatus(status{State: "terminated", Reason: "x-priority"})
		r.from.Fill("in", "new")
		advance(2 * time.Second)
		r.failOver()
		r.start(`"src-consumer-args":{"x-stream-offset":"next"}`)
		r.home.awaitStatus(status{State: "running", Forwarded: 1})
		expectQueue(t, r.to, "out", []string{"new"})
	})
}

func TestStreamSourceWithoutArgumentsIsRecognized(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		r.from.Fill("in", "old")
		r.start()
		r.home.awaitStatus(status{State: "running"})
		r.from.Fill("in", "0")
		r.home.awaitStatus(status{State: "running", Forwarded: 1})
		r.home.cutLinks()
		r.from.Fill("in", "1")
		r.home.awaitStatus(status{State: "running", Forwarded: 2})
		expectQueue(t, r.to, "out", numbers(0, 2))
	})
}

func TestOffsetHeaderDoesNotMakeAQueueAStream(t *testing.T) {
	onRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		r.start(quickly)
		for n := 1; n <= 2; n++ {
			r.from.PutWith("", "in", strconv.Itoa(n), amqp091.Properties{Headers: amqp091.Map{"x-stream-offset": 7}})
			r.home.awaitStatus(status{State: "running", Forwarded: n})
			advance(time.Second)
			r.home.cutLinks()
		}
		expectQueue(t, r.to, "out", numbers(1, 3))
	})
}

func TestStreamSourceThatIsDeclaredAgainIsReadFromItsStart(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		r.from.Fill("in", numbers(0, 5)...)
		r.start(fromFirst, `"src-predeclared":true,"reconnect-delay":1`)
		r.home.awaitStatus(status{State: "running", Forwarded: 5})
		r.from.Call(&amqp091.QueueDelete{Queue: "in"})
		r.home.awaitStatus(status{State: "terminated", Reason: "does not exist"})
		declare(t, r.from, "in", streamType)
		r.from.Fill("in", "5", "6")
		r.home.awaitStatus(status{State: "running", Forwarded: 7})
		expectQueue(t, r.to, "out", numbers(0, 7))
	})
}

func TestStreamSourceWithDeleteAfter(t *testing.T) {
	const toTheEnd = `"src-delete-after":"queue-length","src-prefetch-count":4,`
	onStreams(t, func(t *testing.T, r *route) {
		move := func(members string, want []string) {
			t.Helper()
			r.start(members)
			r.home.Await("the shovel's end", func() bool { return r.home.api.Do("GET", parameterPath, "").Status == 404 })
			expectQueue(t, r.to, "out", want)
		}
		move(toTheEnd+fromFirst, nil)
		r.from.Fill("in", numbers(0, 30)...)
		move(toTheEnd+`"src-queue-args":{"x-queue-type":"stream"}`, numbers(0, 30))
		move(toTheEnd+`"ack-mode":"no-ack","src-consumer-args":{"x-stream-offset":25}`, numbers(25, 30))
		move(toTheEnd+`"src-consumer-args":{"x-stream-offset":"next"}`, nil)
		move(toTheEnd+`"src-consumer-args":{"x-stream-filter":"none"}`, nil)
		move(toTheEnd+`"src-consumer-args":{"x-stream-cursor":"c"}`, numbers(0, 30))
		move(`"src-delete-after":11,"src-prefetch-count":4,"ack-mode":"on-publish",`+fromFirst, numbers(0, 11))
	})
}

func TestQueueLengthOfAStreamSurvivesAFailover(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		r.to.Queue("out")
		r.from.Fill("in", numbers(0, backlog)...)
		r.start(fromFirst, quickly, `"src-delete-after":"queue-length"`)
		r.awaitLength(window)
		r.from.Fill("in", "late")
		r.failOver()
		r.home.awaitStatus(status{State: "finished"})
		if got := r.to.Drain("out"); slices.Contains(got, "late") || got[len(got)-1] != strconv.Itoa(backlog-1) {
			t.Errorf("got %q", got)
		}
	})
}

func TestStreamAsDestination(t *testing.T) {
	onRoutes(t, []string{local, migration}, func(t *testing.T, r *route) {
		r.from.Fill("in", numbers(0, 20)...)
		r.start(quickly, `"dest-queue-args":{"x-queue-type":"stream"}`)
		r.home.awaitStatus(status{State: "running", Forwarded: 20})
		r.expectStream(0, numbers(0, 20))
	})
}

func TestCopyIsExactThroughFailures(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		const from = `"src-consumer-args":{"x-stream-offset":7}`
		declare(t, r.to, "out", streamType)
		r.from.Fill("in", numbers(0, backlog)...)
		r.start(asCopy, from, quickly)
		r.awaitLength(backlog / 5)
		r.home.cutLinks()
		r.awaitLength(2 * backlog / 5)
		r.home.api.Must("DELETE", parameterPath, "")
		r.start(asCopy, from, quickly)
		r.awaitLength(3 * backlog / 5)
		r.failOver()
		r.from.Fill("in", numbers(backlog, backlog+5)...)
		r.expectStream(7, numbers(7, backlog+5))
	})
}

func TestTwoCopiesWithOneCursorDuplicateNothing(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		declare(t, r.to, "out", streamType)
		r.start(asCopy, quickly)
		r.home.api.Must("PUT", parameterPath+"2", definition(r.fromURI, r.toURI, asCopy+`,"src-queue":"in","dest-queue":"out"`))
		advance(time.Second)
		r.from.Fill("in", numbers(0, 50)...)
		r.expectStream(0, numbers(0, 50))
	})
}

func TestCopyStartsAgainInANewDestination(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		declare(t, r.to, "out", streamType)
		r.from.Fill("in", "0", "1")
		r.start(asCopy, quickly)
		r.awaitLength(2)
		r.to.Call(&amqp091.QueueDelete{Queue: "out"})
		declare(t, r.to, "out", streamType)
		r.to.Fill("out", "other")
		r.from.Fill("in", "2")
		r.expectStream(0, []string{"other", "0", "1", "2"})
	})
}

func TestCopyRefusals(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		r.home.api.Expect("PUT", parameterPath, definition(r.fromURI, r.toURI,
			`"src-queue":"in","dest-queue":"out","dest-stream-cursor":"c"`), 400, "dest-keep-route")
		r.start(asCopy)
		r.home.awaitStatus(status{State: "terminated", Reason: "is not a stream"})
		r.to.Call(&amqp091.QueueDelete{Queue: "out"})
		declare(t, r.to, "out", streamType)
		r.start(`"dest-keep-route":true,"dest-stream-cursor":".."`)
		r.home.awaitStatus(status{State: "terminated", Reason: "cursor's name"})

		r.from.Fill("in", "0", "1")
		r.start(asCopy, quickly, `"src-predeclared":true`)
		r.awaitLength(2)
		r.recreateSource()
		advance(time.Second)
		r.from.Fill("in", "again")
		r.home.awaitStatus(status{State: "terminated", Reason: "was copied up to 2"})
	})
}
