package spool

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

func TestEntriesReturnInOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		files := vfs.NewMem()
		s := New(Options{Files: files, Dir: "/spool", MemoryBytes: 100})
		var want []Entry
		next := func() {
			got, err := s.Next()
			if err != nil || len(got) == 0 && len(want) > 0 {
				t.Fatalf("Next returned %d of %d entries: %v", len(got), len(want), err)
			}
			for _, e := range got {
				if w := want[0]; e.Index != w.Index || e.Term != w.Term || !bytes.Equal(e.Data, w.Data) {
					t.Fatalf("got %v, want %v", e, w)
				}
				want = want[1:]
			}
		}
		for i, data := range rapid.SliceOf(rapid.SliceOfN(rapid.Byte(), 0, 200)).Draw(t, "entries") {
			want = append(want, Entry{uint64(i), uint64(i / 3), data})
			s.Add(want[len(want)-1])
			if rapid.IntRange(0, 4).Draw(t, "read") == 0 {
				next()
			}
		}
		for len(want) > 0 {
			next()
		}
		if s.Bytes() != 0 {
			t.Errorf("an empty spool has %d bytes", s.Bytes())
		}
		s.Close()
		if _, err := files.Stat("/spool"); err == nil {
			t.Error("Close left the directory")
		}
	})
}

func TestCorruptFileIsAnError(t *testing.T) {
	files := vfs.NewMem()
	s := New(Options{Files: files, Dir: "/spool", MemoryBytes: 1})
	s.Add(Entry{1, 1, []byte("data")})
	f, err := files.OpenFile("/spool/1", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte{0xff}, 16); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Next(); err == nil || !strings.Contains(err.Error(), "checksum mismatch") {
		t.Errorf("Next returned %v, want a checksum mismatch", err)
	}
}

func TestFullDiskDiscardsEntriesAndFiles(t *testing.T) {
	files, free := vfs.NewMem(), uint64(1000)
	s := New(Options{Files: files, Dir: "/spool", MemoryBytes: 1, Free: func() (uint64, error) { return free, nil }})
	s.Add(Entry{1, 1, make([]byte, 100)})
	free = 150
	s.Add(Entry{2, 1, make([]byte, 100)})
	if entries, err := s.Next(); len(entries) > 0 || !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("Next returned %d entries and %v, want ENOSPC", len(entries), err)
	}
	if _, err := files.Stat("/spool"); err == nil {
		t.Error("the files remain")
	}
}
