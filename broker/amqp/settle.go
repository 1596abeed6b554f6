package amqp

import (
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// rejectKind maps the requeue flag of basic.reject or basic.nack to the state machine's action:
// requeue the message or reject it.
func rejectKind(requeue bool) fsm.SettleKind {
	if requeue {
		return fsm.Return
	}
	return fsm.Reject
}

// These functions convert a refused settlement to the exception of its method.
func ackError(err error) error    { return exceptionOf(err, amqp091.BasicAckID) }
func nackError(err error) error   { return exceptionOf(err, amqp091.BasicNackID) }
func rejectError(err error) error { return exceptionOf(err, amqp091.BasicRejectID) }

// ack handles basic.ack.
func (c *channel) ack(args []byte) error {
	var m amqp091.BasicAck
	if err := m.Decode(args); err != nil {
		return err
	}
	return c.Settle(fsm.Acknowledge, m.DeliveryTag, m.Multiple, ackError)
}

// recover handles basic.recover and, with noWait, basic.recover-async.
func (c *channel) recover(id amqp091.MethodID, requeue, noWait bool) error {
	if !requeue {
		return amqp091.Errorf(amqp091.NotImplemented, id, "requeue=false")
	}
	c.Recover(func(err error) error {
		if err != nil {
			return exceptionOf(err, amqp091.BasicRecoverID)
		}
		return c.replyIfOK(nil, noWait, &amqp091.BasicRecoverOk{})
	})
	return nil
}
