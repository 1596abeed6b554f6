package jsontable

import (
	"bytes"
	"encoding/json"
	"io"
)

// ArrayWriter writes a JSON array element by element, exactly as json.Marshal would encode it.
type ArrayWriter[T any] struct {
	w       io.Writer
	pending bytes.Buffer // what precedes the next element
	encoder *json.Encoder
	added   bool
}

// NewArrayWriter returns an ArrayWriter, which the caller must close.
func NewArrayWriter[T any](w io.Writer) *ArrayWriter[T] {
	a := &ArrayWriter[T]{w: w}
	a.encoder = json.NewEncoder(&a.pending)
	a.pending.WriteByte('[')
	return a
}

// Add writes an element.
func (a *ArrayWriter[T]) Add(element T) error {
	if a.added {
		a.pending.WriteByte(',')
	}
	a.added = true
	if err := a.encoder.Encode(element); err != nil {
		return err
	}
	a.pending.Truncate(a.pending.Len() - 1) // the encoder's newline
	_, err := a.pending.WriteTo(a.w)
	return err
}

// Close ends the array.
func (a *ArrayWriter[T]) Close() error {
	a.pending.WriteByte(']')
	_, err := a.pending.WriteTo(a.w)
	return err
}
