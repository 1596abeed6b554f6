package shovel_test

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// unnoticed makes a shovel wait long enough for its source to be replaced between two connections.
const unnoticed = `"src-predeclared":true,"reconnect-delay":5`

// forwardFive starts a shovel, and waits until it has forwarded the messages 0 to 4.
func (r *route) forwardFive(members ...string) {
	r.from.Fill("in", numbers(0, 5)...)
	r.start(append(members, fromFirst, unnoticed)...)
	r.home.awaitStatus(status{State: "running", Forwarded: 5})
	advance(time.Second)
}

// awaitOrigins waits for the level at which a copy's cursor identifies its source.
func (r *route) awaitOrigins() {
	r.home.Await("the newest feature level", func() bool {
		leader, _ := r.home.Roles()
		return leader.Machine().FeatureLevel() == fsm.MaxFeatureLevel()
	})
}

func TestStreamThatIsReplacedUnnoticedIsReadFromItsStart(t *testing.T) {
	for name, c := range map[string]struct {
		length int
		delay  time.Duration // until the new stream gets its messages
	}{"shorter": {3, 0}, "as long": {5, 0}, "longer": {8, 0}, "empty at first": {3, time.Minute}} {
		t.Run(name, func(t *testing.T) {
			onStreams(t, func(t *testing.T, r *route) {
				r.forwardFive()
				r.recreateSource()
				advance(c.delay)
				r.from.Fill("in", numbers(5, 5+c.length)...)
				r.home.awaitStatus(status{State: "running", Forwarded: 5 + c.length})
				r.home.cutLinks()
				advance(30 * time.Second)
				expectQueue(t, r.to, "out", numbers(0, 5+c.length))
			})
		})
	}
}

func TestRemoteStreamThatIsReplacedBeforeAFailoverIsReadFromItsStart(t *testing.T) {
	onStreamRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		declare(t, r.to, "out", amqp091.Map{"x-queue-type": "quorum"})
		r.forwardFive()
		r.recreateSource()
		r.from.Fill("in", numbers(5, 13)...)
		r.failOver()
		r.home.awaitStatus(status{State: "running", Forwarded: 8})
		expectQueue(t, r.to, "out", numbers(0, 13))
	})
}

func TestReplacedStreamIsRecognizedByAnyPartOfAMessage(t *testing.T) {
	type message struct {
		body       string
		properties amqp091.Properties
	}
	long := strings.Repeat("a", 1<<18)
	for name, pair := range map[string][2]message{
		"end of the body": {{body: long + "a"}, {body: long + "b"}},
		"ID":              {{properties: amqp091.Properties{MessageID: "a"}}, {properties: amqp091.Properties{MessageID: "b"}}},
		"header": {{properties: amqp091.Properties{Headers: amqp091.Map{"n": 1}}},
			{properties: amqp091.Properties{Headers: amqp091.Map{"n": 2}}}},
	} {
		t.Run(name, func(t *testing.T) {
			onStreamRoutes(t, []string{pull}, func(t *testing.T, r *route) {
				r.start(fromFirst, unnoticed)
				for i, m := range pair {
					r.from.PutWith("", "in", m.body, m.properties)
					r.home.awaitStatus(status{State: "running", Forwarded: i + 1})
					r.home.cutLinks()
					advance(20 * time.Second)
					if got := r.home.awaitStatus(status{State: "running"}); got.Forwarded != i+1 {
						t.Fatalf("after a reconnection, %d messages are forwarded, want %d", got.Forwarded, i+1)
					}
					r.recreateSource()
				}
			})
		})
	}
}

func TestReplacedStreamIsReadFromItsStartWithOtherConsumerArguments(t *testing.T) {
	tagged := amqp091.Properties{Headers: amqp091.Map{"x-stream-filter-value": "wanted"}}
	for name, argument := range map[string]string{"filter": `"x-stream-filter":"wanted"`, "cursor": `"x-stream-cursor":"c"`} {
		t.Run(name, func(t *testing.T) {
			onStreamRoutes(t, []string{pull}, func(t *testing.T, r *route) {
				forward := func(first, end int) {
					for _, body := range numbers(first, end) {
						r.from.PutWith("", "in", body, tagged)
					}
					r.home.awaitStatus(status{State: "running", Forwarded: end})
				}
				r.start(unnoticed, `"src-consumer-args":{"x-stream-offset":"first",`+argument+`}`)
				forward(0, 3)
				r.home.cutLinks()
				forward(3, 5)
				r.recreateSource()
				forward(5, 13)
				expectQueue(t, r.to, "out", numbers(0, 13))
			})
		})
	}
}

