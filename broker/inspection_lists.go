package broker

import (
	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
)

// The methods in this file return lists that build only the rows that are read.

// ListQueues lists the queues of a vhost by name.
func (i *Inspection) ListQueues(v fsm.VhostInfo) fsm.Listing[QueueRow] {
	return listing.Map(i.machine.ListQueues(i.contents(v), nil), i.leadership.queueRow)
}

// ListExchanges lists the exchanges of a vhost by name.
func (i *Inspection) ListExchanges(v fsm.VhostInfo) fsm.Listing[fsm.ExchangeInfo] {
	return i.machine.ListExchanges(i.contents(v), nil)
}

// ListDeclaredExchanges is ListExchanges without the default exchange and those named amq.*.
func (i *Inspection) ListDeclaredExchanges(v fsm.VhostInfo) fsm.Listing[fsm.ExchangeInfo] {
	return i.machine.ListDeclaredExchanges(i.contents(v))
}

// ListBindings lists the bindings of a vhost by source, destination and key. It omits the implicit
// ones of the default exchange, which the other lists of bindings include.
func (i *Inspection) ListBindings(v fsm.VhostInfo) fsm.Listing[fsm.BindingInfo] {
	return i.machine.ListBindings(i.contents(v), nil)
}

// ListBindingsFrom lists the bindings of one source.
func (i *Inspection) ListBindingsFrom(v fsm.VhostInfo, source string) fsm.Listing[fsm.BindingInfo] {
	if source == "" {
		return i.machine.ListImplicitBindings(i.contents(v))
	}
	return i.machine.ListBindingsFrom(i.contents(v), source)
}

// ListBindingsTo lists the bindings of one destination.
func (i *Inspection) ListBindingsTo(v fsm.VhostInfo, kind fsm.DestinationKind, name string) fsm.Listing[fsm.BindingInfo] {
	return listing.Concat(i.ListBindingsBetween(v, "", kind, name, nil), i.machine.ListBindingsTo(i.contents(v), kind, name))
}

// ListBindingsBetween lists the bindings of one source and destination. If key is not nil, it lists
// only those with that key.
func (i *Inspection) ListBindingsBetween(v fsm.VhostInfo, source string, kind fsm.DestinationKind, destination string,
	key *string) fsm.Listing[fsm.BindingInfo] {
	if source != "" {
		return i.machine.ListBindingsBetween(i.contents(v), source, kind, destination, key)
	}
	var implicit []fsm.BindingInfo
	if q, ok := i.machine.Queue(i.contents(v), destination); ok && kind == fsm.ToQueue && (key == nil || *key == q.Name) {
		implicit = []fsm.BindingInfo{{Vhost: v.Name, Kind: fsm.ToQueue, Destination: q.Name, Key: q.Name}}
	}
	return listing.Of(implicit)
}

// visible restricts a filter to the connections that the viewer may see.
func (i *Inspection) visible(keep ConnectionFilter) ConnectionFilter {
	return func(s *Session) bool { return keep(s) && i.seesClient(&s.Client) }
}

// ListConnections lists some connections in the order in which they were opened.
func (i *Inspection) ListConnections(keep ConnectionFilter) fsm.Listing[ConnectionRow] {
	return i.leadership.connections(i.visible(keep))
}

// ListChannels lists the channels of some connections, by connection and number.
func (i *Inspection) ListChannels(keep ConnectionFilter) fsm.Listing[ChannelRow] {
	return i.leadership.channels(i.visible(keep))
}

// ListConsumers lists the consumers of some connections by vhost, queue and tag.
func (i *Inspection) ListConsumers(keep ConnectionFilter) fsm.Listing[ConsumerRow] {
	return i.listConsumers(i.leadership.consumers(func(s *Session) bool { return keep(s) && s.showsConsumersTo(i.viewer) }))
}

// ListQueueConsumers lists the consumers of a queue that the same Inspection returned, by tag.
func (i *Inspection) ListQueueConsumers(q *QueueRow) fsm.Listing[ConsumerRow] {
	var list []*consumer
	if d := i.leadership.existingDispatcher(q.Number); d != nil {
		for _, joined := range d.Consumers() {
			if c := consumerOf(joined); c.channel.session.showsConsumersTo(i.viewer) {
				list = append(list, c)
			}
		}
	}
	return i.listConsumers(list)
}

// ListChannelConsumers lists the consumers of a channel that the same Inspection returned, by queue
// and tag.
func (i *Inspection) ListChannelConsumers(row *ChannelRow) fsm.Listing[ConsumerRow] {
	return listConsumers(row.channel.appendConsumers(nil))
}
