package fsm

import (
	"cmp"

	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
)

// sectionV9 is the state that image version 9 adds. The encoded fields of the structs in this file
// must never change: see image_versions.go.
type sectionV9 struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Trimmed uint64
	Cursors []cursorImage // sorted by number when encoded
}

type cursorImage struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Queue, Number uint64
	Name          string
	Next          uint64
	Updated       int64
}

func compareCursorImages(a, b cursorImage) int { return cmp.Compare(a.Number, b.Number) }

// sectionV9 captures the section. The result shares only immutable data with the state.
func (s *state) sectionV9() sectionV9 {
	i := sectionV9{Trimmed: s.trimmed}
	for _, q := range s.streams {
		for _, c := range q.stream.cursors {
			i.Cursors = append(i.Cursors, cursorImage{Queue: q.number, Number: c.number, Name: c.name, Next: c.next,
				Updated: c.updated})
		}
	}
	return i
}

// restoreSectionV9 adds the section to a state that has its queues.
func (s *state) restoreSectionV9(i *sectionV9) error {
	s.trimmed = i.Trimmed
	for _, c := range i.Cursors {
		q := s.streams[c.Queue]
		if q == nil {
			return imagecheck.Missing("cursor", c.Number, "stream", c.Queue)
		}
		s.storeCursor(q, cursor{name: c.Name, number: c.Number, next: c.Next, updated: c.Updated})
	}
	return nil
}
