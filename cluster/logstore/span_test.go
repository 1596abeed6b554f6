package logstore

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestOldEntriesLeaveTheDisk(t *testing.T) {
	secret := bytes.Repeat([]byte("secret"), 200)
	for name, before := range map[string]func(*testing.T, *Store) *Store{
		"last segment": func(_ *testing.T, s *Store) *Store { return s },
		"free files":   func(t *testing.T, s *Store) *Store { must(t, s.DeleteRange(1, 9)); return s },
		"empty reused segment": func(t *testing.T, s *Store) *Store {
			must(t, s.DeleteRange(1, 9))
			must(t, s.rollIfLast(s.Locate(10).File))
			return s
		},
		"restart": func(t *testing.T, s *Store) *Store {
			must(t, s.DeleteRange(1, 9))
			must(t, s.Close())
			s.opt.SnapshotIndex = 10
			s, err := Open(s.opt)
			must(t, err)
			return s
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, began := t.TempDir(), time.Unix(1e9, 0)
			s, err := Open(Options{Dir: dir, SegmentSize: 4096, SegmentSpan: time.Hour})
			must(t, err)
			for i := range uint64(10) {
				must(t, s.StoreLog(&raft.Log{Index: i + 1, Data: secret, AppendedAt: began}))
			}
			s = before(t, s)
			must(t, s.StoreLog(&raft.Log{Index: 11, AppendedAt: began.Add(time.Hour)}))
			must(t, s.DeleteRange(1, 10))
			must(t, s.Close())
			files, err := filepath.Glob(filepath.Join(dir, "*"))
			must(t, err)
			for _, file := range files {
				if content, err := os.ReadFile(file); err != nil || bytes.Contains(content, secret[:6]) {
					t.Errorf("%s has deleted entries, or is unreadable: %v", filepath.Base(file), err)
				}
			}
			s.opt.SnapshotIndex = 10
			s, err = Open(s.opt)
			must(t, err)
			defer s.Close()
			must(t, s.GetLog(11, new(raft.Log)))
		})
	}
}
