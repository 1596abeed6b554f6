package store

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"syscall"
)

// scanBuffer is the read size, in bytes, of a sequential scan over records.
const scanBuffer = 1 << 20

// Read returns the bytes [from, to) of a queue's file. It returns ErrGone if compaction has removed
// the file. A truncated file or a persistent I/O error is a *Damage, like a checksum mismatch,
// because the data can be repaired from another node.
func (d *Dir) Read(queue uint64, number uint32, from, to int64) ([]byte, error) {
	b := make([]byte, to-from)
	if err := d.ReadInto(b, queue, number, from); err != nil {
		return nil, err
	}
	return b, nil
}

// ReadInto is like Read, but fills b.
func (d *Dir) ReadInto(b []byte, queue uint64, number uint32, from int64) error {
	name := d.Path(queue, number)
	h, err := d.acquire(name)
	if err != nil {
		return err
	}
	defer d.release(h)
	if queue == Segments {
		queue = 0
	}
	return readRange(b, h.file, name, queue, from)
}

func readRange(b []byte, file io.ReaderAt, name string, queue uint64, from int64) error {
	err := readFull(file, b, from)
	if errors.Is(err, syscall.EIO) { // retry once: the error may be transient
		err = readFull(file, b, from)
	}
	switch {
	case err == nil:
		return nil
	case err == io.ErrUnexpectedEOF:
		return &Damage{File: name, Offset: from, Queue: queue, What: "the file is truncated"}
	case errors.Is(err, syscall.EIO):
		return &Damage{File: name, Offset: from, Queue: queue, What: err.Error()}
	default:
		return fmt.Errorf("read message file %s: %w", name, err)
	}
}

// Records calls yield for each live record of a file, in file order, with the record's frame and
// offset. The arguments are valid only during the call.
func (d *Dir) Records(queue uint64, f File, yield func(frame []byte, r *Record, at int64) error) error {
	for _, e := range f.Live {
		if err := d.records(queue, f.Number, e, yield); err != nil {
			return err
		}
	}
	return nil
}

func (d *Dir) records(queue uint64, number uint32, e Extent, yield func([]byte, *Record, int64) error) error {
	for at, want := e.From, int64(scanBuffer); at < e.To; {
		b, err := d.Read(queue, number, at, min(e.To, at+want))
		if err != nil {
			return err
		}
		used := 0
		for used < len(b) {
			rest := b[used:]
			if int64(len(rest)) < e.To-at && (len(rest) < frameHeaderSize || int64(len(rest)) < frameHeaderSize+int64(little.Uint32(rest))) {
				break // the next read starts at this incomplete record
			}
			var r Record
			n, problem := DecodeStored(rest, &r)
			if problem != "" {
				return &Damage{File: d.Path(queue, number), Offset: at, Queue: queue, What: problem}
			}
			if err := yield(rest[:n], &r, at); err != nil {
				return err
			}
			used, at = used+n, at+int64(n)
		}
		if want = scanBuffer; used == 0 { // the record exceeds the buffer
			want = frameHeaderSize + int64(little.Uint32(b))
			if want > e.To-at || want <= int64(len(b)) {
				return &Damage{File: d.Path(queue, number), Offset: at, Queue: queue, What: "record extends past the end of its live range"}
			}
		}
	}
	return nil
}

// Copy calls yield with the bytes of a file's live records. After a corrupt record it copies the
// rest of that byte range unverified, because the receiver may have a good copy of the record.
// Unreadable ranges are replaced with zeros. Any corruption is returned once everything
// has been copied.
func (d *Dir) Copy(queue uint64, f File, yield func([]byte) error) (corruption *Damage, err error) {
	for _, e := range f.Live {
		at := e.From
		err := d.records(queue, f.Number, e, func(frame []byte, _ *Record, _ int64) error {
			at += int64(len(frame))
			return yield(frame)
		})
		switch {
		case err == nil:
			continue
		case !errors.As(err, &corruption):
			return corruption, err
		}
		unreadable, err := d.copyUnverified(queue, f.Number, Extent{at, e.To}, yield)
		if corruption = cmp.Or(unreadable, corruption); err != nil {
			return corruption, err
		}
	}
	return corruption, nil
}

// CopySegment is like Copy for all bytes of a linked segment, and verifies none of them.
func (d *Dir) CopySegment(s Segment, yield func([]byte) error) (corruption *Damage, err error) {
	return d.copyUnverified(Segments, s.Number, Extent{To: s.Length}, yield)
}

func (d *Dir) copyUnverified(queue uint64, number uint32, e Extent, yield func([]byte) error) (corruption *Damage, err error) {
	for at := e.From; at < e.To; at += scanBuffer {
		to := min(e.To, at+scanBuffer)
		b, err := d.Read(queue, number, at, to)
		if errors.As(err, &corruption) {
			b, err = make([]byte, to-at), nil
		}
		if err == nil {
			err = yield(b)
		}
		if err != nil {
			return corruption, err
		}
	}
	return corruption, nil
}

// Decode decodes the frame at the start of b into r and verifies its sequence number. On failure it
// returns a *Damage. The parameters queue, number and at are used only to say in that error which
// file and offset are corrupt.
func (d *Dir) Decode(b []byte, queue uint64, number uint32, at int64, sequence uint64, r *Record) error {
	_, problem := DecodeStored(b, r)
	if problem == "" && r.Sequence != sequence {
		problem = fmt.Sprintf("expected the record of message %d, found message %d", sequence, r.Sequence)
	}
	if problem != "" {
		return &Damage{File: d.Path(queue, number), Offset: at, Queue: queue, What: problem}
	}
	return nil
}
