package localcluster

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// TestAFolderMayBeRelative: a node that works in its folder finds its data there, and not in a folder of that folder.
func TestAFolderMayBeRelative(t *testing.T) {
	t.Chdir(t.TempDir())
	script, err := filepath.Abs("node")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(script, []byte("#!/bin/sh\nmkdir -p \"$5\"\n"), 0o755); err != nil { // serve --node-id ID --data-dir DIR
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
