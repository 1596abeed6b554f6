package amqp

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// channel is an AMQP channel, from channel.open until its number can be reused.
type channel struct {
	*frontend.Channel
	number     uint16
	connection *connection

	// Only the connection's reader goroutine uses these fields.
	incoming   incoming // the message being received
	confirming bool
	published  uint64 // number of publishes since confirm.select

	lastQueue string // name of the last declared queue; only the channel's requests use it
	prefetch  uint16 // the global prefetch count; only the channel's requests use it
	confirms  confirms

	confirmed atomic.Bool                   // the client uses confirms or transactions
	refusal   atomic.Pointer[amqp091.Error] // the exception of a publish, unless confirmed is set

	// closeSent is true once channel.close or close-ok is in the write buffer. No further frame may
	// be sent on the channel. It is guarded by the lock of the connection's write buffer.
	closeSent bool

	mu              sync.Mutex
	deleting        bool        // a queue.delete is in progress; guarded by mu
	deferredCancels []string    // consumers whose basic.cancel is sent after the queue.delete reply; guarded by mu
	unreplaced      int         // see awaitReplacement; guarded by mu
	replacement     *time.Timer // likewise
}

// openChannel handles channel.open.
func (n *connection) openChannel(number uint16) error {
	free, err := n.session.IsFree(uint32(number)) // the client need not wait for close-ok
	if err != nil {
		return err
	}
	if !free {
		return amqp091.Errorf(amqp091.ChannelError, amqp091.ChannelOpenID, "second 'channel.open' seen")
	}
	if count := n.session.ChannelCount(); count >= n.channelMax {
		return amqp091.Errorf(amqp091.NotAllowed, 0,
			"number of channels opened (%d) has reached the negotiated channel_max (%d)", count, n.channelMax)
	}
	n.crossedRefusal.Store(nil) // the client continues, so it has handled the channel's close
	c := &channel{number: number, connection: n}
	c.confirms.channel = c
	if c.Channel, err = n.session.OpenChannel(uint32(number), c); err != nil {
		return exceptionOf(err, amqp091.ChannelOpenID)
	}
	n.send(number, &amqp091.ChannelOpenOk{})
	if count := n.server.config.Prefetch; count > 0 {
		return c.DoQuick(0, func() error { c.Qos(uint32(count), false); return nil })
	}
	return nil
}

// findChannel returns the channel with the given number, or nil if there is none.
func (n *connection) findChannel(number uint16) *channel {
	if c := n.session.Channel(uint32(number)); c != nil {
		return channelOf(c)
	}
	return nil
}

func channelOf(c *frontend.Channel) *channel { return c.Handler().(*channel) }

// Failed implements frontend.ChannelHandler by sending channel.close.
func (c *channel) Failed(err error) {
	n, x := c.connection, exceptionOf(err, 0)
	n.server.log.Debug("closed AMQP channel with an exception", "peer", n.Peer(), "channel", c.number,
		"code", uint16(x.Code), "reason", x.Text)
	n.CountRefusal()
	if x.Cause == amqp091.BasicPublishID && !c.confirmed.Load() {
		c.refusal.Store(x)
	}
	c.sendFinal(&amqp091.ChannelClose{ReplyCode: uint16(x.Code), ReplyText: x.ReplyText(), Cause: x.Cause})
}

// sendCloseOk answers the client's channel.close. If the channel has failed, the server's own
// channel.close came first, which the client must answer as in a simultaneous close.
func (c *channel) sendCloseOk() {
	c.connection.crossedRefusal.CompareAndSwap(nil, c.refusal.Load())
	c.sendFinal(&amqp091.ChannelCloseOk{})
}

// sendFinal sends the last method of the channel, channel.close or close-ok, after any pending
// confirms.
func (c *channel) sendFinal(m amqp091.Method) {
	c.connection.Out.AppendBehind(func(b []byte) []byte {
		c.closeSent = true
		return m.AppendFrame(b, c.number)
	})
}

// send appends a method to the write buffer, unless the server has already sent channel.close or
// close-ok. Clients treat a frame on a closed channel as a connection error.
func (c *channel) send(m amqp091.Method) {
	c.append(func(b []byte) []byte { return m.AppendFrame(b, c.number) })
}

// append calls add to encode frames into the write buffer, such as a method with its content. It
// does nothing if the server has already sent channel.close or close-ok.
func (c *channel) append(add func(b []byte) []byte) {
	c.connection.Out.Append(func(b []byte) []byte {
		if c.closeSent {
			return b
		}
		return add(b)
	})
}
