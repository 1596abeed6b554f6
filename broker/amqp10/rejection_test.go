package amqp10_test

import (
	"testing"
	"time"

	wire "github.com/warrenmq/warren/protocol/amqp10"
)

func TestRejectionNamesTheQueue(t *testing.T) {
	for step := range 6 {
		run(t, func(c *cluster, _ *session) {
			name := large(255)
			c.declare(name, full)
			for _, queue := range []string{"q", name} {
				c.ok(c.old.QueueBind(queue, "", "amq.fanout", false, nil))
			}
			l := c.login(root, wire.Open{MaxFrameSize: some(512)}).begin().sender("/exchanges/amq.fanout")
			id := l.post("m")
			l.pass(time.Duration(step) * 1300 * time.Microsecond)
			c.changeLeader()
			c.equal(l.outcome(id), wire.ResourceLimitExceeded)
			info := l.outcomes[id].Field(0).Field(2)
			c.equal([]string{string(info.Lookup("reason").Bytes()), string(info.Lookup("queue").Bytes())}, []string{"maxlen", name}, step)
		})
	}
}
