package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/tables/streamend"
	"github.com/warrenmq/warren/fsm/store"
)

func (s *state) applyCountSubscription(c *CountSubscription) {
	q := s.streams[c.Queue]
	if q == nil {
		return
	}
	if !c.Ended {
		q.subscriptions++
	} else if q.subscriptions > 0 {
		q.subscriptions--
	}
	s.touch(q)
}

// keepStreamEnd remembers the end of a stream that is deleted, if a consumer may resume.
func (s *state) keepStreamEnd(q *queue) {
	if q.subscriptions > 0 {
		s.streamEnds.Put(streamend.Row{Vhost: q.vhost.name, Name: q.name, Next: q.messages.NextSequence(), Deleted: s.clock})
	}
}

// continueStream makes a new stream start at or after the kept end of the deleted one of its name. The
// consumers of that stream may resume at any time, so they count as a subscription that never ends.
func (s *state) continueStream(q *queue) {
	next, found := s.streamEnds.Take(q.vhost.name, q.name)
	if found {
		q.subscriptions = 1
	}
	if next != 0 {
		q.messages.SkipTo(next)
		s.touch(q)
	}
}

type streamEndsSection struct {
	Rows          []streamend.Row      // in the order of the table
	Subscriptions []subscriptionsImage // by stream
}

type subscriptionsImage struct{ Stream, Count uint64 }

func (i *streamEndsSection) capture(v *saver) {
	i.Rows = v.streamEnds.Values()
	for _, q := range v.queues {
		if q.subscriptions != 0 {
			i.Subscriptions = append(i.Subscriptions, subscriptionsImage{q.fixed.number, q.subscriptions})
		}
	}
}

func (i *streamEndsSection) renumber(by offsets) {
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
		q.subscriptions = x.Count
	}
	return nil
}

func (i *streamEndsSection) load(l *loader) error {
	for _, r := range i.Rows {
		if !r.Valid() {
			return fmt.Errorf("%w: the end of stream %.255q is invalid", store.ErrManifest, r.Name)
		}
		l.streamEnds.Put(r)
	}
	return nil
}
