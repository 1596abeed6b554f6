package chaos

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// An interrupted run keeps its directory if it found a violation, and removes it otherwise.
func TestInterruptedRunKeepsViolations(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	for _, found := range []bool{false, true} {
		var log bytes.Buffer
		r := newRun(Options{Rate: 1, Loopback: true, Log: &log})
		if err := r.prepare(); err != nil {
			t.Fatal(err)
		}
		interrupted, cancel := context.WithCancel(t.Context())
		cancel()
		if found {
			r.history.Violation("a message was lost")
		}
		r.reportError("", interrupted.Err())
		dir, err := r.close(interrupted, interrupted.Err())
		_, statErr := os.Stat(r.Dir)
		if found != (dir == r.Dir) || found == os.IsNotExist(statErr) || found != strings.Contains(log.String(), "a message was lost") {
			t.Errorf("violation %t: close returned directory %q, Stat returned %v, log %q (%v)", found, dir, statErr, &log, err)
		}
	}
}

// A directory that holds an earlier run is refused, because its nodes would remember the message
// IDs that the next run uses again.
func TestRunDirectoryCannotBeReused(t *testing.T) {
	o := Options{Rate: 1, Loopback: true, Dir: t.TempDir() + "/new", Log: io.Discard}
	r := newRun(o)
	if err := r.prepare(); err != nil {
		t.Fatal(err)
	}
	if _, err := r.close(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if err := newRun(o).prepare(); err == nil {
		t.Error("a second run accepted the directory of the first")
	}
}

// Each node has its own working directory, so the paths in its flags must be absolute.
func TestRunDirectoryMayBeRelative(t *testing.T) {
	t.Chdir(t.TempDir())
	r := newRun(Options{Rate: 1, Loopback: true, Dir: "out", Log: io.Discard})
	if err := r.prepare(); err != nil {
		t.Fatal(err)
	}
	for _, n := range r.cluster.nodes {
		for i, flag := range n.Args {
			if (flag == "--data-dir" || flag == "--conditions") && !filepath.IsAbs(n.Args[i+1]) {
				t.Errorf("the node in %s got %s %s, want an absolute path", n.Dir, flag, n.Args[i+1])
			}
		}
	}
	if _, err := r.close(t.Context(), nil); err != nil {
		t.Error(err)
	}
}
