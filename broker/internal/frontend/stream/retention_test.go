package stream_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/fsm"
)

const defaultsPath = "/api/global-parameters/" + fsm.RabbitMQDefaultsParameter

// stats returns a stream's first and committed offset.
func (a *client) stats(stream string) (offsets [2]int64) {
	f, err := a.Named(frame.StreamStats, stream)
	a.c.ok(err)
	for range f.Uint32() {
		switch name, value := f.Text(), int64(f.Uint64()); name {
		case "first_chunk_id":
			offsets[0] = value
		case "committed_chunk_id":
			offsets[1] = value
		}
	}
	return offsets
}

func TestRetentionOvertakesAReader(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.ok(a.Create("aging", "max-age", "10s"))
		equal(c, a.stats("aging"), [2]int64{-1, -1})
		c.write("aging", "a")
		c.ok(a.Subscribe(0, "aging", first, 1))
		a.expect("chunk 0 at 0 [a]")
		c.write("aging", "b", "c")
		pass(time.Minute)
		equal(c, a.stats("aging"), [2]int64{-1, 2})
		c.write("aging", "d")
		a.Credit(0, 1)
		a.expect("chunk 0 at 3 [d]")
	})
}

// publishAtOnce publishes to a stream in one frame.
func (a *client) publishAtOnce(stream string, bodies []string) {
	a.c.ok(a.DeclarePublisher(0, "", stream))
	a.Publish(0, entries(0, bodies...)...)
	equal(a.c, len(a.next().IDs), len(bodies))
}

func TestOvertakenConsumerIsCountedAndShown(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.ok(a.Create("small", "max-length-bytes", "1024"))
		c.ok(a.Subscribe(0, "small", first, 9))
		c.connect(a.node).publishAtOnce("small", numbered(100, 0))
		missed := 100 - len(a.receive(1))
		pass(10 * time.Second)
		equal(c, missed > 80 && c.Leader().Broker().Stats().StreamMissed == uint64(missed), true)
		for _, path := range []string{"/api/consumers", "/api/queues/%2F/small"} {
			if body := c.api().Must("GET", path, "").Body; !strings.Contains(body, fmt.Sprintf(`"missed":%d`, missed)) {
				c.Errorf("%s does not show %d missed messages: %s", path, missed, body)
			}
		}
	})
}

func TestRabbitMQsDefaultsKeepASegment(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.api().Must("PUT", defaultsPath, `{"value":true}`)
		want := numbered(100, 85) // RabbitMQ takes at least 100 bytes for each
		for stream, arguments := range map[string][]string{
			"small":     {"max-length-bytes", "1024"},
			"aging":     {"max-age", "1s"},
			"segmented": {"max-length-bytes", "2000", "stream-max-segment-size-bytes", "3000"},
			"both":      {"max-age", "1s", "stream-max-segment-size-bytes", "3000"},
		} {
			c.ok(a.Create(stream, arguments...))
			c.connect(a.node).publishAtOnce(stream, want)
		}
		expectFirst := func(small, aging, segmented, both int64) {
			c.Helper()
			pass(time.Minute)
			equal(c, [...]int64{a.stats("small")[0], a.stats("aging")[0], a.stats("segmented")[0], a.stats("both")[0]},
				[...]int64{small, aging, segmented, both})
		}
		expectFirst(0, 0, 50, 70)
		c.ok(a.Subscribe(0, "aging", first, 9))
		equal(c, slices.Equal(a.receive(len(want)), want), true)
		deliveries, err := c.amqp091().Consume("aging", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
		c.ok(err)
		equal(c, string((<-deliveries).Body), want[0])

		c.ok(c.Leader().Node().Snapshot())
		c.changeLeader()
		c.write("both", want[0])
		expectFirst(0, 0, 50, 71)
		c.api().Must("DELETE", defaultsPath, "")
		expectFirst(94, -1, 88, -1)
	})
}
