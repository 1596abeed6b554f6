//go:build unix

package rabbitadmin

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestWrittenFilesArePrivate(t *testing.T) {
	m := newMock(t, plain, 200, `[{"payload":"Ym9keQ=="}]`)
	payload, target, link := filepath.Join(m.home, "payload"), m.write(t, "target", nil), filepath.Join(m.home, "link")
	if err := errors.Join(os.Chmod(target, 0o644), os.Symlink(target, link)); err != nil {
		t.Fatal(err)
	}
	for line, file := range map[string]string{"get queue=a payload_file=" + payload: payload, "export " + link: target} {
		if status, output, _ := m.run(line); status != 0 {
			t.Fatalf("%s: status %d: %s", line, status, output)
		}
		if info, err := os.Stat(file); err != nil {
			t.Error(err)
		} else if got := info.Mode().Perm(); got != 0o600 {
			t.Errorf("%s: the file has mode %#o, want 0600", line, got)
		}
	}
}
