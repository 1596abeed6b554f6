package usage

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestDiskCountsHardLinksOnce(t *testing.T) {
	const size = 1 << 20
	dir, content := t.TempDir(), make([]byte, size)
	rand.Read(content)
	file := filepath.Join(dir, "file")
	if err := errors.Join(os.WriteFile(file, content, 0o600), os.Link(file, filepath.Join(dir, "link")), Evict(dir)); err != nil {
		t.Fatal(err)
	}
	if got, err := Disk(dir); err != nil || got < size || got >= 2*size {
		t.Errorf("Disk = %d, %v; want about %d", got, err, size)
	}
	if got, err := os.ReadFile(file); err != nil || !bytes.Equal(got, content) {
		t.Errorf("the file differs after Evict: %v", err)
	}
	if _, err := Disk(filepath.Join(dir, "missing")); err == nil {
		t.Error("Disk accepted a missing directory")
	}
}
