package holder

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/limit/smallmap"
	"github.com/warrenmq/warren/fsm"
)

// Channel is a channel of a resumable session. Unless stated otherwise, its methods are those of
// broker.Channel. Safe for concurrent use; the session's mu guards its fields.
type Channel struct {
	session  *Session
	number   uint32
	counters counters

	closed    bool
	refused   uint64 // see link.ChannelState
	settings  link.Settings
	lastTag   uint64
	unacked   unacked
	timedOut  failure.TimedOut
	taken     map[uint64]delivery             // settled in an uncommitted transaction, by tag
	consumers smallmap.Map[uint64, *consumer] // by ID
	byTag     smallmap.Map[string, *consumer]
	replies   replyConsumer
}

// Channel opens a channel. Its number can be reused once Close and then Session.Settled have
// returned.
func (s *Session) Channel(number uint32) (*Channel, error) {
	ch := &Channel{session: s, number: number}
	ch.counters.session, ch.counters.channel = s, number
	_, err := s.call(s.context, &call{request: link.Request{Kind: link.OpenChannel, Channel: number},
		accept: func(*link.Answer) {
			s.channels.Set(number, ch)
			if s.closing {
				ch.markClosed()
			}
		}})
	if err != nil {
		return nil, err
	}
	return ch, nil
}

// Close is broker.Channel.Close.
func (ch *Channel) Close() { ch.close(false) }

// InterruptChannel is like Close, but the deliveries use no attempt.
func InterruptChannel(ch *Channel) { ch.close(true) }

func (ch *Channel) close(interrupted bool) {
	s := ch.session
	ch.counters.sendPending()
	s.mu.Lock()
	if !ch.closed {
		ch.markClosed()
		s.pushNotice(&link.Notice{Kind: link.CloseChannel, Channel: ch.number, Interrupted: interrupted})
	}
	s.mu.Unlock()
	s.flush()
}

// markClosed stops passing messages to the client. The deliveries and consumers stay until the close
// is answered, so that a new leader can finish it. The caller holds the session's mu.
func (ch *Channel) markClosed() {
	ch.closed = true
	for c := range ch.consumers.Values() {
		c.credit.endWait()
	}
	ch.endReplies()
}

// configure changes the channel's settings.
func (ch *Channel) configure(change func(*link.Settings)) {
	s := ch.session
	s.mu.Lock()
	s.awaitShorterLog()
	change(&ch.settings)
	if !ch.closed {
		settings := ch.settings
		s.pushNotice(&link.Notice{Kind: link.Configure, Channel: ch.number, Settings: &settings})
	}
	s.mu.Unlock()
	s.flush()
}

// Qos is broker.Channel.Qos.
func (ch *Channel) Qos(count uint32, perChannel bool) {
	ch.configure(func(s *link.Settings) {
		if perChannel {
			s.Limit = count
		} else {
			s.Prefetch = count
		}
	})
}

// SetMode is broker.Channel.SetMode.
func (ch *Channel) SetMode(m broker.Mode) {
	ch.configure(func(s *link.Settings) { s.Confirm, s.Transactional = m.Confirm, m.Transactional })
}

// Consume is broker.Channel.Consume.
func (ch *Channel) Consume(ctx context.Context, want broker.Consumer, started func(tag string)) error {
	request := link.Request{Kind: link.Consume, Channel: ch.number, Consumer: (*link.Consumer)(&want)}
	_, err := ch.session.call(ctx, &call{request: request, accept: func(a *link.Answer) {
		if a.Subscription == nil {
			return
		}
		c := &consumer{Subscription: *a.Subscription}
		c.credit = ch.newCredit(c)
		ch.consumers.Set(c.ID, c)
		ch.byTag.Set(c.Consumer.Tag, c)
		started(c.Consumer.Tag)
	}})
	return err
}

// Cancel is broker.Channel.Cancel.
func (ch *Channel) Cancel(ctx context.Context, tag string) error {
	s := ch.session
	s.mu.Lock()
	c := ch.byTag.Get(tag)
	if c != nil {
		c.Leaving = true
	}
	s.mu.Unlock()
	_, err := s.call(ctx, &call{request: link.Request{Kind: link.Cancel, Channel: ch.number, Name: tag},
		accept: func(*link.Answer) {
			if c != nil {
				ch.retire(c)
			} else if ch.replies.tag == tag {
				ch.endReplies()
			}
		}})
	return err
}

// retire removes a consumer that the leader has cancelled. The caller holds the session's mu.
func (ch *Channel) retire(c *consumer) {
	if !c.Retired {
		c.Retired = true
		c.credit.endWait()
		if c.Stream != nil {
			c.Stream.Filter, c.Stream.Expression = nil, nil // its deliveries may keep the consumer for long
		}
		ch.consumers.Delete(c.ID)
		ch.byTag.Delete(c.Consumer.Tag)
	}
}

// cancelled handles a consumer that the leader cancelled on its own initiative. The caller holds the
// session's mu.
func (ch *Channel) cancelled(e *link.Event) {
	c := ch.consumers.Get(e.Number)
	if c == nil {
		return
	}
	// A client that is cancelling the consumer gets only its answer. If the cancel is being repeated,
	// the first attempt may have auto-deleted the queue.
	ch.retire(c)
	if !ch.closed && !c.Leaving {
		ch.session.receiver.Cancelled(broker.Cancellation{Channel: ch.number, ConsumerTag: c.Consumer.Tag,
			Cause: broker.Cause(e.Cause), Timeout: e.Timeout})
	}
}

// ExpiryWatcher is a receiver with one channel that learns of each delivery whose acknowledgement has
// timed out, also if its consumer has ended.
type ExpiryWatcher interface {
	Expired(tag uint64)
}

// expired handles the event link.Expired. The caller holds the session's mu.
func (ch *Channel) expired(e *link.Event) {
	w, _ := ch.session.receiver.(ExpiryWatcher)
	polled := false
	ch.unacked.removeLeaderTags(e.Tags, func(d delivery) {
		d.consumer.settled(fsm.Return, d.sequence)
		ch.timedOut.Add(d.tag, e.Timeout)
		polled = polled || d.consumer == nil
		if w != nil {
			w.Expired(d.tag)
		}
	})
	if polled && !ch.closed {
		ch.session.receiver.Cancelled(broker.Cancellation{Channel: ch.number, Cause: broker.AckTimeout, Timeout: e.Timeout})
	}
}
