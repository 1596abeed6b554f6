package metrics_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
)

func TestHeldConnectionsAreCounted(t *testing.T) {
	const (
		held, resumed, linked = "warren_connections_held", "warren_connections_resumed_total", "warren_leader_link_up"
		late                  = `warren_connections_not_resumed_total{reason="late"}`
		noLeader              = `warren_connections_not_resumed_total{reason="no_leader"}`
	)
	monitor(t, 10, func(t *testing.T, m monitored) {
		leader, followers := m.Roles()
		node := followers[0]
		m.amqp()
		ch := m.amqp().Channel(1)
		ch.Declare(amqptest.Quorum("q"))
		ch.Put("", "q", "held")
		ch.Consume("q", "worker")
		ch.Deliver()
		m.scrape(node, "/metrics").expect(t, samples{held: 2, resumed: 0, linked: 1, late: 0, "warren_connections": 0})
		m.scrape(leader, "/metrics").expect(t, samples{held: 0, linked: 1, "warren_connections": 2})

		heal := m.Partition(node)
		m.check(leader.Broker().HandOver(t.Context()))
		<-time.After(3 * time.Second)
		m.scrape(node, "/metrics").expect(t, samples{held: 2, linked: 0})
		heal()
		<-time.After(3 * time.Second)
		now := m.scrape(node, "/metrics")
		now.expect(t, samples{held: 1, resumed: 1, linked: 1, late: 1, noLeader: 0})
		if pause := now["warren_connections_last_pause_seconds"]; pause < 2 || pause > 7 {
			t.Errorf("the last pause took %v s, want 2 to 7", pause)
		}

		defer m.Partition(node)()
		<-time.After(11 * time.Second)
		m.scrape(node, "/metrics").expect(t, samples{held: 0, resumed: 1, linked: 0, late: 1, noLeader: 1})
	})
}
