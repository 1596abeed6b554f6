package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/tables/streamend"
)

func (s *state) applyKeepStreamEnd(c *KeepStreamEnd) {
	if q := s.streams[c.Queue]; q != nil {
		s.streamEnds.Expire(q.vhost.number, s.clock)
		s.streamEnds.Put(streamend.Row{Vhost: q.vhost.number, Name: q.name, Next: q.messages.NextSequence(), Expires: s.clock + streamend.TTL})
	}
}

// updateStreamEnd adds what a stream has received since KeepStreamEnd, as the stream is deleted.
func (s *state) updateStreamEnd(q *queue) {
	if end, ok := s.streamEnds.Get(q.vhost.number, q.name, s.clock); ok {
		end.Next = q.messages.NextSequence()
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
	Rows []streamend.Row // by vhost and name
}

func (i *streamEndsSection) capture(v *saver) { i.Rows = v.streamEnds.Values() }

func (i *streamEndsSection) renumber(by offsets) {
	for n := range i.Rows {
		i.Rows[n].Vhost += by.object
	}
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
