package amqp

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// serve handles one frame. A returned error closes the connection.
func (n *connection) serve(f amqp091.Frame) error {
	switch f.Type {
	case amqp091.FrameHeartbeat:
		return n.reader.Skip()
	case amqp091.FrameMethod:
		payload, err := n.reader.Payload()
		if err != nil {
			return err
		}
		id, args, err := amqp091.SplitMethod(payload)
		if err != nil {
			return err
		}
		if f.Channel == 0 {
			return n.serveConnection(id, args)
		}
		return n.serveChannel(f.Channel, id, args)
	}
	c := n.findChannel(f.Channel)
	switch {
	case c == nil:
		return amqp091.Errorf(amqp091.ChannelError, 0, "expected 'channel.open'")
	case !c.is(stateOpen):
		return n.reader.Skip()
	}
	return c.readContent(f)
}

// serveConnection handles a method on channel 0.
func (n *connection) serveConnection(id amqp091.MethodID, args []byte) error {
	switch id {
	case amqp091.ConnectionCloseID:
		var m amqp091.ConnectionClose
		if err := m.Decode(args); err != nil {
			return err
		}
		return errClientClose
	case amqp091.ConnectionUpdateSecretID:
		var m amqp091.ConnectionUpdateSecret
		if err := m.Decode(args); err != nil {
			return err
		}
		if err := n.session.UpdateSecret(n.context, m.NewSecret); err != nil {
			return exceptionOf(err, id)
		}
		n.send(0, &amqp091.ConnectionUpdateSecretOk{})
		return nil
	}
	if !id.Known() {
		return amqp091.Errorf(amqp091.CommandInvalid, id, "unknown method %s", id)
	}
	return amqp091.Errorf(amqp091.ChannelError, id, "unexpected method in connection state running")
}

// serveChannel handles a method on a channel other than 0.
func (n *connection) serveChannel(number uint16, id amqp091.MethodID, args []byte) error {
	if id == amqp091.BasicPublishID || id == amqp091.BasicAckID { // fast path for the most frequent methods
		if c := n.findChannel(number); c != nil && c.is(stateOpen) && c.incoming.Pending() == 0 {
			if id == amqp091.BasicAckID {
				return c.ack(args)
			}
			var m amqp091.BasicPublish
			if err := m.Decode(args); err != nil {
				return err
			}
			c.beginMessage(&m)
			return nil
		}
	}
	n.flush()
	c := n.findChannel(number)
	switch {
	case !id.Known():
		return amqp091.Errorf(amqp091.CommandInvalid, id, "unknown method %s", id)
	case c != nil && !c.is(stateOpen) && id != amqp091.ChannelOpenID:
		c.serveClosing(id)
		return nil
	case !id.FromClient() || id.Class() == classConnection:
		e := amqp091.Errorf(amqp091.CommandInvalid, id, "unimplemented method")
		if c == nil {
			return e
		}
		// Raise the error only after the channel's earlier requests have run. It is skipped if one
		// of them closes the channel.
		return c.runOrEnqueue(0, func() error { return e })
	case id == amqp091.ChannelOpenID:
		var m amqp091.ChannelOpen
		if err := m.Decode(args); err != nil {
			return err
		}
		return n.openChannel(number)
	case c == nil:
		return amqp091.Errorf(amqp091.ChannelError, id, "expected 'channel.open'")
	}
	if err := c.incoming.Expect(amqp091.FrameMethod); err != nil {
		return err
	}
	return c.serve(id, args)
}

const classConnection = 10

// serveClosing handles a method on a closing channel. It ignores everything except channel.close
// and close-ok.
func (c *channel) serveClosing(id amqp091.MethodID) {
	n := c.connection
	switch id {
	case amqp091.ChannelCloseID:
		if c.closeDone == nil { // both sides are closing; send close-ok after the server's close
			c.requests.Do(0, func() {
				if c.close(); n.context.Err() == nil {
					n.send(c.number, &amqp091.ChannelCloseOk{})
				}
			})
		}
	case amqp091.ChannelCloseOkID:
		if c.is(stateClosing) {
			c.discardMessage()
			c.abandonUploads() // drop any body parts that arrived while the channel was failing
			c.cancel()
			n.removeChannel(c)
		}
	}
}

