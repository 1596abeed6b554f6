package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/tables/streamend"
)

// subscriptions counts a stream's CountSubscription commands. Snapshots encode its fields.
type subscriptions struct{ Begun, Ended uint64 }

func (s *state) applyCountSubscription(c *CountSubscription) {
	q := s.streams[c.Queue]
	if q == nil {
		return
	}
	if c.Ended {
		q.subscriptions.Ended++
	} else {
		q.subscriptions.Begun++
	}
	s.touch(q)
}

// consumersMayResume reports whether a consumer of the stream protocol may still rely on its offset. A
// leader change can count an end twice, so any present consumer counts too.
func (q *queue) consumersMayResume() bool {
	return q.subscriptions.Begun > q.subscriptions.Ended || q.subscriptions.Begun > 0 && q.inUse
}

// keepStreamEnd remembers the end of a stream that is deleted, if its consumers or those of its
// predecessor may resume.
func (s *state) keepStreamEnd(q *queue) {
	end, keep := s.streamEnds.Get(q.vhost.number, q.name, s.clock)
	if q.consumersMayResume() {
		end, keep = streamend.Row{Vhost: q.vhost.number, Name: q.name, Expires: s.clock + streamend.TTL}, true
	}
	if keep {
		end.Next = q.messages.NextSequence()
		s.streamEnds.Expire(end.Vhost, s.clock)
		s.streamEnds.Put(end)
	}
}

// continueStream makes a new stream start at the end of the deleted one of its name, if that was kept.
func (s *state) continueStream(q *queue) {
	if end, ok := s.streamEnds.Get(q.vhost.number, q.name, s.clock); ok {
		q.messages.SkipTo(end.Next)
		s.touch(q)
	}
}

type streamEndsSection struct {
	Rows          []streamend.Row      // by vhost and name
	Subscriptions []subscriptionsImage // by stream
}

type subscriptionsImage struct {
	Stream uint64
	Counts subscriptions
}

func (i *streamEndsSection) capture(v *saver) {
	i.Rows = v.streamEnds.Values()
	for _, q := range v.queues {
		if q.subscriptions != (subscriptions{}) {
			i.Subscriptions = append(i.Subscriptions, subscriptionsImage{q.fixed.number, q.subscriptions})
		}
	}
}

func (i *streamEndsSection) renumber(by offsets) {
	for n := range i.Rows {
		i.Rows[n].Vhost += by.object
	}
	for n := range i.Subscriptions {
		i.Subscriptions[n].Stream += by.object
	}
}

func (i *streamEndsSection) loadSubscriptions(l *loader) error {
	for n, x := range i.Subscriptions {
		q := l.newQueues.find(x.Stream)
		if q == nil {
			return imagecheck.Missing("count of subscriptions", uint64(n), "stream", x.Stream)
		}
		q.subscriptions = x.Counts
	}
	return nil
}

func (i *streamEndsSection) load(l *loader) error {
	for n, r := range i.Rows {
		if l.vhosts[r.Vhost] == nil || !r.Valid() {
			return imagecheck.Missing("end of a stream", uint64(n), "vhost", r.Vhost)
		}
		l.streamEnds.Put(r)
	}
	return nil
}
