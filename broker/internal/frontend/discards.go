package frontend

import "github.com/warrenmq/warren/fsm"

// This file tells traces of the messages that the leader never receives. A protocol reports those that
// it passes neither to [Channel.Check] nor to [Channel.Publish]. Any goroutine may call the methods.

// ReportDiscard is broker.ReportDiscard.
func (s *Session) ReportDiscard(event fsm.MessageEvent, reason string, address ...string) {
	s.backend.reportDiscard(event, reason, address...)
}

// ReportUnread precedes the Close of a connection whose remaining input is ignored because of an error.
// name is the protocol's name for that error, without any text of the client.
func (s *Session) ReportUnread(name string) {
	s.ReportDiscard(fsm.MessageDropped, "the broker closed the connection ("+name+"), and the rest of its input is ignored")
}

// ReportDropped reports a message that is discarded because its channel is closing. upload may be 0.
// confirmed says whether the client awaits a confirm or a commit; other messages count as dropped.
func (c *Channel) ReportDropped(exchange, key string, upload uint64, confirmed bool) {
	if !confirmed {
		c.session.conn.options.Broker.DroppedPublish()
	}
	if upload == 0 || upload != c.refusedUpload.Load() {
		c.session.ReportDiscard(fsm.MessageDropped, "its channel or connection is closing", exchange, key)
	}
}

// reportRefused reports the refusal of a body once, in place of its publish.
func (b *Body) reportRefused(err error) {
	if c := b.channel; c.refusedUpload.Swap(b.Upload) != b.Upload {
		c.session.ReportDiscard(fsm.MessageRefused, err.Error(), b.exchange, b.key)
	}
}

// reportUncommitted reports the publishes in the transactions of a closing channel.
func (c *Channel) reportUncommitted() {
	if c.txBytes.Load() > 0 {
		c.session.ReportDiscard(fsm.MessageDropped, "a transaction was not committed, so its messages are discarded")
	}
}
