package native

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

func binding(b native.Binding) broker.Binding {
	return broker.Binding{Kind: fsm.DestinationKind(b.DestinationKind), Destination: b.Destination, Source: b.Exchange, Key: b.BindingKey, Arguments: b.Arguments}
}

// get handles a get request. If the queue has a message, get writes the response to the client
// directly and returns alreadySent. Otherwise it returns a response with Found set to false.
func (n *connection) get(ctx context.Context, c *channel, f *native.Get, reply native.Reply) (native.Frame, error) {
	if err := n.session.Settled(ctx); err != nil {
		return nil, err
	}
	found, err := c.Get(ctx, f.Queue, f.AutoAck, func(d *broker.Delivery, _ uint64) {
		ok := native.GetOK{Reply: reply, Found: true, Delivery: delivery(d)}
		n.deliver(reply.Head, &ok.Delivery, func(b []byte) []byte { return native.Append(b, &ok) })
	})
	if err == nil && !found {
		return &native.GetOK{Reply: reply}, nil
	}
	return alreadySent, err
}

// commit applies a transaction and sends a return frame for each unroutable mandatory publish.
func (n *connection) commit(ctx context.Context, c *channel, f *native.Tx, reply native.Reply) (native.Frame, error) {
	operations := make([]broker.Operation, len(f.Operations))
	for i := range f.Operations {
		o, to := &f.Operations[i], &operations[i]
		switch o.Kind {
		case native.TypePublish:
			to.Publication = broker.Publication{Exchange: o.Exchange, RoutingKey: o.RoutingKey, Properties: o.Properties, Body: o.Body, Upload: o.Upload}
			to.Publication.Properties = broker.AddTimestamps(n.server.broker, o.Properties)
		case native.TypeAck:
			to.Settle, to.Kind, to.Ranges = true, fsm.Acknowledge, ranges(o.Ranges)
		default:
			to.Settle, to.Kind, to.Ranges = true, fsm.Reject, ranges(o.Ranges)
			if o.Requeue {
				to.Kind = fsm.Return
			}
		}
	}
	r, err := c.Commit(ctx, operations)
	if err != nil {
		n.abandonUploads(f)
		return nil, err
	}
	response := &native.TxOK{Reply: reply}
	for i := range f.Operations {
		o := &f.Operations[i]
		if o.Kind != native.TypePublish {
			continue
		}
		routed := r.Parts[i].Routed
		response.Routed = append(response.Routed, routed)
		if routed == 0 {
			c.CountUnroutable(o.Mandatory)
		}
		if o.Mandatory && routed == 0 {
			n.sendReturn(&native.Return{Head: reply.Head, Exchange: o.Exchange, RoutingKey: o.RoutingKey, Properties: o.Properties,
				Body: o.Body, Upload: o.Upload})
		}
	}
	return response, nil
}

// abandonUploads drops the bodies that a rejected transaction uploaded in parts. The state machine
// may never see the transaction, and all clients of the cluster share a budget of
// fsm.MaxUploadBytes.
func (n *connection) abandonUploads(f *native.Tx) {
	for i := range f.Operations {
		if upload := f.Operations[i].Upload; upload != 0 {
			n.session.DropUpload(upload)
		}
	}
}

// status returns this node's view of the cluster, if the client may see it. Alarms name a vhost
// only to a monitoring user.
func (n *connection) status(ctx context.Context) (native.ClusterStatus, error) {
	if err := n.permitStatus(); err != nil {
		return native.ClusterStatus{}, err
	}
	status, err := n.server.broker.Status(ctx)
	if user, invalid := n.server.broker.Principal(n.identity); invalid != nil || !user.Is(auth.Monitoring) {
		status.Members = slices.Clone(status.Members)
		for i := range status.Members {
			status.Members[i].Alarm = flow.WithoutHolding(status.Members[i].Alarm)
		}
	}
	return status, err
}
