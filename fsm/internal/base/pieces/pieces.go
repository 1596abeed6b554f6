// Package pieces buffers an encoding without copying the large, immutable slices in it.
package pieces

import (
	"bytes"
	"slices"
)

// pieceBytes is the largest piece of a shared slice. It keeps the system calls that write it short.
const pieceBytes = 1 << 20

// minSharedBytes is the size below which a slice is copied even if it is shared.
const minSharedBytes = 4 << 10

// Writer collects an encoding in pieces. It copies what is written to it, except for the slices
// that were passed to Share.
type Writer struct {
	bytes.Buffer // the copied bytes
	shared       map[*byte]bool
	references   []reference
}

// reference is a shared slice and its position among the copied bytes.
type reference struct {
	at    int
	bytes []byte
}

// NewWriter returns an empty Writer.
func NewWriter() *Writer { return &Writer{shared: map[*byte]bool{}} }

// Copied returns the number of bytes that a Writer copies of a shared slice.
func Copied(shared []byte) int {
	if len(shared) >= minSharedBytes {
		return 0
	}
	return len(shared)
}

// Share names slices that never change, so that Write need not copy them.
func (w *Writer) Share(parts ...[]byte) {
	for _, p := range parts {
		if len(p) >= minSharedBytes {
			w.shared[&p[0]] = true
		}
	}
}

func (w *Writer) Write(p []byte) (int, error) {
	if len(p) < minSharedBytes || !w.shared[&p[0]] {
		return w.Buffer.Write(p)
	}
	w.references = append(w.references, reference{w.Len(), p})
	return len(p), nil
}

// Finish returns everything that was written, in order.
func (w *Writer) Finish() (pieces [][]byte) {
	from := 0
	for _, r := range w.references {
		pieces = slices.AppendSeq(append(pieces, w.Bytes()[from:r.at]), slices.Chunk(r.bytes, pieceBytes))
		from = r.at
	}
	return append(pieces, w.Bytes()[from:])
}
