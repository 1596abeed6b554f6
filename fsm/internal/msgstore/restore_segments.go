package msgstore

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// adoptSegments hard-links a local snapshot's segments into the new directory, and reports those
// that are missing or truncated.
func (r *Restored) adoptSegments(source FileSource, segments []store.Segment) error {
	for _, s := range segments {
		r.Files.segments.add(s)
		err := r.adoptFile(source, store.Segments, store.File{Number: s.Number})
		if err == nil {
			err = checkSegment(r.root.fs, r.Files.dir.Path(store.Segments, s.Number), s)
		}
		if corruption, ok := errors.AsType[*store.Damage](err); ok {
			corruption.Queue = 0
		}
		if err != nil && !r.noteCorruption(err) {
			return err
		}
	}
	return nil
}

// checkSegment returns a *store.Damage if the named file is missing or shorter than s.
func checkSegment(files vfs.FS, name string, s store.Segment) error {
	switch info, err := files.Stat(name); {
	case errors.Is(err, fs.ErrNotExist):
		return &store.Damage{File: name, What: "the file is missing"}
	case err == nil && info.Size() < s.Length:
		return &store.Damage{File: name, Offset: info.Size(), What: fmt.Sprintf("the file is truncated: expected %d bytes", s.Length)}
	default:
		return err
	}
}

// receiveSegments stores the segments with which a stream begins.
func (r *Restored) receiveSegments(in io.Reader, segments []store.Segment) error {
	files := r.Files
	if files == nil { // the segments are needed until each record has its body
		dir, err := store.NewDir(vfs.NewMem(), "segments")
		if err != nil {
			return err
		}
		files = newFiles(dir, Options{})
	}
	for _, s := range segments {
		if err := files.dir.WriteSegment(s, streamReader{in}); err != nil {
			return fmt.Errorf("restore linked segment %d: %w", s.Number, err)
		}
		files.segments.add(s)
	}
	r.bodies = bodyReader{segments: segments, read: func(i int, at store.Extent) ([]byte, error) {
		return files.dir.Read(store.Segments, segments[i].Number, at.From, at.To)
	}}
	if r.Files != nil {
		r.bodies.verified = map[uint64]slotSet{}
	}
	return nil
}

// streamReader marks the errors of a stream, which must not end yet.
type streamReader struct{ io.Reader }

func (s streamReader) Read(b []byte) (int, error) {
	n, err := s.Reader.Read(b)
	if err != nil {
		err = truncatedError(0, err)
	}
	return n, err
}

const bodyOutside = "body is outside the linked segments"

func findSegment(segments []store.Segment, number uint32) (int, bool) {
	return slices.BinarySearchFunc(segments, number, func(s store.Segment, n uint32) int { return cmp.Compare(s.Number, n) })
}

// bodyReader reads the bodies to which the records of a stream refer.
type bodyReader struct {
	segments []store.Segment
	read     func(i int, at store.Extent) ([]byte, error) // reads from segments[i]
	// verified has a bit for every MinLoggedBody bytes, in which at most one body begins. If it is
	// not nil, a body that many queues share is read only once.
	verified map[uint64]slotSet
}

// decode decodes a frame into r, and reads into r.Body any body that it refers to. problem
// describes any corruption of either; if it is the body's, r.Reference is set.
func (b bodyReader) decode(frame []byte, r *store.Record) (problem string, err error) {
	*r = store.Record{}
	if _, problem = store.DecodeStored(frame, r); problem != "" || r.Reference.Segment == 0 {
		return problem, nil
	}
	i, found := findSegment(b.segments, r.Reference.Segment)
	at := extentAt(r.Reference.Offset, r.Reference.Length)
	if !found || at.To > b.segments[i].Length {
		return bodyOutside, nil
	}
	bit := (uint64(i)<<32 | uint64(at.From)) / MinLoggedBody
	verified := b.verified[bit/chunkSlots]
	if verified.has(int(bit % chunkSlots)) {
		return "", nil
	}
	if r.Body, err = b.read(i, at); err != nil {
		return "", err
	}
	if contentOf(r).Digest() != r.Hash {
		return bodyMismatch, nil
	}
	if b.verified != nil {
		verified.add(int(bit % chunkSlots))
		b.verified[bit/chunkSlots] = verified
	}
	return "", nil
}
