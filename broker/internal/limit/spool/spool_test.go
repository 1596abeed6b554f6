package spool

import (
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

func TestFilesAreBoundedAndRemoved(t *testing.T) {
	files, dir := vfs.OS{}, t.TempDir()
	spare := func() uint64 { return blockBytes + 10 }
	New(files, dir, spare).Create(1, 0).Close() // left by an earlier process
	s := New(files, dir, spare)
	if names, _ := files.ReadDir(dir); len(names) > 0 {
		t.Fatalf("the spool starts with %q", names)
	}
	for range 2 {
		f := s.Create(1, 6)
		if f == nil || s.Create(1, 6) != nil {
			t.Fatal("the spool must have space for exactly one file")
		}
		f.Append([]byte("abc"))
		f.Append([]byte("def"))
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if got, err := f.Read(); string(got) != "abcdef" || err != nil {
			t.Errorf("read %q, %v", got, err)
		}
		f.Remove()
	}
	if names, _ := files.ReadDir(dir); len(names) > 0 {
		t.Errorf("the spool ends with %q", names)
	}
}

func TestOneVhostLeavesSpaceForAnother(t *testing.T) {
	s := New(vfs.OS{}, t.TempDir(), func() uint64 { return 16 * blockBytes })
	fill := func(vhost uint64) (n int) {
		for f := s.Create(vhost, 0); f != nil; f = s.Create(vhost, 0) {
			t.Cleanup(f.Remove)
			n++
		}
		return n
	}
	if first, second := fill(1), fill(2); first != 14 || second == 0 {
		t.Errorf("the vhosts got %d and %d of 16 files", first, second)
	}
}
