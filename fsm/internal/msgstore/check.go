package msgstore

import (
	"bufio"
	"errors"
	"io"
	"math"

	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Check reads a stored snapshot without writing anything, and holds one file's index or one record
// at a time. It returns an error if Restore would fail or leave out messages. corrupt is the first
// corrupt record in a linked file, which Restore does not notice because it reads only indexes.
func Check(files vfs.FS, r io.Reader, checkState func([]byte) error) (corrupt *store.Damage, err error) {
	head := &io.LimitedReader{R: r, N: math.MaxInt64}
	manifest, err := store.ReadManifest(head)
	if err != nil {
		return nil, err
	}
	if err := checkState(manifest.State); err != nil {
		return nil, err
	}
	source := sourceOf(r)
	bodies := storedBodies(r, math.MaxInt64-head.N, manifest.Segments)
	in := bufio.NewReaderSize(r, 1<<20)
	if !refersToFiles(source, manifest) {
		return nil, checkRecords(in, manifest, bodies)
	}
	for _, s := range manifest.Segments {
		name, _ := source.Referred(store.FileName(store.Segments, s.Number))
		if err := checkSegment(files, name, s); err != nil {
			return nil, err
		}
	}
	for _, q := range manifest.Queues {
		for _, f := range q.Files {
			name, _ := source.Referred(store.FileName(q.Number, f.Number))
			if err := store.CheckIndex(files, name, q.Number, f); err != nil {
				return nil, err
			}
		}
	}
	if err = checkRecords(in, manifest, bodies); errors.As(err, &corrupt) {
		return corrupt, nil
	}
	return nil, err
}

// storedBodies reads from the segments of a stored snapshot, which begin at an offset of its stream.
func storedBodies(snapshot io.Reader, offset int64, segments []store.Segment) bodyReader {
	starts := make([]int64, len(segments))
	for i, s := range segments {
		starts[i], offset = offset, offset+s.Length
	}
	return bodyReader{segments: segments, verified: map[uint64]slotSet{}, read: func(i int, at store.Extent) ([]byte, error) {
		r, ok := snapshot.(io.ReaderAt)
		if !ok {
			return nil, errors.New("verifying linked segments needs an io.ReaderAt")
		}
		b := make([]byte, at.To-at.From)
		_, err := r.ReadAt(b, starts[i]+at.From)
		return b, err
	}}
}

// checkRecords returns a *store.Damage for the first record of the stream that cannot be read.
func checkRecords(in *bufio.Reader, manifest *store.Manifest, bodies bodyReader) error {
	for _, s := range manifest.Segments {
		if _, err := io.CopyN(io.Discard, in, s.Length); err != nil {
			return &store.Damage{File: store.FileName(store.Segments, s.Number), What: err.Error()}
		}
	}
	var frame []byte
	var offset int64
	for _, q := range manifest.Queues {
		for _, f := range q.Files {
			for end := offset + f.LiveBytes(); offset < end; offset += int64(len(frame)) {
				var err error
				var problem string
				if frame, err = readFrame(in, frame, end-offset, offset); err == nil {
					problem, err = bodies.decode(frame, new(store.Record))
				}
				if err != nil {
					problem = err.Error()
				}
				if problem != "" {
					return &store.Damage{File: streamName, Offset: offset, Queue: q.Number, What: problem}
				}
			}
		}
	}
	return nil
}
