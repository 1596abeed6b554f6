package store

import (
	"fmt"
	"io"
	"math"

	"github.com/warrenmq/warren/fsm/store/segment"
)

// Segments takes the place of a queue's number in the calls of a Dir that concern a linked segment.
const Segments = math.MaxUint64

// ReferenceBytes is the size of an encoded Reference.
const ReferenceBytes = 12

// Reference locates a body in a linked segment. Segments are numbered from 1 within their Dir.
type Reference struct{ Segment, Offset, Length uint32 }

// Segment describes a linked segment in a manifest.
type Segment struct {
	Number uint32
	Length int64
}

func segmentFileName(number uint32) string { return fmt.Sprintf("segment-%08x.bodies", number) }

func (r Reference) append(b []byte) []byte {
	return little.AppendUint32(little.AppendUint32(little.AppendUint32(b, r.Segment), r.Offset), r.Length)
}

func decodeReference(b []byte) Reference {
	return Reference{little.Uint32(b), little.Uint32(b[4:]), little.Uint32(b[8:])}
}

// InFormOf returns the frame of a whole record as another node would have stored it, if other is
// that node's frame: with the reference that other ends in, unless both have the same size.
func InFormOf(whole, other []byte) []byte {
	var r Record
	if _, problem := DecodeFrame(whole, &r); problem != "" || len(other) != len(whole)-len(r.Body)+ReferenceBytes ||
		len(other) == len(whole) {
		return whole
	}
	r.Body, r.Reference = nil, decodeReference(other[len(other)-ReferenceBytes:])
	r.Reference.Segment = max(r.Reference.Segment, 1) // it may be corrupt
	return r.AppendFrame(nil)
}

// LinkSegment adds a segment of the log to the directory. It copies one that cannot be linked, as
// when the log is on another file system.
func (d *Dir) LinkSegment(number uint32, f *segment.File) error {
	if err := d.fs.MkdirAll(d.shard(Segments, number), 0o750); err != nil {
		return err
	}
	if err := f.Link(d.Path(Segments, number)); err == nil || !f.Sealed() {
		return err
	}
	size, _ := f.Size()
	return d.WriteSegment(Segment{number, size}, io.NewSectionReader(f, 0, size))
}

// WriteSegment adds a copy of a segment to the directory, and syncs it.
func (d *Dir) WriteSegment(s Segment, from io.Reader) error {
	w, err := d.Create(Segments, s.Number)
	if err != nil {
		return err
	}
	w.buf = w.buf[:0] // a segment has the log's header
	b := make([]byte, min(s.Length, writeBuffer))
	for w.err == nil && w.written < s.Length {
		part := b[:min(s.Length-w.written, writeBuffer)]
		_, w.err = io.ReadFull(from, part)
		w.write(part)
	}
	_, err = w.Finish()
	return err
}

// AppendBody writes a body to a file that was created for Segments. Finish returns any error.
func (w *Writer) AppendBody(body []byte) Reference {
	at := Reference{w.file.Number, uint32(w.file.Length), uint32(len(body))}
	w.file.Length += int64(len(body))
	if len(w.buf)+len(body) > writeBuffer {
		w.flush()
		w.write(body)
	} else {
		w.buf = append(w.buf, body...)
	}
	return at
}

// ReadLog is like Dir.Read for a segment that is still part of the log.
func ReadLog(f *segment.File, from, to int64) ([]byte, error) {
	b := make([]byte, to-from)
	if err := ReadLogInto(b, f, from); err != nil {
		return nil, err
	}
	return b, nil
}

// ReadLogInto is like ReadLog, but fills b.
func ReadLogInto(b []byte, f *segment.File, from int64) error {
	if !f.Pin() {
		return fmt.Errorf("%w: %s", ErrGone, f.Name())
	}
	defer f.Unpin()
	return readRange(b, f, f.Name(), 0, from)
}
