//go:build unix

package systems

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRabbitMQInPathIsPreferredUnlessItIsThePackagesWrapper(t *testing.T) {
	own, sbin, linked := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "sbin")
	for _, dir := range []string{own, sbin} {
		if err := os.WriteFile(filepath.Join(dir, "rabbitmq-server"), nil, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(sbin, linked); err != nil {
		t.Fatal(err)
	}
	const packaged = "/packaged"
	for path, want := range map[string]string{
		own + ":" + sbin: own,
		sbin + ":" + own: packaged,
		linked:           packaged,
		t.TempDir():      packaged,
	} {
		t.Setenv("PATH", path)
		if got := defaultScripts(filepath.Join(sbin, "rabbitmq-server"), packaged); got != want {
			t.Errorf("PATH=%s: got %s, want %s", path, got, want)
		}
	}
}
