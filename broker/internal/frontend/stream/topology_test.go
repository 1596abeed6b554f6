package stream_test

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
)

func TestCreateAndDelete(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.refused(a.Create("s"), frame.StreamExists)
		c.refused(a.Create("s", "queue-leader-locator", "least-leaders"), frame.StreamExists)
		c.refused(a.Create("s", "max-age", "1h"), frame.PreconditionFailed)
		c.refused(a.Create("t", "max-age", "soon"), frame.PreconditionFailed)
		c.refused(a.Create("t", "max-length-bytes", "many"), frame.PreconditionFailed)
		c.refused(a.Create(""), frame.PreconditionFailed)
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
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-bindings", `{"value":20}`)
		c.refused(a.CreateSuperStream("super", names...), frame.PreconditionFailed)
		c.api().Must("DELETE", "/api/vhost-limits/%2F/max-bindings", "")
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
