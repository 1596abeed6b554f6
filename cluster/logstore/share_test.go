package logstore

import (
	"bytes"
	"errors"
	"io"
	"testing"

	shared "github.com/warrenmq/warren/fsm/store/segment"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// cycle fills and deletes enough segments to reuse every file that the store may reuse.
func cycle(t *testing.T, s *Store) {
	for range 8 {
		last, _ := s.LastIndex()
		store(t, s, entries(last+1, last+3, int(s.opt.SegmentSize/4)))
		must(t, s.DeleteRange(0, last))
	}
}

func TestRule16LinkedSegmentNeverChanges(t *testing.T) {
	for name, change := range map[string]func(*Store) error{
		"append": func(s *Store) error { return s.StoreLog(entry(6, 10)) },
		"suffix": func(s *Store) error { return s.DeleteRange(3, 5) },
		"reset":  func(s *Store) error { return s.Reset(1) },
	} {
		for _, restart := range []bool{false, true} {
			mem := vfs.NewMem()
			opt := Options{FS: mem, Dir: "/log", SegmentSize: 4096, MarkDelay: -1}
			s := open(t, opt)
			err := errors.Join(s.StoreLog(entry(1, 100)), s.WriteLogs(entries(2, 5, 100)))
			at := s.Locate(2)
			must(t, errors.Join(err, at.File.Link("/link"), mem.SyncDir("/")))
			read := func() []byte {
				f, _ := vfs.Open(mem, "/link")
				b, _ := io.ReadAll(f)
				size, _ := at.File.Size()
				return b[:min(int(size), len(b))]
			}
			want := read()
			if restart {
				mem.Crash(nil)
				s = open(t, opt)
			}
			must(t, change(s))
			cycle(t, s)
			if got := read(); !bytes.Equal(got, want) || !bytes.HasPrefix(got[at.Offset:], entry(2, 100).Data) {
				t.Errorf("%s, restart %t: the linked segment has changed", name, restart)
			}
		}
	}
}

func TestPinnedSegmentStaysReadable(t *testing.T) {
	s := open(t, Options{FS: vfs.NewMem(), Dir: "/log", SegmentSize: 4096, MarkDelay: -1})
	store(t, s, entries(1, 1, 100))
	at, want := s.Locate(1), entry(1, 100).Data
	at.File.Pin()
	cycle(t, s)
	got := make([]byte, len(want))
	if _, err := at.File.ReadAt(got, int64(at.Offset)); err != nil || !bytes.Equal(got, want) {
		t.Errorf("while pinned: %q, %v", got, err)
	}
	at.File.Unpin()
	if _, err := at.File.ReadAt(got, 0); err != shared.ErrRetired || at.File.Link("/link") != shared.ErrRetired {
		t.Errorf("afterwards: %v", err)
	}
}
