package shovel_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const declared = `,"src-queue-args":{"x-queue-type":"stream"}`

// replaceSource deletes the source, and declares it again with the given arguments.
func (r *route) replaceSource(arguments amqp091.Map) {
	r.from.Call(&amqp091.QueueDelete{Queue: "in"})
	declare(r.t, r.from, "in", arguments)
}

func TestStreamThatReplacesAQueueIsReadFromItsStart(t *testing.T) {
	for name, c := range map[string]struct {
		queued        []string
		before, after func(*route) // run before and after the replacement; may be nil
	}{
		"idle":               {},
		"after a delivery":   {queued: []string{"q"}},
		"after a reconnect":  {before: func(r *route) { r.home.cutLinks() }},
		"before a failover":  {after: (*route).failOver},
		"before a new value": {after: func(r *route) { r.start(unnoticed, `"src-prefetch-count":3`) }},
		"with a priority": {before: func(r *route) { r.start(unnoticed, `"src-consumer-args":{"x-priority":1}`) },
			after: func(r *route) {
				r.home.awaitStatus(status{State: "terminated", Reason: "x-priority"})
				r.start(unnoticed)
			}},
	} {
		t.Run(name, func(t *testing.T) {
			onStreams(t, func(t *testing.T, r *route) {
				declare(t, r.to, "out", amqp091.Map{"x-queue-type": "quorum"})
				r.replaceSource(nil)
				r.from.Fill("in", c.queued...)
				r.start(unnoticed)
				advance(2 * time.Second)
				if c.before != nil {
					c.before(r)
				}
				advance(15 * time.Second)
				r.recreateSource()
				r.from.Fill("in", "a")
				advance(2 * time.Second)
				if c.after != nil {
					c.after(r)
				}
				r.home.Await("the stream's first message", func() bool {
					return int(r.to.Look("out").MessageCount) > len(c.queued)
				})
				r.from.Fill("in", "b")
				advance(2 * time.Second)
				r.home.cutLinks()
				r.from.Fill("in", "c")
				advance(30 * time.Second)
				expectQueue(t, r.to, "out", append(c.queued, "a", "b", "c"))
			})
		})
	}
}

func TestSourceThatKeepsChangingItsTypeLosesNothing(t *testing.T) {
	const waiting = `"src-predeclared":true,"reconnect-delay":1`
	for name, members := range map[string]string{"no type": waiting, "declared as a stream": waiting + declared} {
		t.Run(name, func(t *testing.T) {
			onStreams(t, func(t *testing.T, r *route) {
				r.start(members)
				r.home.awaitStatus(status{State: "running"})
				types := []string{"classic", "stream", "quorum", "classic", "stream", "stream", "quorum"}
				for i, name := range types {
					r.replaceSource(amqp091.Map{"x-queue-type": name})
					r.from.Fill("in", strconv.Itoa(i))
					r.home.awaitStatus(status{State: "running", Forwarded: i + 1})
					advance(time.Second)
				}
				expectQueue(t, r.to, "out", numbers(0, len(types)))
			})
		})
	}
}

func TestStreamThatTheShovelWaitedForIsReadFromItsStart(t *testing.T) {
	for name, c := range map[string]struct {
		members string
		first   int
	}{
		"by default":     {unnoticed, 0},
		"from next":      {unnoticed + `,"src-consumer-args":{"x-stream-offset":"next"}`, 0},
		"as a copy":      {unnoticed + `,"src-consumer-args":{"x-stream-offset":"next"},` + asCopy, 0},
		"from an offset": {unnoticed + `,"src-consumer-args":{"x-stream-offset":2}`, 2},
	} {
		t.Run(name, func(t *testing.T) {
			onStreams(t, func(t *testing.T, r *route) {
				declare(t, r.to, "out", streamType)
				r.from.Call(&amqp091.QueueDelete{Queue: "in"})
				r.start(c.members)
				r.home.awaitStatus(status{State: "terminated", Reason: "does not exist"})
				declare(t, r.from, "in", streamType)
				r.from.Fill("in", numbers(0, 4)...)
				advance(2 * time.Second)
				r.failOver()
				r.home.awaitStatus(status{State: "running", Forwarded: 4 - c.first})
				r.expectStream(0, numbers(c.first, 4))
			})
		})
	}
}

func TestShovelFromNextThatAQueueRefusedMissesNothingOfItsSuccessor(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		r.replaceSource(nil)
		r.start(unnoticed, `"src-consumer-args":{"x-stream-offset":"next"}`)
		r.home.awaitStatus(status{State: "terminated", Reason: "x-stream-offset"})
		r.recreateSource()
		r.from.Fill("in", "0")
		advance(10 * time.Second)
		expectQueue(t, r.to, "out", []string{"0"})
	})
}

func TestQueueLengthOfAStreamNeedsNoArguments(t *testing.T) {
	onStreams(t, func(t *testing.T, r *route) {
		r.from.Fill("in", numbers(0, 30)...)
		advance(2 * time.Second)
		r.start(`"src-delete-after":"queue-length","src-prefetch-count":4`)
		r.home.awaitStatus(status{State: "finished", Forwarded: 30})
		expectQueue(t, r.to, "out", numbers(0, 30))
	})
}

// A broker refuses a consumer by closing the channel, and logs that. The shovel then connects once more.
func TestOnlyAWrongGuessOfTheTypeCostsAConnection(t *testing.T) {
	for name, c := range map[string]struct {
		queueType, members string // no type for a missing queue
		refusals           int
	}{
		"queue":                    {"classic", "", 0},
		"missing queue":            {"", "", 0},
		"stream":                   {"stream", "", 1},
		"declared stream":          {"stream", declared, 0},
		"missing, declared stream": {"", declared, 0},
	} {
		t.Run(name, func(t *testing.T) {
			onStreamRoutes(t, []string{pull}, func(t *testing.T, r *route) {
				r.from.Call(&amqp091.QueueDelete{Queue: "in"})
				if c.queueType != "" {
					declare(t, r.from, "in", amqp091.Map{"x-queue-type": c.queueType})
				}
				const jobs = 3
				for delay := range jobs { // each definition starts a new job
					r.start(`"reconnect-delay":` + strconv.Itoa(1+delay) + c.members)
					advance(5 * time.Second)
					r.home.awaitStatus(status{State: "running"})
				}
				r.home.mu.Lock()
				defer r.home.mu.Unlock()
				if got := len(r.home.conns); got != jobs+c.refusals {
					t.Errorf("the shovel has connected %d times, want %d", got, jobs+c.refusals)
				}
			})
		})
	}
}

func TestShovelFromAQueueRunsWithoutRoomForItsPosition(t *testing.T) {
	const maxParameters = 4096 // which include positions at this level
	onRoutes(t, []string{local}, func(t *testing.T, r *route) {
		r.home.Await("streams", func() bool {
			leader, _ := r.home.Roles()
			return leader.Machine().FeatureLevel() == fsm.LevelStreams
		})
		var others []string
		for _, name := range numbers(1, maxParameters) {
			others = append(others, `{"name":"`+name+`","value":0}`)
		}
		r.home.api.Must("POST", "/api/definitions", `{"global_parameters":[`+strings.Join(others, ",")+`]}`)
		r.from.Fill("in", "0")
		r.start()
		r.home.awaitStatus(status{State: "running", Forwarded: 1})
	}, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(fsm.LevelStreams)) })
}
