package amqp

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// transaction buffers a channel's publishes and acknowledgements since its last commit or rollback.
// A commit applies them atomically as one log entry. It is only used in order with the channel's
// requests, so it needs no lock.
type transaction struct {
	channel    *channel
	operations []broker.Operation
	mandatory  map[int]*mandatory // keyed by index in operations
	publishes  int                // number of publishes in operations
	inline     uint64             // their size, without the bodies that were uploaded
}

// publish adds a message to the transaction.
func (t *transaction) publish(p broker.Publication, isMandatory bool, done broker.Completer) error {
	bytes := int64(len(p.Body) + len(p.Properties) + len(p.Exchange) + len(p.RoutingKey))
	t.inline += uint64(bytes)
	if err := t.channel.connection.server.broker.CheckTransactionSize(t.inline); err != nil {
		return publishException(err)
	}
	if isMandatory {
		bytes += int64(totalBytes(done.(*mandatory).parts))
	}
	t.channel.txBytes.Add(bytes)
	t.channel.connection.session.Unfinished(bytes)
	if t.channel.connection.txBytes.Add(bytes) > fsm.MaxTransactionBytes || len(t.operations) >= fsm.MaxTransactionOperations {
		return t.tooLarge(amqp091.BasicPublishID)
	}
	if isMandatory {
		if t.mandatory == nil {
			t.mandatory = map[int]*mandatory{}
		}
		t.mandatory[len(t.operations)] = done.(*mandatory)
	}
	t.operations = append(t.operations, broker.Operation{Publication: p})
	t.publishes++
	t.channel.SetUncommitted(t.publishes)
	return nil
}

// settle adds an ack, nack or reject to the transaction. The delivery tags become invalid
// immediately, so they cannot be settled twice.
func (t *transaction) settle(kind fsm.SettleKind, tag uint64, multiple bool) error {
	if len(t.operations) >= fsm.MaxTransactionOperations {
		return t.tooLarge(0)
	}
	o, ok, err := t.channel.take(tag, multiple)
	if !ok { // an unknown tag, or tag 0 with multiple set but no unacknowledged deliveries
		return err
	}
	o.Settle, o.Kind = true, kind
	t.operations = append(t.operations, o)
	return nil
}

func (t *transaction) tooLarge(id amqp091.MethodID) error {
	return amqp091.Errorf(amqp091.PreconditionFailed, id, "transaction too large: the limits are %d operations per transaction and %d uncommitted bytes per connection", fsm.MaxTransactionOperations, fsm.MaxTransactionBytes)
}

// commit applies the transaction and sends commit-ok. If any publish is rejected, no operation
// takes effect.
func (t *transaction) commit(ctx context.Context) error {
	c, operations, mandatories := t.channel, t.operations, t.mandatory
	defer t.reset()
	if len(operations) > 0 {
		r, err := c.Commit(ctx, operations)
		if errors.Is(err, context.Canceled) { // the client has disconnected or closed the channel
			return err
		}
		if err != nil {
			e := broker.AsError(err)
			if e.Code < 600 && e.Code != fsm.AccessRefused || e.Code == fsm.QueueFull {
				return amqp091.Errorf(amqp091.PreconditionFailed, amqp091.TxCommitID, "partial tx completion: nothing was published: %s", e.Message)
			}
			return exceptionOf(err, amqp091.TxCommitID)
		}
		for i := range operations {
			if upload := operations[i].Upload; upload != 0 {
				c.uploads.remove(upload)
			}
			if operations[i].Settle || r.Parts[i].Routed > 0 {
				continue
			}
			if m := mandatories[i]; m != nil {
				m.sendReturn()
			} else if r.Parts[i].Code == fsm.OK {
				c.CountUnroutable(false)
			}
		}
	}
	c.SetUncommitted(0)
	c.send(&amqp091.TxCommitOk{})
	return nil
}

// rollback discards the buffered publishes. Deliveries that were acked, nacked or rejected in the
// transaction become unacknowledged again.
func (t *transaction) rollback() {
	for _, o := range t.operations {
		if o.Settle {
			t.channel.putBack(o)
		}
		t.channel.abandonUpload(o.Upload)
	}
	t.reset()
	t.channel.send(&amqp091.TxRollbackOk{})
}

func (t *transaction) reset() {
	t.operations, t.mandatory, t.publishes, t.inline = nil, nil, 0, 0
	t.channel.SetUncommitted(0)
	t.channel.releaseTransactionBytes()
}

// releaseTransactionBytes subtracts the channel's transaction from the memory charged to the
// connection and its session.
func (c *channel) releaseTransactionBytes() {
	if bytes := c.txBytes.Swap(0); bytes > 0 {
		c.connection.txBytes.Add(-bytes)
		c.connection.session.Unfinished(-bytes)
	}
}
