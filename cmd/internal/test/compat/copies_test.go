package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// copies is the part of a fixture that holds a backup and an archive instead of a data directory.
var copies = variant{name: "copies", logStore: "segments"}

// The entries of copies, besides recordFile.
const (
	backupFile = "warren.backup"
	archiveDir = "archive"
)

// startCopies starts the binary's archiver, and waits for its base. finish stops it, and takes a
// backup. Both are stored in dir.
func startCopies(t *testing.T, binary string, node endpoint, dir string) (finish func()) {
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), binary, append(args, "--http", node.http, "--user", "guest", "--password", "guest")...)
		cmd.Dir, cmd.Stderr = dir, os.Stderr
		return cmd
	}
	archiver := command("archive", "run", "--to", archiveDir, "--state-dir", t.TempDir(), "--no-encryption", "--log-every", "1s")
	check(t, archiver.Start())
	await(t, "the archive's base", func() bool {
		bases, _ := filepath.Glob(filepath.Join(dir, archiveDir, "*", "*", "*.backup"))
		return len(bases) > 0
	})
	return func() {
		check(t, archiver.Process.Signal(os.Interrupt))
		check(t, archiver.Wait())
		check(t, command("backup", "--to", backupFile).Run())
	}
}
