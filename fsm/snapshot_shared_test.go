package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// belowAndAtSharedFiles runs a test at the last feature level without shared files and the first
// one with them.
func belowAndAtSharedFiles(t *testing.T, test func(t *testing.T, level uint16)) {
	for _, level := range []uint16{feature.SharedFiles - 1, feature.SharedFiles} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) { test(t, level) })
	}
}

// A node that may still be rolled back must share files neither in its own snapshots nor when it
// receives a state, whose files its next snapshot refers to.
func TestFilesAreSharedOnlyFromTheirFeatureLevel(t *testing.T) {
	belowAndAtSharedFiles(t, func(t *testing.T, level uint16) {
		want := map[bool]int{false: 20, true: 1}[level >= feature.SharedFiles]
		mem := vfs.NewMem()
		sender, receiver := New(Options{Files: mem, Dir: "/sender"}), New(Options{Files: mem, Dir: "/receiver"})
		snapshots, err := snapshotstore.New(mem, "/snapshots", 2, nil)
		must(t, err)
		applyTo(t, 1, append(raiseTo(level), smallQueues(20)...), sender)
		saveSnapshot(t, sender, snapshots, 1)
		var export bytes.Buffer
		_, err = sender.Export(&export)
		_, invalid := VerifyExport(bytes.NewReader(export.Bytes()))
		must(t, errors.Join(err, invalid, receiver.Replace(&export), sameMachines(sender, receiver)))
		for _, dir := range []string{"/sender", "/receiver"} {
			if files := filesUnder(mem, dir); len(files) != want {
				t.Errorf("got %v, want %d files", files, want)
			}
		}
	})
}
