//go:build unix

package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// A share may impose its own mode, and refuse chmod.
func TestPrivateFileNeedsNoChmod(t *testing.T) {
	const imposed = 0o700
	for mode, want := range map[fs.FileMode]fs.FileMode{0o600: imposed, 0o644: 0o644} {
		path := filepath.Join(t.TempDir(), "file")
		f, err := Create(path, mode)
		if err == nil {
			err = errors.Join(f.temporary.Chmod(imposed), f.Commit())
		}
		info, missing := os.Stat(path)
		if err := errors.Join(err, missing); err != nil {
			t.Fatal(err)
		}
		if info.Mode() != want {
			t.Errorf("a file created with %v has %v, want %v", mode, info.Mode(), want)
		}
	}
}
