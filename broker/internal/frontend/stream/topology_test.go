package stream_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
)

func TestCreateAndDelete(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.refused(a.Create("s"), frame.StreamExists)
		c.refused(a.Create("s", "queue-leader-locator", "least-leaders"), frame.StreamExists)
		c.refused(a.Create("s", "max-age", "1h"), frame.PreconditionFailed)
		c.refused(a.Create("t", "max-age", "soon"), frame.PreconditionFailed)
		c.refused(a.Create("t", "max-length-bytes", "many"), frame.PreconditionFailed)
		for _, name := range []string{"", "a\nb", "a\r", "\xff"} {
			c.refused(a.Create(name), frame.PreconditionFailed)
			c.refused(a.CreateSuperStream(name, "p"), frame.PreconditionFailed)
			c.refused(a.CreateSuperStream("super", name), frame.PreconditionFailed)
		}
		c.ok(a.Create("unlimited", "max-length-bytes", "18446744073709551615"))
		c.ok(a.Create("t", "max-length-bytes", "1000", "unknown", "ignored"))
		c.api().Must("PUT", "/api/queues/%2F/t", `{"durable":true,"arguments":{"x-queue-type":"stream","x-max-length-bytes":1000}}`)

		c.api().Must("PUT", "/api/queues/%2F/queue", `{"durable":true}`)
		c.refused(a.Create("queue"), frame.PreconditionFailed)
		c.refused(a.named(frame.Delete, "queue"), frame.NoStream)
		c.refused(a.Subscribe(0, "queue", first, 1), frame.NoStream)
		c.refused(a.DeclarePublisher(0, "", "queue"), frame.NoStream)
		c.api().Must("GET", "/api/queues/%2F/queue", "")
		c.ok(a.named(frame.Delete, "t"))
		f, err := a.Named(frame.StreamStats, "t")
		c.refused(err, frame.NoStream)
		equal(c, f.Len(), 4)
	})
}

func TestSuperStreams(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		var names []string
		for i := range 40 {
			names = append(names, fmt.Sprint("p", 40-i))
		}
		partitions := func() string {
			f, err := a.Named(frame.Partitions, "super")
			c.ok(err)
			return fmt.Sprint(f.Texts(1))
		}
		c.ok(a.CreateSuperStream("super", names...))
		c.refused(a.CreateSuperStream("super", append(names, "more")...), frame.StreamExists)
		equal(c, partitions(), fmt.Sprint(names))
		f, err := a.Call(frame.Route, func(f frame.Builder) frame.Builder { return f.Text("p7").Text("super") })
		c.ok(err)
		equal(c, fmt.Sprint(f.Texts(1)), "[p7]")

		c.api().Must("PUT", "/api/queues/%2F/queue", `{"durable":true}`)
		c.api().Must("POST", "/api/bindings/%2F/e/super/q/queue", `{"routing_key":"p7"}`)
		c.api().Must("POST", "/api/bindings/%2F/e/amq.direct/q/s", `{"routing_key":"k"}`)
		c.api().Must("POST", "/api/bindings/%2F/e/super/q/s", `{"routing_key":"p7"}`)
		equal(c, partitions(), fmt.Sprint(names))
		c.refused(a.named(frame.DeleteSuperStream, "amq.direct"), frame.NoStream)
		c.ok(a.named(frame.DeleteSuperStream, "super"))
		equal(c, c.Leader().Machine().Totals().Queues, 2)
		c.refused(a.named(frame.Partitions, "super"), frame.NoStream)
	})
}

// Terraform writes every argument as text.
func TestSuperStreamsOfOtherTools(t *testing.T) {
	for kind, order := range map[string]string{"direct": `"%d"`, "topic": `%d.0`, "fanout": `%d`} {
		t.Run(kind, func(t *testing.T) {
			run(t, func(c *cluster, a *client) {
				c.api().Must("PUT", "/api/exchanges/%2F/super", `{"type":"`+kind+`","durable":true,"arguments":{"x-super-stream":"true"}}`)
				var names []string
				for i := range 12 {
					names = append(names, fmt.Sprint("p", i))
					c.ok(a.Create(names[i]))
					c.api().Must("POST", "/api/bindings/%2F/e/super/q/"+names[i],
						fmt.Sprintf(`{"routing_key":"%d.*","arguments":{"x-stream-partition-order":`+order+`}}`, i, i-1))
				}
				f, err := a.Named(frame.Partitions, "super")
				c.ok(err)
				equal(c, fmt.Sprint(f.Texts(1)), fmt.Sprint(names))
				f, err = a.Call(frame.Route, func(f frame.Builder) frame.Builder { return f.Text("10.eu").Text("super") })
				c.ok(err)
				equal(c, fmt.Sprint(f.Texts(1)), fmt.Sprint(map[string][]string{"topic": {"p10"}, "fanout": names}[kind]))
				c.ok(a.named(frame.DeleteSuperStream, "super"))
				equal(c, c.Leader().Machine().Totals().Queues, 1)
			})
		})
	}
}

