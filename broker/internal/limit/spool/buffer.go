package spool

import (
	"errors"
	"io"
	"slices"
)

// ErrFull means that the spool has no capacity for a vhost, or cannot create a file.
var ErrFull = errors.New("the disk has no space for temporary files")

// Buffer collects data of unknown size. Each Spill moves what is in memory to a further file, so no
// file stays open. The zero value is empty. It is not safe for concurrent use.
type Buffer struct {
	Tail []byte // what follows the files; the owner appends to it

	files   []*File
	ends    []int // the offset after each file
	spilled int

	cached   *File // the last one that was read
	contents []byte
}

// Len returns the size of all data.
func (b *Buffer) Len() int { return b.spilled + len(b.Tail) }

// Spill moves Tail to the spool. After an error the buffer is unchanged.
func (b *Buffer) Spill(s *Spool, vhost uint64) error {
	f := s.Create(vhost, len(b.Tail))
	if f == nil {
		return ErrFull
	}
	f.Append(b.Tail)
	if err := f.Close(); err != nil {
		f.Remove()
		return err
	}
	b.spilled, b.Tail = b.Len(), nil
	b.files, b.ends = append(b.files, f), append(b.ends, b.spilled)
	return nil
}

// ReadAt implements io.ReaderAt, for one goroutine. It holds one file in memory.
func (b *Buffer) ReadAt(p []byte, offset int64) (n int, err error) {
	for n < len(p) {
		at, part, end := int(offset)+n, b.Tail, b.Len()
		if at >= end {
			return n, io.EOF
		}
		if i, _ := slices.BinarySearch(b.ends, at+1); i < len(b.files) {
			if part, err = b.load(b.files[i]); err != nil {
				return n, err
			}
			end = b.ends[i]
		}
		n += copy(p[n:], part[len(part)-(end-at):])
	}
	return n, nil
}

func (b *Buffer) load(f *File) ([]byte, error) {
	if f != b.cached {
		contents, err := f.Read()
		if err != nil {
			return nil, err
		}
		b.cached, b.contents = f, contents
	}
	return b.contents, nil
}

// Reset removes the files and empties the buffer.
func (b *Buffer) Reset() {
	for _, f := range b.files {
		f.Remove()
	}
	*b = Buffer{}
}
