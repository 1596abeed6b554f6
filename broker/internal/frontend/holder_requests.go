package frontend

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend/holder"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The methods in this file need the holder and fsm.LevelAMQP10. They are called from requests; see
// [Channel.Do].

func needsHolder() error { return errorf(fsm.NotImplemented, "the request needs a resumable session") }

// QueueDetails describes a queue. Node names are those of the management API.
type QueueDetails struct {
	broker.Queue
	Type      string // classic, quorum or stream
	Ready     uint64
	Consumers uint32
	Leader    string
	Replicas  []string
}

// DescribeQueue is QueueExists with a fuller result.
func (c *Channel) DescribeQueue(ctx context.Context, name string) (QueueDetails, error) {
	b, ok := c.backend.(holderChannel)
	if !ok {
		return QueueDetails{}, needsHolder()
	}
	state, d, err := holder.DescribeQueue(ctx, b.Channel, name)
	if err != nil {
		return QueueDetails{}, err
	}
	return QueueDetails{Queue: broker.Queue(d.Queue), Type: d.Type, Ready: state.Ready, Consumers: state.Consumers,
		Leader: d.Leader, Replicas: d.Replicas}, nil
}

// Bindings returns the bindings that differ from like at most in their arguments, and none if the
// source or the destination is missing. It needs the permissions of Unbind, and fails with
// fsm.ContentTooLarge rather than return a part of them.
func (c *Channel) Bindings(ctx context.Context, like broker.Binding) ([]broker.Binding, error) {
	b, ok := c.backend.(holderChannel)
	if !ok {
		return nil, needsHolder()
	}
	return holder.Bindings(ctx, b.Channel, like)
}

// Annotate adds headers to the message of a delivery that is unacknowledged or taken by an
// uncommitted transaction, and waits until that is applied. A rollback does not remove them. See
// [fsm.Annotate] for fields and the limits. It does nothing for a stream, or for a delivery that the
// channel no longer holds. It needs the read permission, and ignores alarms.
func (c *Channel) Annotate(ctx context.Context, tag uint64, fields []byte) error {
	b, ok := c.backend.(holderChannel)
	if !ok {
		return needsHolder()
	}
	return holder.Annotate(ctx, b.Channel, tag, fields)
}

// ReportWithheld tells traces why the client has not consumed deliveries. It precedes their settlement.
func (c *Channel) ReportWithheld(reason string, tags []uint64) {
	if b, ok := c.backend.(holderChannel); ok {
		holder.ReportWithheld(b.Channel, reason, tags)
	}
}

// MarkSubscription adds link.SubscriptionArgument to a consumer.
func MarkSubscription(c *broker.Consumer) {
	c.Arguments, _ = amqp091.AppendField(c.Arguments, link.SubscriptionArgument, true) // a bool cannot fail
}