func TestRefusedSuperStreamCreatesNothing(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		names := []string{"p0", "p1", "p2", "s"}
		used := c.Leader().Machine().VhostSize(1).TopologyBytes
		expectRefusal := func(reason string, last ...string) {
			c.Helper()
			c.refused(a.CreateSuperStream("super", append(names, last...)...), frame.PreconditionFailed)
			if now := c.Leader().Machine().VhostSize(1).TopologyBytes; now != used {
				c.Errorf("after the refusal for %q, the topology has %d bytes, want %d", reason, now, used)
			}
			pass(time.Minute) // the log has a rate limit
			if c.log.Count("refused a request of a stream client", reason) == 0 {
				c.Errorf("the log has no refusal for %q", reason)
			}
		}
		c.ok(a.CreateSuperStream("super", names...))
		needed := c.Leader().Machine().VhostSize(1).TopologyBytes
		c.ok(a.named(frame.DeleteSuperStream, "super"))
		c.ok(a.Create("s"))

		limits := map[string]uint64{"max-queues": 4, "max-exchanges": 1, "max-bindings": 4, "max-topology-bytes": needed}
		setLimit := func(name string, value uint64) {
			c.api().Must("PUT", "/api/vhost-limits/%2F/"+name, fmt.Sprintf(`{"value":%d}`, value))
		}
		for name, enough := range limits {
			setLimit(name, enough-1)
			expectRefusal(name)
			setLimit(name, enough)
		}
		c.ok(a.CreateSuperStream("super", names...))
		c.ok(a.named(frame.DeleteSuperStream, "super"))
		for name := range limits {
			c.api().Must("DELETE", "/api/vhost-limits/%2F/"+name, "")
		}

		c.api().Must("PUT", "/api/queues/%2F/queue", `{"durable":true}`)
		c.ok(a.Create("aging", "max-age", "1h"))
		used = c.Leader().Machine().VhostSize(1).TopologyBytes
		expectRefusal("x-queue-type", "queue")
		expectRefusal("x-max-age", "aging")
	})
}

func TestRepetitionCompletesAnInterruptedSuperStream(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.ok(a.Create("p1"))
		c.api().Must("PUT", "/api/exchanges/%2F/super", `{"type":"direct","durable":true,"arguments":{"x-super-stream":true}}`)
		c.api().Must("POST", "/api/bindings/%2F/e/super/q/p1", `{"routing_key":"p1","arguments":{"x-stream-partition-order":1}}`)
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-bindings", `{"value":3}`)
		c.refused(a.CreateSuperStream("super", "p0", "other"), frame.PreconditionFailed)
		c.ok(a.CreateSuperStream("super", "p0", "p1", "p2"))
		f, err := a.Named(frame.Partitions, "super")
		c.ok(err)
		equal(c, fmt.Sprint(f.Texts(1)), "[p0 p1 p2]")
	})
}

func TestLargestSuperStream(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		var names []string
		for i := range 1000 {
			names = append(names, fmt.Sprintf("%0255d", i))
		}
		c.refused(a.CreateSuperStream("super", append(names, "more")...), frame.PreconditionFailed)
		c.ok(a.CreateSuperStream("super", names...))
		equal(c, c.Leader().Machine().Totals().Queues, 1001)
	})
}

func TestConcurrentSuperStreamsAreNotMerged(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		requests := [][]string{{"a", "b"}, {"c", "d", "e"}, {"a", "b", "f"}}
		results := make([]error, len(requests))
		var creations sync.WaitGroup
		clients := []*client{a, c.connect(a.node), c.connect(a.node)}
		for i, names := range requests {
			creations.Go(func() { results[i] = clients[i].CreateSuperStream("super", names...) })
		}
		creations.Wait()
		f, err := a.Named(frame.Partitions, "super")
		c.ok(err)
		partitions := f.Texts(1)
		equal(c, slices.Contains(results, nil), true)
		for i, err := range results {
			if (err == nil) != slices.Equal(requests[i], partitions) {
				c.Errorf("the creation of %q returned %v, and the partitions are %q", requests[i], err, partitions)
			}
		}
	})
}
