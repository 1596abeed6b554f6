package broker

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/clientsession"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/unacked"
	"github.com/warrenmq/warren/protocol/native"
)

// repeatTimeout is how long an auto-delete queue waits for a client to repeat a consume request whose
// response it has missed.
const repeatTimeout = 5 * time.Second

// Reattach is Resume for a session whose client has returned on a new connection. It removes what
// the client does not report; such deliveries never reached the application, and use no attempt.
//
// The requests of the previous connection must have returned, and the Receiver must not be writable.
// answer runs under the channels' locks, so it must not block or call the broker. The channels are
// the reported ones and that of the request.
func (s *Session) Reattach(ctx context.Context, f *native.Resume, answer func(*native.ResumeOK, []*Channel)) error {
	if err := checkReport(f); err != nil {
		return err
	}
	if err := s.Settled(ctx); err != nil {
		return err
	}
	for _, upload := range slices.Concat(s.machine.Uploads(s.ID), s.uploads.Unfinished()) {
		s.discardUpload(upload) // the client sends it again
	}
	channels, err := s.reopenChannels(f)
	if err != nil {
		return err
	}
	comparison := clientsession.NewComparison(f, s.machine, s.Vhost.Name)
	for { // a delivery may have begun while the Receiver was still writable
		if err := s.Settled(ctx); err != nil {
			return err
		}
		unknown := compareChannels(channels, comparison, answer)
		if unknown == nil {
			break
		}
		for _, ch := range channels {
			ch.removeUnknown(unknown[ch.ID])
		}
	}
	s.Drained()
	return nil
}

// reopenChannels leaves the session with the channels of a report, and a new one for the request.
func (s *Session) reopenChannels(f *native.Resume) (channels []*Channel, err error) {
	open := map[uint32]*Channel{}
	for _, h := range f.Channels {
		open[h.Number] = nil
	}
	for _, ch := range s.listChannels() {
		if _, reported := open[ch.ID]; reported {
			open[ch.ID] = ch
			continue
		}
		ch.mu.Lock()
		unknown := ch.contents()
		ch.mu.Unlock()
		ch.removeUnknown(unknown)
		ch.Close()
	}
	for _, h := range append(slices.Clip(f.Channels), native.HeldChannel{Number: f.Channel}) {
		ch := open[h.Number]
		if ch == nil {
			if ch, err = s.Channel(h.Number); err != nil {
				return nil, err
			}
		}
		ch.Qos(h.Prefetch, true)
		ch.mu.Lock()
		ch.lastTag, ch.seen = max(ch.lastTag, h.LastTag), nil
		ch.mu.Unlock()
		open[h.Number], channels = ch, append(channels, ch)
	}
	for _, c := range f.Consumers {
		_ = open[c.Channel].SetPrefetch(c.ConsumerTag, c.Prefetch) // the consumer may have ended, or have none
	}
	return channels, nil
}

// compareChannels returns what the channels have beyond the report. If that is nothing, it calls
// answer before a channel can change, and returns nil.
func compareChannels(channels []*Channel, c *clientsession.Comparison,
	answer func(*native.ResumeOK, []*Channel)) map[uint32]clientsession.Contents {
	contents := map[uint32]clientsession.Contents{}
	for _, ch := range channels { // nothing else holds the locks of two channels
		ch.mu.Lock()
		defer ch.mu.Unlock()
		contents[ch.ID] = ch.contents()
	}
	response := c.Decide(contents)
	for _, unknown := range contents {
		if len(unknown.Consumers)+len(unknown.Deliveries) > 0 {
			return contents
		}
	}
	answer(response, channels)
	return nil
}

// contents returns the channel's consumers and deliveries. The caller holds mu.
func (ch *Channel) contents() clientsession.Contents {
	contents := clientsession.Contents{Consumers: map[string]*dispatch.Consumer{}, Deliveries: map[uint64]unacked.Delivery{}}
	for c := range ch.consumers.Values() {
		contents.Consumers[c.tag] = &c.Consumer
	}
	for e := range ch.unacked.All {
		contents.Deliveries[e.Tag] = e
	}
	return contents
}

// removeUnknown cancels consumers and releases deliveries that the client does not know of.
func (ch *Channel) removeUnknown(unknown clientsession.Contents) {
	var consumers []*consumer
	for _, c := range unknown.Consumers {
		consumers = append(consumers, consumerOf(c))
		if c.Dispatcher.Queue().AutoDelete {
			ch.session.leadership.afterRepeatTimeout(c.Dispatcher.Retain())
		}
	}
	ch.release(consumers, func(e unacked.Delivery) bool {
		_, found := unknown.Deliveries[e.Tag]
		return found
	}, "the delivery did not reach the client")
}

// join is Dispatcher.Join. If the client's move to a new connection ends ctx, an auto-delete queue
// waits for the repeated request.
func (s *Session) join(ctx context.Context, c *consumer, started func()) error {
	d := c.Dispatcher
	if s.record.Load() == nil || !d.Queue().AutoDelete {
		return d.Join(ctx, &c.Consumer, started)
	}
	release := d.Retain()
	err := d.Join(ctx, &c.Consumer, started)
	if err != nil && ctx.Err() != nil {
		s.leadership.afterRepeatTimeout(release)
	} else {
		release()
	}
	return err
}

func (l *leadership) afterRepeatTimeout(f func()) {
	l.start(func() {
		select {
		case <-time.After(repeatTimeout):
			f()
		case <-l.context.Done():
		}
	})
}