func TestStreamThatIsReplacedWhileTheDestinationIsFullIsReadFromItsStart(t *testing.T) {
	onStreamRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		declare(t, r.to, "out", amqp091.Map{"x-max-length": 1, "x-overflow": "reject-publish"})
		r.from.Fill("in", numbers(0, 2)...)
		r.start(fromFirst, unnoticed, `"src-delete-after":6`)
		r.home.awaitStatus(status{State: "running", Flow: "flow", Forwarded: 1})
		r.recreateSource()
		r.from.Fill("in", numbers(2, 10)...)
		var got []string
		r.home.Await("six messages", func() bool {
			got = append(got, r.to.Drain("out")...)
			return len(got) >= 6
		})
		if want := numbers(0, 6); strings.Join(got, " ") != strings.Join(want, " ") {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestRetentionAtTheSourceIsNoReplacement(t *testing.T) {
	for name, members := range map[string][]string{"shovel": nil, "copy": {asCopy}} {
		t.Run(name, func(t *testing.T) {
			onStreams(t, func(t *testing.T, r *route) {
				r.awaitOrigins()
				r.from.Call(&amqp091.QueueDelete{Queue: "in"})
				declare(t, r.from, "in", amqp091.Map{"x-queue-type": "stream", "x-max-age": "30s"})
				declare(t, r.to, "out", streamType)
				r.forwardFive(members...)
				r.home.Await("the retention", func() bool { return r.from.Look("in").MessageCount == 0 })
				r.home.cutLinks()
				advance(time.Minute)
				r.home.awaitStatus(status{State: "running"})
				r.from.Fill("in", "5", "6")
				r.expectStream(0, numbers(0, 7))
			})
		})
	}
}

// A replica that lags has the stream's old messages, but not the last one that the shovel has read.
func TestShovelWaitsForASourceThatLags(t *testing.T) {
	onStreamRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		replica := newSite(t)
		behind := replica.channel()
		replica.Await("streams", func() bool {
			leader, _ := replica.Roles()
			return leader.Machine().FeatureLevel() >= fsm.LevelStreams
		})
		declare(t, behind, "in", streamType)
		behind.Fill("in", numbers(0, 2)...)
		advance(2 * time.Minute)
		r.forwardFive()

		r.home.mu.Lock()
		clear(r.home.links)
		r.home.mu.Unlock()
		r.home.linkTo(replica) // at the address of the first link
		r.home.cutLinks()
		r.home.awaitStatus(status{State: "terminated", Reason: "ends before offset 4"})
		behind.Fill("in", numbers(2, 7)...)
		r.home.awaitStatus(status{State: "running", Forwarded: 7})
		expectQueue(t, r.to, "out", numbers(0, 7))
		r.home.api.Must("DELETE", parameterPath, "")
	})
}

func TestCopyOfAStreamThatIsReplacedStops(t *testing.T) {
	for name, length := range map[string]int{"shorter": 3, "as long": 5, "longer": 8} {
		t.Run(name, func(t *testing.T) {
			onStreams(t, func(t *testing.T, r *route) {
				r.awaitOrigins()
				declare(t, r.to, "out", amqp091.Map{"x-queue-type": "stream", "x-max-age": "30s"})
				r.to.Fill("out", "shifts the copy")
				r.forwardFive(asCopy)
				r.home.api.Must("DELETE", parameterPath, "")
				r.home.Await("the retention", func() bool { return r.to.Look("out").MessageCount == 0 })
				r.recreateSource()
				r.from.Fill("in", numbers(5, 5+length)...)
				r.failOver()
				r.start(asCopy)
				r.home.awaitStatus(status{State: "terminated", Reason: "was copied up to 5"})
				if n := r.to.Look("out").MessageCount; n != 0 {
					t.Fatalf("the shovel has copied %d messages", n)
				}

				r.home.api.Must("DELETE", "/api/queues/%2F/out/cursors/copy", "")
				r.home.api.Must("DELETE", "/api/shovels/vhost/%2F/s/restart", "")
				r.expectStream(6, numbers(5, 5+length))
			})
		})
	}
}

func TestStreamThatIsReplacedBeforeTheFirstDeliveryIsReadFromItsStart(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		r.from.Fill("in", "a", "b", "c")
		r.start(unnoticed, `"src-consumer-args":{"x-stream-offset":3}`)
		r.home.awaitStatus(status{State: "running"})
		r.recreateSource()
		r.from.Fill("in", numbers(0, 5)...)
		r.home.awaitStatus(status{State: "running", Forwarded: 5})
		expectQueue(t, r.to, "out", numbers(0, 5))
	})
}
