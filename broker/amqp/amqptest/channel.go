package amqptest

import (
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// Channel is an open AMQP channel of a Conn.
type Channel struct {
	*Conn
	Number uint16
}

// Channel opens the channel with the given number.
func (c *Conn) Channel(number uint16) *Channel {
	c.T.Helper()
	ch := &Channel{c, number}
	ch.Call(&amqp091.ChannelOpen{})
	return ch
}

// Send writes methods on the channel without waiting for replies.
func (ch *Channel) Send(methods ...amqp091.Method) {
	ch.T.Helper()
	ch.Conn.Send(ch.Number, methods...)
}

// Next waits for the channel's next event and returns it.
func (ch *Channel) Next() *Event {
	ch.T.Helper()
	return ch.Conn.Next(ch.Number)
}

// Expect returns the channel's next event and fails the test unless its method has the given ID.
func (ch *Channel) Expect(id amqp091.MethodID) *Event {
	ch.T.Helper()
	return ch.Conn.Expect(ch.Number, id)
}

// replyID returns the ID of the method that replies to the request id.
func replyID(id amqp091.MethodID) amqp091.MethodID {
	if id == amqp091.ExchangeUnbindID {
		return amqp091.ExchangeUnbindOkID
	}
	return id + 1
}

// Call sends a request and returns its reply, which must be the channel's next event.
func (ch *Channel) Call(m amqp091.Method) amqp091.Method {
	ch.T.Helper()
	ch.Send(m)
	return ch.Expect(replyID(m.ID())).Method
}

// Pass sends a request and returns its reply and the events that preceded the reply. Use it instead
// of Call when deliveries may be in flight.
func (ch *Channel) Pass(m amqp091.Method) (amqp091.Method, []*Event) {
	ch.T.Helper()
	ch.Send(m)
	var before []*Event
	for {
		e := ch.Next()
		switch e.Method.ID() {
		case replyID(m.ID()):
			return e.Method, before
		case amqp091.ChannelCloseID:
			ch.T.Fatalf("sent %s, got %s", m.ID(), Describe(e.Method))
		}
		before = append(before, e)
	}
}

// Refused sends a method, expects the broker to close the channel with the given code and text, and
// reopens the channel.
func (ch *Channel) Refused(m amqp091.Method, code amqp091.Code, text string) {
	ch.T.Helper()
	ch.Send(m)
	ch.ExpectClose(code, m.ID(), text)
	ch.Reopen()
}

// ExpectClose waits for the broker's channel.close, checks its code, cause and text, and sends
// close-ok. The text is the reply text without the leading code name; "" matches any text.
// ExpectClose returns the events that preceded the close.
func (ch *Channel) ExpectClose(code amqp091.Code, cause amqp091.MethodID, text string) []*Event {
	ch.T.Helper()
	before := ch.ReceiveClose(code, cause, text)
	ch.Send(&amqp091.ChannelCloseOk{})
	return before
}

// ReceiveClose is like ExpectClose but does not send close-ok.
func (ch *Channel) ReceiveClose(code amqp091.Code, cause amqp091.MethodID, text string) (before []*Event) {
	ch.T.Helper()
	for {
		e := ch.Next()
		m, ok := e.Method.(*amqp091.ChannelClose)
		if !ok {
			before = append(before, e)
			continue
		}
		if m.ReplyCode != uint16(code) || cause != AnyMethod && m.Cause != cause || text != "" && m.ReplyText != amqp091.ShortText(code.String()+" - "+text) {
			ch.T.Fatalf("the broker closed the channel with\n  %s, want\n  %s", Describe(m), describe(uint16(code), code.String()+" - "+text, cause))
		}
		return before
	}
}

// Reopen opens the channel again after it was closed.
func (ch *Channel) Reopen() {
	ch.T.Helper()
	ch.Call(&amqp091.ChannelOpen{})
}

// Leave closes the channel and waits for close-ok.
func (ch *Channel) Leave() {
	ch.T.Helper()
	ch.Pass(&amqp091.ChannelClose{ReplyCode: 200})
}

// Fatal sends a method and expects the broker to close the connection with the given code and text.
func (ch *Channel) Fatal(m amqp091.Method, code amqp091.Code, text string) {
	ch.T.Helper()
	ch.Send(m)
	ch.Conn.ExpectClose(code, m.ID(), text)
}

// Quiet makes a round trip on the channel and fails the test if any event precedes the reply.
func (ch *Channel) Quiet() {
	ch.T.Helper()
	if e := ch.Idle(); e != nil {
		ch.T.Fatalf("got %s, want no event on the channel", Describe(e.Method))
	}
}

// Idle makes a round trip on the channel and returns the first event that precedes the reply, or
// nil if there is none.
func (ch *Channel) Idle() *Event {
	ch.T.Helper()
	_, before := ch.Pass(&amqp091.ChannelFlow{Active: true})
	if len(before) > 0 {
		return before[0]
	}
	return nil
}

// Nothing fails the test if an event arrives on the channel within d. Unless the test depends on
// elapsed time, prefer the Quiet method, which makes a round trip instead of waiting.
func (ch *Channel) Nothing(d time.Duration) {
	ch.T.Helper()
	if e := ch.NextWithin(ch.Number, d); e != nil {
		ch.T.Fatalf("got %s, want no event on the channel", Describe(e.Method))
	}
}