// serve handles a method on an open channel.
func (c *channel) serve(id amqp091.MethodID, args []byte) error {
	if id == amqp091.BasicAckID {
		return c.ack(args)
	}
	m := amqp091.New(id)
	if err := m.Decode(args); err != nil {
		return err
	}
	bytes := len(args)
	switch m := m.(type) {
	case *amqp091.BasicNack:
		return c.handleSettleError(c.settle(rejectKind(m.Requeue), m.DeliveryTag, m.Multiple, id))
	case *amqp091.BasicReject:
		return c.handleSettleError(c.settle(rejectKind(m.Requeue), m.DeliveryTag, false, id))
	case *amqp091.BasicPublish:
		c.beginMessage(m)
	case *amqp091.ChannelClose:
		c.handleClose()
	case *amqp091.ChannelFlow:
		if !m.Active {
			return amqp091.Errorf(amqp091.NotImplemented, id, "active=false")
		}
		return c.runAfterReturns(bytes, func() error { c.send(&amqp091.ChannelFlowOk{Active: true}); return nil })
	case *amqp091.AccessRequest:
		return c.runAfterReturns(bytes, func() error { c.send(&amqp091.AccessRequestOk{Ticket: 1}); return nil })
	case *amqp091.BasicQos:
		if m.PrefetchSize != 0 {
			return amqp091.Errorf(amqp091.NotImplemented, id, "prefetch_size!=0 (%d)", m.PrefetchSize)
		}
		return c.runAfterReturns(bytes, func() error {
			c.Qos(uint32(m.PrefetchCount), m.Global)
			c.send(&amqp091.BasicQosOk{})
			return nil
		})
	case *amqp091.ConfirmSelect:
		return c.confirmSelect(m)
	case *amqp091.TxSelect:
		return c.txSelect()
	case *amqp091.TxCommit:
		return c.inTransaction(id, func(t *transaction) error { return t.commit(c.publishing) })
	case *amqp091.TxRollback:
		return c.inTransaction(id, func(t *transaction) error { t.rollback(); return nil })
	case *amqp091.BasicRecover:
		if !m.Requeue {
			return amqp091.Errorf(amqp091.NotImplemented, id, "requeue=false")
		}
		c.recover(true)
	case *amqp091.BasicRecoverAsync:
		if !m.Requeue {
			return amqp091.Errorf(amqp091.NotImplemented, id, "requeue=false")
		}
		c.recover(false)
	default:
		request := c.request(m)
		if request == nil { // an unsolicited reply, such as channel.close-ok
			return amqp091.Errorf(amqp091.CommandInvalid, id, "unimplemented method")
		}
		c.enqueue(bytes, func() error {
			err := c.awaitReturns()
			if err == nil {
				err = request()
			}
			if err != nil && !errors.Is(err, context.Canceled) { // Canceled means the client has left
				return exceptionOf(err, id)
			}
			return err
		})
	}
	return nil
}

// ack handles basic.ack.
func (c *channel) ack(args []byte) error {
	var m amqp091.BasicAck
	if err := m.Decode(args); err != nil {
		return err
	}
	return c.handleSettleError(c.settle(fsm.Acknowledge, m.DeliveryTag, m.Multiple, amqp091.BasicAckID))
}

// handleSettleError handles the exception, if any, from an ack, nack or reject. A channel-level
// exception closes the channel. A connection-level exception is returned, which closes the
// connection.
func (c *channel) handleSettleError(x *amqp091.Error) error {
	switch {
	case x == nil:
		return nil
	case x.Hard():
		return x
	}
	c.fail(x)
	return nil
}

// confirmSelect handles confirm.select. Later publishes are numbered from 1.
func (c *channel) confirmSelect(m *amqp091.ConfirmSelect) error {
	if c.tx != nil {
		c.fail(amqp091.Errorf(amqp091.PreconditionFailed, m.ID(), "cannot switch from tx to confirm mode"))
		return nil
	}
	c.confirming = true
	c.SetMode(broker.Mode{Confirm: true})
	if m.NoWait {
		return nil
	}
	return c.runAfterReturns(0, func() error { c.send(&amqp091.ConfirmSelectOk{}); return nil })
}

// txSelect handles tx.select.
func (c *channel) txSelect() error {
	if c.confirming {
		c.fail(amqp091.Errorf(amqp091.PreconditionFailed, amqp091.TxSelectID, "cannot switch from confirm to tx mode"))
		return nil
	}
	if c.tx == nil {
		c.tx = &transaction{channel: c}
		c.SetMode(broker.Mode{Transactional: true})
	}
	return c.runAfterReturns(0, func() error { c.send(&amqp091.TxSelectOk{}); return nil })
}

// inTransaction enqueues a commit or rollback. It closes the channel if the channel is not
// transactional.
func (c *channel) inTransaction(id amqp091.MethodID, f func(t *transaction) error) error {
	t := c.tx
	if t == nil {
		c.fail(amqp091.Errorf(amqp091.PreconditionFailed, id, "channel is not transactional"))
		return nil
	}
	c.enqueue(0, func() error { return f(t) })
	return nil
}
