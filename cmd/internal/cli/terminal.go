package cli

import (
	"bufio"
	"io"
	"os"

	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
)

// isTerminal reports whether w appears to be a terminal.
func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && f.Name() != os.DevNull
}

// isRedirected reports whether in is a pipe or a file, which may hold input for the command.
func isRedirected(in io.Reader) bool {
	f, ok := in.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && (info.Mode().IsRegular() || info.Mode()&os.ModeNamedPipe != 0)
}

// syncFile fsyncs w if it is a regular file. Some file systems report a failed write only then.
func syncFile(w io.Writer) error {
	if f, ok := w.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			return f.Sync()
		}
	}
	return nil
}

// protectOutput makes a redirected standard output readable only by its owner, or warns.
func protectOutput(std Streams) {
	if err := atomicfile.MakePrivate(std.Out); err != nil {
		warn(std.Err, "other users may be able to read the output: "+err.Error())
	}
}

// newDurableWriter returns a buffer whose Flush also fsyncs w, if that is a regular file.
func newDurableWriter(w io.Writer) *bufio.Writer { return bufio.NewWriterSize(syncingWriter{w}, 1<<20) }

type syncingWriter struct{ to io.Writer }

func (w syncingWriter) Write(b []byte) (int, error) {
	n, err := w.to.Write(b)
	if err == nil {
		err = syncFile(w.to)
	}
	return n, err
}
