package amqp

import (
	"context"
	"errors"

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
	case !c.IsOpen():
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
		if err := n.session.UpdateSecret(m.NewSecret); err != nil {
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
		if c := n.findChannel(number); c != nil && c.IsOpen() && c.incoming.Pending() == 0 {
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
	n.session.Flush()
	c := n.findChannel(number)
	switch {
	case !id.Known():
		return amqp091.Errorf(amqp091.CommandInvalid, id, "unknown method %s", id)
	case c != nil && !c.IsOpen() && id != amqp091.ChannelOpenID:
		c.serveClosing(id, args)
		return nil
	case !id.FromClient() || id.Class() == classConnection:
		e := amqp091.Errorf(amqp091.CommandInvalid, id, "unimplemented method")
		if c == nil {
			return e
		}
		// Raise the error only after the channel's earlier requests have run. It is skipped if one
		// of them closes the channel.
		return c.DoQuick(0, func() error { return e })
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
func (c *channel) serveClosing(id amqp091.MethodID, args []byte) {
	c.dropMessage()
	switch id {
	case amqp091.BasicPublishID:
		if m := (amqp091.BasicPublish{}); m.Decode(args) == nil {
			c.ReportDropped(string(m.Exchange), string(m.RoutingKey), 0, c.confirmed.Load())
		}
	case amqp091.ChannelCloseID:
		c.Close(c.sendCloseOk)
	case amqp091.ChannelCloseOkID:
		c.Remove()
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
		return c.Settle(rejectKind(m.Requeue), m.DeliveryTag, m.Multiple, nackError)
	case *amqp091.BasicReject:
		return c.Settle(rejectKind(m.Requeue), m.DeliveryTag, false, rejectError)
	case *amqp091.BasicPublish:
		c.beginMessage(m)
	case *amqp091.ChannelClose:
		c.Close(c.sendCloseOk)
	case *amqp091.ChannelFlow:
		if !m.Active {
			return amqp091.Errorf(amqp091.NotImplemented, id, "active=false")
		}
		return c.DoQuick(bytes, func() error { c.send(&amqp091.ChannelFlowOk{Active: true}); return nil })
	case *amqp091.AccessRequest:
		return c.DoQuick(bytes, func() error { c.send(&amqp091.AccessRequestOk{Ticket: 1}); return nil })
	case *amqp091.BasicQos:
		if m.PrefetchSize != 0 {
			return amqp091.Errorf(amqp091.NotImplemented, id, "prefetch_size!=0 (%d)", m.PrefetchSize)
		}
		return c.DoQuick(bytes, func() error { c.qos(m); return nil })
	case *amqp091.ConfirmSelect:
		return c.confirmSelect(m)
	case *amqp091.TxSelect:
		return c.txSelect()
	case *amqp091.TxCommit:
		c.inTransaction(id, c.commit)
	case *amqp091.TxRollback:
		c.inTransaction(id, c.rollback)
	case *amqp091.BasicRecover:
		return c.recover(id, m.Requeue, false)
	case *amqp091.BasicRecoverAsync:
		return c.recover(id, m.Requeue, true)
	default:
		request := c.request(m)
		if request == nil { // an unsolicited reply, such as channel.close-ok
			return amqp091.Errorf(amqp091.CommandInvalid, id, "unimplemented method")
		}
		c.Do(bytes, func() error {
			err := c.AwaitReturns()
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

// confirmSelect handles confirm.select. Later publishes are numbered from 1.
func (c *channel) confirmSelect(m *amqp091.ConfirmSelect) error {
	if c.Transaction() != nil {
		c.Fail(amqp091.Errorf(amqp091.PreconditionFailed, m.ID(), "cannot switch from tx to confirm mode"))
		return nil
	}
	c.confirming = true
	c.confirmed.Store(true)
	c.EnableConfirms()
	if m.NoWait {
		return nil
	}
	return c.DoQuick(0, func() error { c.send(&amqp091.ConfirmSelectOk{}); return nil })
}
