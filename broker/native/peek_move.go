package native

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/protocol/native"
)

// peekOverhead is an upper bound on the bytes that one message in a peek response needs in addition
// to its strings, properties and body.
const peekOverhead = 256

func filter(f native.Filter) broker.Filter {
	out := broker.Filter{Key: f.Key}
	for _, h := range f.Headers {
		out.Headers = append(out.Headers, broker.HeaderFilter(h))
	}
	return out
}

// peek handles a peek request and returns as many messages as fit in one frame.
func (n *connection) peek(ctx context.Context, f *native.Peek, reply native.Reply) (native.Frame, error) {
	capacity := n.frameMax - 2*peekOverhead
	got, err := n.session.Peek(ctx, broker.Peek{Queue: f.Queue, Filter: filter(f.Filter), From: f.From, Skip: f.Skip, Limit: f.Limit,
		Truncate: min(f.Truncate, uint32(capacity/2)), Room: capacity / 2})
	if err != nil {
		return nil, err
	}
	response := &native.PeekOK{Reply: reply, Skipped: got.Skipped, Next: got.Next}
	for i := range got.Messages {
		m := &got.Messages[i]
		row := peekRow(m)
		// Properties that are too large for a frame are omitted.
		size := len(row.Properties) + len(row.Body) + 4*256 + peekOverhead
		if size+len(row.AMQP10Properties) > capacity {
			row.AMQP10Properties = nil
		}
		if size > capacity {
			row.Properties, row.Cut = nil, true
		}
		raw := native.AppendRow(nil, row)
		capacity -= len(raw)
		if capacity < 0 { // long client and consumer names can fill the frame
			response.Next = m.Sequence
			break
		}
		response.Rows = append(response.Rows, raw)
	}
	return response, nil
}

func peekRow(m *broker.PeekedMessage) *native.PeekRow {
	row := &native.PeekRow{Sequence: m.Sequence, ID: m.ID, State: uint8(m.State), Deliveries: m.DeliveryCount, Redeliver: m.Redelivered, Deaths: m.Died(),
		Expires: uint64(max(m.Expires, -m.Expires)), Priority: m.Priority, Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties,
		Body: m.Body, BodyBytes: uint64(m.BodyBytes), AMQP10Properties: m.AMQP10Properties}
	if m.Dying {
		row.Reason = m.Reason.String()
	}
	if h := m.Holder; h != nil {
		row.Connection, row.Client, row.Peer, row.Channel = h.Connection, clip(h.Client.Name), h.Client.Peer, h.Channel
		row.Consumer, row.Since = h.ConsumerTag, uint64(h.Since)
	}
	return row
}

// move handles a request to move messages out of a queue. One request may move only some of them,
// so the response tells the client where to continue.
func (n *connection) move(ctx context.Context, f *native.Move, reply native.Reply) (native.Frame, error) {
	got, err := n.session.Move(ctx, broker.Move{Queue: f.Queue, Filter: filter(f.Filter), Target: broker.Target(f.Target), To: f.To, Key: f.RoutingKey,
		Restore: f.Restore, From: f.From, Upto: f.Upto, Limit: f.Limit, DryRun: f.DryRun, Evict: f.Evict})
	if err != nil {
		return nil, err
	}
	return &native.MoveOK{Reply: reply, Matched: got.Matched, Moved: got.Moved, Occupied: got.Held, Kept: got.Kept, Reason: clipTo(got.Reason, maxText),
		Next: got.Next, Upto: got.Upto, KnowsEvict: true, Scheduled: got.Scheduled}, nil
}
