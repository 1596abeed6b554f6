package fsm

import (
	"errors"
	"io"
)

// ExportHead describes an export before it is written.
type ExportHead struct {
	Index        uint64
	FeatureLevel uint16
	Messages     uint64 // including those that are delayed or await dead-lettering
	Bytes        uint64 // the exact length of the export
}

// ExportIntact is like Export, for a copy that cannot be repaired: it fails if a message is corrupt
// or a restore is in progress. It captures the state, calls open, and writes the export to the
// writer that open returns.
func (m *Machine) ExportIntact(open func(ExportHead) (io.Writer, error)) error {
	s, level, err := m.snapshotOutsideRestore()
	if err != nil {
		return err
	}
	defer s.release()
	defer s.PinLog()()
	manifest := s.PlanStream(false)
	manifest.Intact = true
	var length byteCounter
	_ = manifest.Write(&length) // a byteCounter never fails
	head := ExportHead{Index: s.index, FeatureLevel: level, Bytes: uint64(length)}
	for _, q := range manifest.Queues {
		head.Messages += q.Count
		for _, f := range q.Files {
			for _, e := range f.Live {
				head.Bytes += uint64(e.To - e.From)
			}
		}
	}
	w, err := open(head)
	if err != nil {
		return err
	}
	return s.WriteStream(w, manifest)
}

func (m *Machine) snapshotOutsideRestore() (s *snapshot, level uint16, err error) {
	m.applying.Lock() // no entry is applied between the check and the snapshot
	defer m.applying.Unlock()
	if m.state.pending != nil {
		return nil, 0, errors.New("a restore is in progress")
	}
	s, err = m.takeSnapshot()
	return s, m.FeatureLevel(), err
}

// byteCounter counts and discards what is written to it.
type byteCounter uint64

func (c *byteCounter) Write(b []byte) (int, error) {
	*c += byteCounter(len(b))
	return len(b), nil
}
