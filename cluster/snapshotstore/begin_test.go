package snapshotstore

import (
	"syscall"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// TestFailedCreateLeavesNothing checks that a failed Create cleans up. On a full disk it is retried
// every ten seconds, so leftovers would accumulate.
func TestFailedCreateLeavesNothing(t *testing.T) {
	disk := vfs.Faulty(vfs.NewMem())
	s, err := New(disk, "/snapshots", 2, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, rule := range []vfs.Rule{{Op: vfs.OpMkdir}, {Op: vfs.OpOpen, Path: streamFile}} {
		rule.Count, rule.Err = 1, syscall.ENOSPC
		disk.Add(rule)
		if _, err := s.Create(1, 1, 1, configuration, 1, nil); err == nil {
			t.Fatal("Create succeeded, want ENOSPC")
		}
		if names, err := disk.ReadDir("/snapshots"); err != nil || len(names) > 0 {
			t.Errorf("got %v, %v; want an empty directory", names, err)
		}
	}
}
