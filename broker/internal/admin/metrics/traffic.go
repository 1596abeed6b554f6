package metrics

import "github.com/warrenmq/warren/broker/internal/stats/traffic"

// The counters in this file are read from traffic.Values: those of one object, or of all sessions.

type counters = []figure[traffic.Values]

// sumOf returns a function that reads the sum of some metrics.
func sumOf(metrics ...traffic.Metric) func(*traffic.Values) float64 {
	return func(v *traffic.Values) float64 { return float64(v.Sum(metrics...)) }
}

var allDeliveries = sumOf(traffic.Deliver, traffic.DeliverNoAck, traffic.Get, traffic.GetNoAck)

// publishCounters returns the counters of publishes. received is the name of the first.
func publishCounters(prefix, received, family string) counters {
	return counters{
		{prefix + received, family, "Messages published by clients.", sumOf(traffic.Publish)},
		{prefix + "confirmed_total", family, "Messages confirmed to their publishers.", sumOf(traffic.Confirm)},
		{prefix + "unroutable_dropped_total", family, "Messages without the mandatory flag that reached no queue.",
			sumOf(traffic.DropUnroutable)},
		{prefix + "unroutable_returned_total", family, "Messages returned to their publishers as unroutable.",
			sumOf(traffic.ReturnUnroutable)},
	}
}

// deliveryNames holds the names that RabbitMQ gives the delivery counters at one level.
type deliveryNames struct{ deliver, deliverNoAck, get, getNoAck, getEmpty, redeliver, ack string }

var (
	objectDeliveryNames = deliveryNames{"messages_delivered_ack_total", "messages_delivered_total", "get_ack_total",
		"get_total", "get_empty_total", "messages_redelivered_total", "messages_acked_total"}
	globalDeliveryNames = deliveryNames{"delivered_consume_manual_ack_total", "delivered_consume_auto_ack_total",
		"delivered_get_manual_ack_total", "delivered_get_auto_ack_total", "get_empty_total", "redelivered_total",
		"acknowledged_total"}
)

func deliveryCounters(prefix string, n deliveryNames, family string) counters {
	return counters{
		{prefix + n.deliver, family, "Deliveries to consumers with manual acknowledgement.", sumOf(traffic.Deliver)},
		{prefix + n.deliverNoAck, family, "Deliveries to consumers with automatic acknowledgement.",
			sumOf(traffic.DeliverNoAck)},
		{prefix + n.get, family, "Messages fetched by gets with manual acknowledgement.", sumOf(traffic.Get)},
		{prefix + n.getNoAck, family, "Messages fetched by gets with automatic acknowledgement.", sumOf(traffic.GetNoAck)},
		{prefix + n.getEmpty, family, "Gets that found no message.", sumOf(traffic.GetEmpty)},
		{prefix + n.redeliver, family, "Deliveries and gets with the redelivered flag.", sumOf(traffic.Redeliver)},
		{prefix + n.ack, family, "Messages acknowledged by clients.", sumOf(traffic.Ack)},
	}
}

// trafficOf returns the traffic of each object under the same labels.
func trafficOf[T any](objects []labelled[T], of func(*T) *traffic.Values) []labelled[traffic.Values] {
	list := make([]labelled[traffic.Values], len(objects))
	for i, o := range objects {
		list[i] = labelled[traffic.Values]{of(o.object), o.values}
	}
	return list
}
