//go:build unix

package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func expectMode(t *testing.T, path string, want os.FileMode) {
	t.Helper()
	info, err := os.Stat(path)
	must(t, err)
	if got := info.Mode().Perm(); got != want {
		t.Errorf("%s has mode %#o, want %#o", filepath.Base(path), got, want)
	}
}

func TestMessagesAndSecretsAreStoredPrivately(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	node := startNode(t, anyPorts(data)...)
	for _, command := range []string{"backup --to -", "definitions export"} {
		out, err := os.Create(filepath.Join(t.TempDir(), command))
		must(t, err)
		defer out.Close()
		must(t, out.Chmod(0o644))
		var failure bytes.Buffer
		args := append(strings.Fields(command), "--servers", node.native, "--timeout", "1m")
		if status := Main(args, Streams{strings.NewReader(""), out, &failure}); status != 0 {
			t.Fatalf("warren %s: status %d: %s", command, status, &failure)
		}
		expectMode(t, out.Name(), 0o600)
	}
	// The subdirectories protect a data directory that already existed.
	for _, dir := range []string{data, filepath.Join(data, "log"), filepath.Join(data, "snapshots"), filepath.Join(data, "messages")} {
		expectMode(t, dir, 0o700)
	}
}
