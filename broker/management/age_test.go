package management_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// worker returns a channel that consumes a queue one message at a time.
func (o observed) worker(queue string) *amqptest.Channel {
	ch := o.amqp("/").Channel(1)
	ch.Qos(1, false)
	ch.Consume(queue, "worker")
	return ch
}

// work publishes and acknowledges the given numbers of messages in each second of d.
func work(d time.Duration, publisher, worker *amqptest.Channel, published, acked int) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for range d / time.Second {
		for range published {
			publisher.Put("", "q", "body")
		}
		for range acked {
			worker.Ack(worker.Deliver().Tag, false)
		}
		<-tick.C
	}
}

func TestSlowlyGrowingBacklogFallsBehindAndThenGetsAnEstimate(t *testing.T) {
	observeForMinutes(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, "dead", 1, nil)
		o.backlog(ch, "q", 0, nil)
		worker := o.worker("q")
		work(10*time.Second, ch, worker, 2, 1)
		o.drain("q", "busy prefetch_full", "!drain.behind_seconds !drain.falling_behind !drain.empty_in_seconds")
		work(70*time.Second, ch, worker, 2, 1)
		o.drain("q", "busy prefetch_full", "drain.behind_seconds~40 drain.falling_behind=true !drain.empty_in_seconds")
		o.get("queues?sort=oldest_ready_age_seconds&sort_reverse=true&page=1").
			expect(`items.0.name="dead" items.0.oldest_ready_age_seconds~80 items.1.oldest_ready_age_seconds~40`)
		o.get("queues?sort=drain.behind_seconds&sort_reverse=true&page=1").
			expect(`items.0.name="q" !items.1.drain.behind_seconds`)

		work(35*time.Second, ch, worker, 0, 1)
		o.drain("q", "busy prefetch_full", "drain.falling_behind=false drain.empty_in_seconds~45")
		o.api.Must(http.MethodPut, "/api/queues/%2F/q/pause", "")
		o.get("queues/%2F/q").expect("oldest_ready_age_seconds~57 !drain.behind_seconds !drain.empty_in_seconds")
	})
}

func TestAgeSurvivesALeaderChangeAndARestart(t *testing.T) {
	observeForMinutes(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		for name, arguments := range map[string]amqp091.Map{"plain": nil, "ttl": {"x-message-ttl": 3_600_000}} {
			o.backlog(ch, name, 0, arguments)
			ch.PutWith("", name, "body", amqp091.Properties{DeliveryMode: amqp091.Persistent})
		}
		began := time.Now()
		expectAges := func() {
			t.Helper()
			for _, name := range []string{"plain", "ttl"} {
				got := o.get("queues/%2F/" + name).number("oldest_ready_age_seconds")
				if want := time.Since(began).Seconds(); got > want || got < want-3 {
					t.Errorf("queue %s: got the age %v s, want %v s", name, got, want)
				}
			}
		}
		advance(20 * time.Second)
		expectAges()
		o.leader.Stop()
		advance(10 * time.Second)
		expectAges()
		for _, n := range o.followers {
			n.Stop()
		}
		advance(20 * time.Second)
		for _, n := range o.Nodes {
			n.Restart()
		}
		o.Leader()
		advance(5 * time.Second)
		o.api = o.Client("192.0.2.4", o.followers[0]).As("root")
		expectAges()
	})
}

func TestAgeLeavesOutIntendedDelaysAndUnacknowledgedMessages(t *testing.T) {
	observeForMinutes(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		age := func(queue, want string) { o.get("queues/%2F/" + queue).expect("oldest_ready_age_seconds" + want) }
		o.backlog(ch, "unacked", 1, nil)
		ch.MustGet("unacked")
		o.backlog(ch, "retry", 1, amqp091.Map{"x-delayed-retry-min": 30_000})
		ch.Nack(ch.MustGet("retry").Tag, false, true)
		o.backlog(ch, "delayed", 0, nil)
		o.api.Must(http.MethodPost, "/api/exchanges/%2F/amq.default/publish",
			`{"routing_key":"delayed","payload":"","payload_encoding":"string","properties":{"headers":{"x-delay":30000}}}`)
		delaying := amqp091.Map{"x-message-ttl": 600_000, "x-dead-letter-exchange": "amq.fanout"}
		o.backlog(ch, "ttl", 1, delaying)
		o.backlog(ch, "polled", 2, delaying)
		ch.Ack(ch.MustGet("polled").Tag, false)
		o.backlog(ch, "stream", 1, amqp091.Map{"x-queue-type": "stream"})

		advance(20 * time.Second)
		age("retry", "=0")
		ch.Put("", "unacked", "younger")
		advance(30 * time.Second)
		age("unacked", "~30")
		age("retry", "~20")
		age("delayed", "~20")
		age("ttl", "=0")
		age("polled", "~50")
		o.get("queues/%2F/stream").expect("!oldest_ready_age_seconds")
	})
}

func TestListingAgesReadsNoMessageFile(t *testing.T) {
	const queues, snapshotBytes = 20, 64 << 10
	var reads atomic.Int64
	inWorld(t, func(t *testing.T, w *world) {
		o := observed{w, w.root}
		ch := o.amqp("/").Channel(1)
		for i := range queues {
			o.backlog(ch, fmt.Sprint(i), 0, nil)
			ch.PutWith("", fmt.Sprint(i), "body", amqp091.Properties{DeliveryMode: amqp091.Persistent})
		}
		ch.Put("", "0", strings.Repeat("x", snapshotBytes))
		advance(15 * time.Second)
		for _, n := range o.Nodes { // afterwards, the messages are only in files
			n.Stop()
		}
		for _, n := range o.Nodes {
			n.Restart()
		}
		o.api = o.Client("192.0.2.4", o.Leader()).As("root")
		advance(10 * time.Second)
		reads.Store(0)
		o.get("queues?sort=oldest_ready_age_seconds&columns=oldest_ready_age_seconds,drain,messages_paged_out").
			expect("19.oldest_ready_age_seconds>5 19.messages_paged_out=1")
		if n := reads.Load(); n > 0 {
			t.Errorf("listing the ages read %d times", n)
		}
		o.get("queues?columns=head_message_timestamp")
		if reads.Load() < queues {
			t.Errorf("counted %d reads for the timestamps of %d queues", reads.Load(), queues)
		}
	}, func(c *server.Config) {
		c.AMQPAddr, c.Cluster.SnapshotBytes = c.Cluster.NodeID+":5672", snapshotBytes
		c.Cluster.Files = vfs.Hook(c.Cluster.Files, func(op vfs.Op, _ string, size int, call func(int) error) error {
			if op == vfs.OpRead {
				reads.Add(1)
			}
			return call(size)
		})
	})
}
