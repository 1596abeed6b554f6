package amqp10_test

import (
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/server"
)

func TestTimestamps(t *testing.T) {
	for _, mode := range []string{"off", "missing", "overwrite"} {
		run(t, func(c *cluster, s *session) {
			began := time.Now()
			expect := func(source string, stamped bool) {
				c.Await("the message from "+source, func() bool { return c.ready("q") == 1 })
				m, _, err := c.old.Get("q", true)
				c.ok(err)
				ms, _ := m.Headers["timestamp_in_ms"].(int64)
				c.equal(ms >= began.UnixMilli(), stamped, mode, ": header from ", source)
				c.equal(m.Timestamp.Unix() == ms/1000, stamped, mode, ": property from ", source)
			}
			c.ok(c.old.Publish("", "q", false, false, amqp091.Publishing{}))
			expect("0-9-1", mode != "off")
			c.ok(c.old.Publish("", "q", false, false, amqp091.Publishing{Timestamp: time.Unix(7, 0), Headers: table{"timestamp_in_ms": int64(1)}}))
			expect("a publisher with its own values", mode == "overwrite")
			c.api.Must("POST", "/api/exchanges/%2F/amq.default/publish", `{"routing_key":"q","properties":{},"payload":"m","payload_encoding":"string"}`)
			expect("HTTP", mode != "off")
			s.fill("q", "m")
			expect("1.0", mode != "off")
			s.fill("q", "m")
			_, annotated := s.receiver("q").get().Annotations["x-opt-rabbitmq-received-time"].(time.Time)
			c.equal(annotated, mode != "off", mode)
		}, func(c *server.Config) { c.Broker.Timestamps = mode })
	}
}
