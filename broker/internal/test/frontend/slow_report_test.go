package frontend_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/internode/link/stream"
)

// slowHolder delays its report to the leadership of its own node.
type slowHolder struct {
	link.Local
	delay *atomic.Int64
}

func (h slowHolder) Attach(id stream.ID, l link.Leader) (link.Holder, <-chan struct{}, func()) {
	return h.Local.Attach(id, slowLink{l, time.Duration(h.delay.Load())})
}

type slowLink struct {
	link.Leader
	delay time.Duration
}

func (l slowLink) Report(r *link.Report) {
	<-time.After(l.delay) // in virtual time
	l.Leader.Report(r)
}

func TestLeaderWaitsLongerForTheReportOfManySessions(t *testing.T) {
	withLineCluster(t, func(t *testing.T, c *lineCluster) {
		leader, followers := c.Roles()
		var consumers []*lineClient
		for _, n := range followers { // either may become the leader
			consumer := c.open(n)
			consumer.send("declare", n.ID)
			consumer.expect("ok")
			publisher := c.open(n)
			publisher.send("publish", n.ID, 1, "body")
			publisher.expect("confirmed", 1)
			consumer.send("consume", n.ID)
			consumer.expect("ok")
			consumer.expect("message 1 body")
			consumers = append(consumers, consumer)
			for range 600 {
				c.open(n)
			}
		}
		c.reportDelay.Store(int64(2150 * time.Millisecond)) // too late for a few sessions
		leader.Kill()
		for _, consumer := range consumers {
			consumer.send("ack 1\ndeclare q")
			consumer.expect("ok")
		}
	})
}
