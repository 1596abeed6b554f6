package management

import (
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// overviewStatistics returns the overview's counters, queue lengths and rates.
func (c *call) overviewStatistics() (object, error) {
	w, err := c.figures()
	if err != nil {
		return nil, err
	}
	retention := []int{int(traffic.Retention.Seconds())}
	lengths, messages, churn := object{}, object{}, object{}
	o := object{"queue_totals": lengths, "message_stats": messages, "churn_rates": churn, "rates_mode": "basic",
		"sample_retention_policies": object{"global": retention, "basic": retention, "detailed": retention}}
	r, complete := c.inspection.TotalTraffic()
	w.add(lengths, r, w.lengths, lengthFigures)
	w.add(lengths, r.Backlog, w.lengths, backlogFigures)
	if complete {
		w.add(messages, r, w.messageRates, publishFigures)
		w.add(messages, r, w.messageRates, deliveryFigures)
		w.add(churn, r, w.churnRates, churnFigures)
	}
	if complete && w.lengths.Age > 0 && c.Node.Summaries != nil {
		from := time.Now().Add(-min(w.lengths.Age, traffic.Retention))
		if earlier := c.Node.Summaries(from, r.SampledSince()); len(earlier) > 0 {
			o["earlier_samples"] = earlier
		}
	}
	return o, w.err()
}

// addVhostStatistics adds a vhost's message counts and traffic to its object.
func (c *call) addVhostStatistics(v *fsm.VhostInfo, o object) error {
	w, err := c.figures()
	if err != nil {
		return err
	}
	r := c.inspection.VhostTraffic(*v)
	o["messages_delayed"] = c.inspection.DelayedTotal(*v)
	if w.disabled {
		addLengths(o, uint64(r.Current.Sum(traffic.Ready, traffic.Unacked)), uint64(r.Current[traffic.Unacked]))
		return nil
	}
	w.add(o, r, w.lengths, lengthFigures)
	w.add(o, r.Backlog, w.lengths, backlogFigures)
	w.add(o, r, w.dataRates, dataFigures)
	w.addMessageStats(o, r, publishFigures, deliveryFigures)
	return w.err()
}

// addLengths sets the message counts in o, without details.
func addLengths(o object, messages, unacked uint64) {
	unacked = min(unacked, messages)
	o["messages"], o["messages_ready"], o["messages_unacknowledged"] = messages, messages-unacked, unacked
}

// replicas holds the names of the nodes that store every queue, and of those that are reachable.
type replicas struct{ members, online []string }

func (c *call) replicas() (r replicas) {
	r.members, r.online = c.inspection.Members(c.ctx)
	for _, names := range [][]string{r.members, r.online} {
		for i := range names {
			names[i] = c.Broker.NodeName(names[i])
		}
	}
	return r
}

// isNegative reports whether a field of an encoded table is an integer below zero.
func isNegative(table amqp091.Table, name string) bool {
	v, _ := table.Lookup(name)
	n, ok := v.Int()
	return ok && n < 0
}

// addQueueStatistics adds to a queue's object the fields that disable_stats leaves out. See
// drainObject for showKeys.
func (c *call) addQueueStatistics(o object, q *broker.QueueRow, w *figureWriter, nodes replicas, showKeys func() bool) error {
	s := c.inspection.QueueStatistics(q)
	w.add(o, s.Traffic, w.lengths, lengthFigures)
	w.addMessageStats(o, s.Traffic, enqueueFigures, deliveryFigures)
	addIdleSince(o, s.Traffic)
	addQueueUsage(o, q, &s.Usage)
	if !isStream(q) {
		o["oldest_ready_age_seconds"] = wholeSeconds(s.OldestReadyAge)
	}
	o["drain"] = drainObject(c.inspection.Drain(q, &s), showKeys)
	capacity := rounded(s.Capacity)
	o["consumers"], o["consumer_capacity"], o["consumer_utilisation"] = q.Consumers, capacity, capacity
	if s.Usage.DeliveryLimit >= 0 {
		o["delivery_limit"] = s.Usage.DeliveryLimit
	} else if !isStream(q) && (isNegative(q.Arguments, "x-delivery-limit") || isNegative(q.Definition, "delivery-limit")) {
		o["delivery_limit"] = "unlimited" // NServiceBus needs this for its own policy, and no field without one
	}
	o["leader"], o["members"], o["online"] = o["node"], nodes.members, nodes.online
	if isStream(q) {
		o["readers"] = object{c.nodeName(): q.Consumers} // the leader reads for all consumers
	}
	if w.headFields {
		if timestamp, ok := c.inspection.HeadTimestamp(c.ctx, q, &s.Usage); ok {
			o["head_message_timestamp"] = timestamp
		}
		if c.inspection.HoldsDeadLetters(c.ctx, q) {
			o["holds_dead_letters"] = true
		}
	}
	if q.Exclusive {
		if owner, ok := c.inspection.OwnerClient(q.QueueInfo); ok {
			o["owner_pid_details"] = peerDetails(&owner)
		}
	}
	return w.err()
}

// addQueueUsage adds the figures on how a queue's messages are stored. u was measured after q was
// read, so each of its figures is limited to the total that it is a part of.
func addQueueUsage(o object, q *broker.QueueRow, u *fsm.QueueUsage) {
	unackedBytes := min(u.Held.Bytes, q.MessageBytes)
	inMemory, bytesInMemory := min(u.InMemory.Messages, q.Messages), min(u.InMemory.Bytes, q.MessageBytes)
	unackedInMemory := min(u.HeldInMemory.Messages, q.Held, inMemory)
	o["memory"], o["messages_dlx"], o["message_bytes_dlx"] = u.Memory, u.Dying.Messages, u.Dying.Bytes
	o["message_bytes"] = q.MessageBytes
	o["message_bytes_ready"], o["message_bytes_unacknowledged"] = q.MessageBytes-unackedBytes, unackedBytes
	o["messages_persistent"] = min(u.Persistent.Messages, q.Messages)
	o["message_bytes_persistent"] = min(u.Persistent.Bytes, q.MessageBytes)
	o["messages_ram"], o["message_bytes_ram"] = inMemory, bytesInMemory
	o["messages_ready_ram"], o["messages_unacknowledged_ram"] = inMemory-unackedInMemory, unackedInMemory
	o["messages_paged_out"], o["message_bytes_paged_out"] = q.Messages-inMemory, q.MessageBytes-bytesInMemory
}

// addExchangeStatistics adds an exchange's traffic to its object.
func (c *call) addExchangeStatistics(o object, v fsm.VhostInfo, name string) error {
	w, err := c.figures()
	if err != nil || w.disabled {
		return err
	}
	w.addMessageStats(o, c.inspection.ExchangeTraffic(v, name), exchangeFigures)
	return w.err()
}

// addConnectionStatistics adds a connection's traffic to its object.
func (c *call) addConnectionStatistics(o object, row *broker.ConnectionRow) error {
	w, err := c.figures()
	if err != nil || w.disabled {
		return err
	}
	r, pending := c.inspection.ConnectionTraffic(row)
	w.add(o, r, w.dataRates, dataFigures)
	o["recv_cnt"], o["send_cnt"], o["send_pend"] = r.Current[traffic.Reads], r.Current[traffic.Writes], pending
	return w.err()
}

// addChannelStatistics adds a channel's traffic to its object.
func (c *call) addChannelStatistics(o object, row *broker.ChannelRow) error {
	w, err := c.figures()
	if err != nil || w.disabled {
		return err
	}
	r := c.inspection.ChannelTraffic(row)
	w.addMessageStats(o, r, publishFigures, deliveryFigures)
	addIdleSince(o, r)
	return w.err()
}

func wholeSeconds(d time.Duration) int64 { return int64(d / time.Second) }
