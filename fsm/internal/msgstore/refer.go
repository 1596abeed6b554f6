package msgstore

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/warrenmq/warren/fsm/store"
)

// reference is a pending call of FileSink.Refer.
type reference struct {
	queue  uint64
	file   uint32
	ranges [][2]int64
}

// refer adds the linked segments and the live records of all queues to a snapshot. Consecutive
// sections of a shared file take one call.
func (f *Files) refer(sink FileSink, m *store.Manifest) error {
	for _, s := range m.Segments {
		if err := f.referTo(sink, store.Segments, s.Number, [][2]int64{{0, s.Length}}); err != nil {
			return fmt.Errorf("refer to linked segment: %w", err)
		}
	}
	queues := m.Queues
	var r reference
	flush := func() error {
		if len(r.ranges) == 0 {
			return nil
		}
		if err := f.referTo(sink, r.queue, r.file, r.ranges); err != nil {
			return fmt.Errorf("refer to message file: %w", err)
		}
		return nil
	}
	for i := range queues {
		for _, file := range queues[i].Files {
			if !r.continuesWith(&file) {
				if err := flush(); err != nil {
					return err
				}
				r = reference{queues[i].Number, file.Number, make([][2]int64, 0, len(file.Live))}
			}
			for _, e := range file.Live {
				r.ranges = append(r.ranges, [2]int64{e.From, e.To})
			}
		}
	}
	return flush()
}

func (f *Files) referTo(sink FileSink, queue uint64, number uint32, ranges [][2]int64) error {
	err := sink.Refer(f.dir.Path(queue, number), ranges)
	if errors.Is(err, fs.ErrNotExist) {
		if _, statErr := f.dir.Size(queue, number); errors.Is(statErr, fs.ErrNotExist) {
			f.ReportMissing(f.dir.Path(queue, number))
		}
	}
	return err
}

// continuesWith reports whether next is a later section of the same shared file.
func (r *reference) continuesWith(next *store.File) bool {
	return store.IsShared(next.Number) && next.Number == r.file && r.ranges[len(r.ranges)-1][1] <= next.Live[0].From
}
