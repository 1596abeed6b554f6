package pipe

import (
	"errors"
	"io"
	"os"
)

// ErrUnread means that an interrupt has ended the wait for a pipe's reader.
var ErrUnread = errors.New("interrupted before the output was read")

// Of returns w if it is a pipe, and otherwise nil.
func Of(w io.Writer) *os.File {
	if f, ok := w.(*os.File); ok && isPipe(f) {
		return f
	}
	return nil
}

func isFIFO(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}
