package spool

import (
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

func TestFilesAreBoundedAndRemoved(t *testing.T) {
	files, dir := vfs.OS{}, t.TempDir()
	spare := func() uint64 { return blockBytes + 10 }
	New(files, dir, spare).Create(0).Close() // left by an earlier process
	s := New(files, dir, spare)
	if names, _ := files.ReadDir(dir); len(names) > 0 {
		t.Fatalf("the spool starts with %q", names)
	}
	for range 2 {
		f := s.Create(6)
		if f == nil || s.Create(6) != nil {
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
