package native

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/limit/waits"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// rows is a list whose rows are built when they are sent.
type rows = fsm.Listing[native.Row]

// list handles a list request and returns one page of rows.
func (n *connection) list(ctx context.Context, f *native.List, reply native.Reply) (native.Frame, error) {
	size := int(f.PageSize)
	if size == 0 || size > native.MaxRows {
		size = native.MaxRows
	}
	from := (max(int(f.Page), 1) - 1) * size
	c, err := n.cursorAt(ctx, listPosition{f.Kind, f.Name, from})
	if err != nil {
		return nil, err
	}
	response := &native.ListOK{Reply: reply, Total: uint64(c.rows.Len())}
	bytes := 0
	for row := range listing.All(listing.Slice(c.rows, from, from+size)) {
		raw := native.AppendRow(nil, row)
		bytes += len(raw) + 5
		if bytes+deliveryOverhead > n.frameMax {
			return nil, refusal(native.PreconditionFailed, "PRECONDITION_FAILED - the page does not fit in a frame of %d bytes; request a "+
				"smaller page size, or a larger frame size in hello", n.frameMax)
		}
		response.Rows = append(response.Rows, raw)
	}
	c.next += size
	if c.next < c.rows.Len() {
		n.cursors.put(c)
	}
	return response, nil
}

// cursorAt continues the list that an earlier page left at a position, or else makes a new one.
func (n *connection) cursorAt(ctx context.Context, at listPosition) (c listCursor, err error) {
	if kept, ok := n.cursors.take(at); ok {
		if same, err := kept.sameAccess(ctx); same || err != nil {
			return kept, err
		}
	}
	c = listCursor{listPosition: at, sameAccess: n.session.WatchAccess()}
	c.rows, err = listRows(ctx, n.session, at.kind, at.filter)
	return c, err
}

// converted passes on the results of a method that lists objects, with rows in their native form.
func converted[T any](list fsm.Listing[T], err error, row func(T) native.Row) (rows, error) {
	if err != nil {
		return nil, err
	}
	return listing.Map(list, row), nil
}

func listRows(ctx context.Context, s *broker.Session, kind, filter string) (rows, error) {
	switch kind {
	case native.ListVhosts:
		list, err := s.Vhosts(ctx, filter)
		return converted(listing.Of(list), err, func(v fsm.VhostInfo) native.Row {
			queues, messages := s.QueueTotals(v)
			return &native.VhostRow{Name: v.Name, Queues: queues, Messages: messages}
		})
	case native.ListExchanges:
		list, err := s.ListExchanges(ctx, filter)
		return converted(list, err, exchangeRow)
	case native.ListQueues:
		list, err := s.ListQueues(ctx, filter)
		return converted(list, err, func(q broker.QueueRow) native.Row { return queueRow(s, &q) })
	case native.ListBindings:
		list, err := s.ListBindings(ctx, filter)
		return converted(list, err, bindingRow)
	case native.ListConsumers:
		return listing.Map(s.ListConsumers(filter), consumerRow), nil
	case native.ListConnections:
		return listing.Map(s.ListConnections(filter), connectionRow), nil
	case native.ListPolicies, native.ListOperator:
		list, err := s.Policies(ctx, kind == native.ListOperator, filter)
		return converted(listing.Of(list), err, policyRow)
	case native.ListLimits:
		list, err := s.Limits(ctx, filter)
		return converted(listing.Of(list), err, func(l broker.LimitRow) native.Row { return (*native.LimitRow)(&l) })
	case native.ListUsers:
		list, err := s.Users(ctx, filter)
		return converted(listing.Of(list), err, userRow)
	case native.ListPermissions:
		list, err := s.Permissions(ctx, filter)
		return converted(listing.Of(list), err, func(p fsm.PermissionInfo) native.Row { return (*native.PermissionRow)(&p) })
	case native.ListUserShovels:
		list, err := s.ShovelsOf(ctx, filter)
		return converted(listing.Of(list), err, func(r broker.ShovelRow) native.Row { return (*native.UserShovelRow)(&r) })
	case native.ListTopicPermissions:
		list, err := s.TopicPermissions(ctx, filter)
		return converted(listing.Of(list), err,
			func(p fsm.TopicPermissionInfo) native.Row { return (*native.TopicPermissionRow)(&p) })
	}
	return nil, &broker.Error{Code: fsm.PreconditionFailed, Message: "PRECONDITION_FAILED - unknown list kind '" + clip(kind) +
		"'; valid kinds are vhosts, exchanges, queues, bindings, consumers, connections, " +
		"policies, operator policies, limits, users, user shovels, permissions and topic permissions"}
}

func exchangeRow(e fsm.ExchangeInfo) native.Row {
	return &native.ExchangeRow{Vhost: e.Vhost, Name: e.Name, Kind: e.Type, Durable: e.Durable, AutoDelete: e.AutoDelete,
		Internal: e.Internal, Arguments: e.Arguments}
}

func queueRow(s *broker.Session, q *broker.QueueRow) native.Row {
	age, emptyIn, fallingBehind := s.Forecast(q)
	unacked := min(q.Held, q.Messages)
	return &native.QueueRow{Vhost: q.Vhost, Name: q.Name, Durable: q.Durable, Exclusive: q.Exclusive,
		AutoDelete: q.AutoDelete, Arguments: q.Arguments, Messages: q.Messages, Ready: q.Messages - unacked,
		Unacknowledged: unacked, MessageBytes: q.MessageBytes, Consumers: uint32(q.Consumers), Paused: q.Paused,
		OldestReadyAgeSeconds: uint64(age.Seconds()), EmptyInSeconds: uint64(emptyIn.Seconds()), FallingBehind: fallingBehind,
		Scheduled: q.Scheduled}
}

func bindingRow(b fsm.BindingInfo) native.Row {
	return &native.BindingRow{Vhost: b.Vhost, Source: b.Source, DestinationKind: uint8(b.Kind),
		Destination: b.Destination, BindingKey: b.Key, Arguments: b.Arguments}
}

func consumerRow(c broker.ConsumerRow) native.Row {
	return &native.ConsumerRow{Vhost: c.Vhost, Queue: c.Queue, ConsumerTag: c.Tag, Connection: c.Session, Channel: c.Channel,
		AutoAck: c.AutoAck, Exclusive: c.Exclusive, Prefetch: c.Prefetch, Unacknowledged: uint64(c.Unacked)}
}

func connectionRow(c broker.ConnectionRow) native.Row {
	wait := waits.Explain(c.Wait)
	return &native.ConnectionRow{ID: c.Name, ClientName: c.Client.Name, Peer: c.Client.Peer, Vhost: c.Vhost,
		User: c.Client.User, Protocol: c.Client.Protocol, Channels: uint32(c.Channels), ConnectedAt: uint64(c.Connected),
		State: c.State, Wait: wait.Description, Advice: wait.Advice}
}

func policyRow(p fsm.PolicyInfo) native.Row {
	return &native.PolicyRow{Vhost: p.Vhost, Name: p.Name, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority,
		Definition: p.Definition}
}

// userRow describes a user without its password hash.
func userRow(u broker.UserRow) native.Row {
	row := &native.UserRow{Name: u.Name, Tags: u.Tags, HasPassword: u.Default || u.Hash != "", Default: u.Default}
	if u.Hash != "" {
		row.Algorithm = u.Algorithm
	}
	return row
}
