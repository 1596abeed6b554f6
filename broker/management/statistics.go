package management

import (
	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

// overviewStatistics returns the overview's fields queue_totals, message_stats and churn_rates.
func (c *call) overviewStatistics() (object, error) {
	var sum broker.VhostTotals
	for _, v := range c.inspection.Vhosts() {
		t := c.inspection.Totals(v)
		sum.Messages += t.Messages
		sum.Unacked += t.Unacked
	}
	o := object{"queue_totals": lengths(sum), "message_stats": object{}, "churn_rates": object{}}
	if s, complete := c.inspection.Stats(); complete {
		o["message_stats"] = object{"publish": s.Publishes, "confirm": s.Confirms, "return_unroutable": s.Returned,
			"deliver_get": s.Deliveries, "redeliver": s.Redeliveries, "ack": s.Acks}
		o["churn_rates"] = object{"connection_created": s.ConnectionsOpened,
			"connection_closed": s.ConnectionsOpened - uint64(max(s.Connections, 0))}
	}
	return o, nil
}

// vhostStatistics returns the message counts and traffic of a vhost.
func (c *call) vhostStatistics(v fsm.VhostInfo) (object, error) {
	t := c.inspection.Totals(v)
	o := lengths(t)
	o["messages_delayed"] = t.Delayed
	return o, nil
}

func lengths(t broker.VhostTotals) object {
	return object{"messages": t.Messages, "messages_ready": t.Messages - t.Unacked,
		"messages_unacknowledged": t.Unacked}
}
