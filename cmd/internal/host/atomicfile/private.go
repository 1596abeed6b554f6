package atomicfile

import (
	"errors"
	"io"
	"os"
)

// MakePrivate gives w mode 0600 if it is a regular file, such as a redirected standard output, that
// other users may read or write.
func MakePrivate(w io.Writer) error {
	f, ok := w.(*os.File)
	if !ok {
		return nil
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&0o077 == 0 {
		return err
	}
	return f.Chmod(createdMode)
}

// WritePrivate is like ReplaceOrOverwrite with mode 0600, but also writes in place through a symbolic
// link, and to a device or a pipe. A file of another user then keeps its mode.
func WritePrivate(path string, data []byte) error {
	if info, err := os.Lstat(path); err != nil || info.Mode().IsRegular() {
		if err := Replace(path, data, createdMode); !needsOverwrite(err) {
			return err
		}
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, createdMode)
	if err != nil {
		return err
	}
	_ = MakePrivate(f)
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}
