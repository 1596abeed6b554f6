package localcluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A relative directory must be resolved against the parent's working directory, not the node's.
func TestRelativeDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	script, err := filepath.Abs("node")
	if err != nil {
		t.Fatal(err)
	}
	// The fake node creates its data directory, $5 in "serve --node-id ID --data-dir DIR".
	if err := os.WriteFile(script, []byte("#!/bin/sh\nmkdir -p \"$5\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	n, err := New(script, "out", 1)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.StartAll(); err != nil {
		t.Fatal(err)
	}
	if status, err := n.all[0].Await(time.Minute); status != 0 || err != nil {
		t.Fatal(status, err)
	}
	if _, err := os.Stat("out/n1/data"); err != nil {
		t.Error(err)
	}
}

func TestFormQuotesANodeThatExits(t *testing.T) {
	script := filepath.Join(t.TempDir(), "node")
	if err := os.WriteFile(script, []byte("#!/bin/sh\necho unknown flag\nexit 2\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	n, err := New(script, t.TempDir(), 1)
	if err != nil {
		t.Fatal(err)
	}
	defer n.StopAll()
	if err := n.Form(t.Context()); err == nil || !strings.Contains(err.Error(), "n1 exited; end of its log: unknown flag") {
		t.Errorf("got %v", err)
	}
}
