package fsm

import (
	"bytes"
	"slices"
)

// pieceBytes is the largest piece of a shared slice. It keeps the system calls that write it short.
const pieceBytes = 1 << 20

// pieceWriter collects an encoding in pieces. It copies what is written to it, except for the slices
// that were passed to share.
type pieceWriter struct {
	bytes.Buffer // the copied bytes
	shared       map[*byte]bool
	references   []reference
}

// reference is a shared slice and its position among the copied bytes.
type reference struct {
	at    int
	bytes []byte
}

// newPieceWriter returns a pieceWriter with room for the given number of copied bytes.
func newPieceWriter(capacity int) *pieceWriter {
	w := &pieceWriter{shared: map[*byte]bool{}}
	w.Grow(capacity)
	return w
}

// share names slices that never change, so that Write need not copy them.
func (w *pieceWriter) share(parts ...[]byte) {
	for _, p := range parts {
		if len(p) >= smallPartBytes/2 {
			w.shared[&p[0]] = true
		}
	}
}

func (w *pieceWriter) Write(p []byte) (int, error) {
	if len(p) < smallPartBytes/2 || !w.shared[&p[0]] {
		return w.Buffer.Write(p)
	}
	w.references = append(w.references, reference{w.Len(), p})
	return len(p), nil
}

// finish returns everything that was written, in order.
func (w *pieceWriter) finish() (pieces [][]byte) {
	from := 0
	for _, r := range w.references {
		pieces = slices.AppendSeq(append(pieces, w.Bytes()[from:r.at]), slices.Chunk(r.bytes, pieceBytes))
		from = r.at
	}
	return append(pieces, w.Bytes()[from:])
}
