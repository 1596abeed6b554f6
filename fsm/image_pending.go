package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/tables/upload"
)

// sectionV6 is the state that image version 6 adds. Its encoded fields must never change: see
// image_versions.go.
type sectionV6 struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	IDOffset uint64

	// The restore in progress. The snapshot stores its messages like those of any queue.
	Restoring      bool
	Base, Received uint64
	Parts          [][]byte
	Image          []byte
	Queues         []uint64
}

// sectionV6 captures the section. The result shares only immutable data with the state.
func (s *state) sectionV6() sectionV6 {
	i := sectionV6{IDOffset: s.idOffset}
	if p := s.pending; p != nil {
		i.Restoring, i.Base, i.Received = true, p.base, p.received
		i.Parts, i.Image = p.buffer.Parts(), p.image
		for _, q := range p.queues {
			i.Queues = append(i.Queues, q.number)
		}
	}
	return i
}

func (s *state) restoreSectionV6(i *sectionV6, queues map[uint64]*msgstore.Queue) error {
	if s.idOffset = i.IDOffset; !i.Restoring {
		return nil
	}
	s.pending = &pendingRestore{base: i.Base, buffer: upload.New()}
	s.pending.received = i.Received
	for _, part := range i.Parts {
		s.pending.buffer.Add(part)
	}
	if len(i.Image) > 0 {
		s.pending.setImage(i.Image)
	}
	for _, number := range i.Queues {
		if queues[number] == nil {
			return imagecheck.Missing("restored queue", number, "list of messages", number)
		}
		s.addPendingQueue(number, queues[number])
	}
	return nil
}
