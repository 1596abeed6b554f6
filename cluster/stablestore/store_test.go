package stablestore

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

func reopen(t *testing.T, dir string) *Store {
	t.Helper()
	s, err := Open(vfs.OS{}, dir, false)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func vote(s *Store, term uint64, candidate string) error {
	return errors.Join(s.SetUint64(keyTerm, term), s.SetUint64(keyVoteTerm, term), s.Set(keyVoteCand, []byte(candidate)))
}

func check(t *testing.T, s *Store, term uint64, candidate string) {
	t.Helper()
	current, err := s.GetUint64(keyTerm)
	voted, err2 := s.GetUint64(keyVoteTerm)
	c, err3 := s.Get(keyVoteCand)
	if err := errors.Join(err, err2, err3); err != nil || current != term || voted != term || string(c) != candidate {
		t.Errorf("term %d, voted in %d for %q, %v; want %d for %q", current, voted, c, err, term, candidate)
	}
}

func TestRule4VoteIsOneTransaction(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "stable")
	s := reopen(t, dir)
	if _, err := s.GetUint64(keyVoteTerm); err == nil || err.Error() != "not found" {
		t.Fatalf("empty store: got %v, want not found", err)
	}
	if err := vote(s, 3, "a"); err != nil {
		t.Fatal(err)
	}
	if err := s.SetUint64(keyVoteTerm, 4); err != nil { // crash between Raft's two writes
		t.Fatal(err)
	}
	s.Close()
	s = reopen(t, dir)
	check(t, s, 3, "a")
	for want := uint64(1); want < 3; want++ {
		if n, err := s.Boot(); n != want || err != nil {
			t.Error(n, err)
		}
	}
	if err := s.Set([]byte("other"), make([]byte, 8)); err == nil {
		t.Error("Set accepted an unsupported key")
	}
}

func TestRule18CorruptValueIsRepairedOrReported(t *testing.T) {
	s := NewMem()
	if err := s.SetUint64(keyTerm, 7); err != nil {
		t.Fatal(err)
	}
	raw := s.db.(memBackend)[string(keyTerm)]
	for i := range raw {
		raw[i] ^= 4
		if n, err := s.Reopen().GetUint64(keyTerm); n != 7 || err != nil {
			t.Fatalf("byte %d: %d %v", i, n, err)
		}
		raw = s.db.(memBackend)[string(keyTerm)]
	}
	raw[3] ^= 1
	raw[len(raw)-1] ^= 1
	var corruption *DamageError
	if _, err := s.Reopen().GetUint64(keyTerm); !errors.As(err, &corruption) {
		t.Errorf("both halves corrupt: got %v, want a *DamageError", err)
	}
}

// TestRule18EitherFileMayBeLost checks that the store recovers if either file is removed, corrupted
// or rolled back, and that every Open fails if both are lost.
func TestRule18EitherFileMayBeLost(t *testing.T) {
	corrupt := func(t *testing.T, file string) {
		f, err := os.OpenFile(file, os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		info, _ := f.Stat()
		junk := []byte(strings.Repeat("junk", int(info.Size()/4)))
		if _, err := f.WriteAt(junk, 0); err != nil {
			t.Fatal(err)
		}
	}
	swap := func(t *testing.T, file, by string) {
		data, err := os.ReadFile(by)
		if err == nil {
			err = os.WriteFile(file, data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		name    string
		do      func(t *testing.T, database, side, old string)
		corrupt bool
	}{
		{"nothing", func(*testing.T, string, string, string) {}, false},
		{"database removed", func(t *testing.T, d, _, _ string) { os.Remove(d) }, false},
		{"database corrupt", func(t *testing.T, d, _, _ string) { corrupt(t, d) }, false},
		{"database empty", func(t *testing.T, d, _, _ string) { os.Truncate(d, 0) }, false},
		{"database old", func(t *testing.T, d, _, old string) { swap(t, d, filepath.Join(old, databaseFile)) }, false},
		{"copy removed", func(t *testing.T, _, c, _ string) { os.Remove(c) }, false},
		{"copy corrupt", func(t *testing.T, _, c, _ string) { corrupt(t, c) }, false},
		{"copy old", func(t *testing.T, _, c, old string) { swap(t, c, filepath.Join(old, copyFile)) }, false},
		{"both corrupt", func(t *testing.T, d, c, _ string) { corrupt(t, d); corrupt(t, c) }, true},
		{"database removed, copy corrupt", func(t *testing.T, d, c, _ string) { os.Remove(d); corrupt(t, c) }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir, old := filepath.Join(t.TempDir(), "stable"), t.TempDir()
			s := reopen(t, dir)
			if err := vote(s, 2, "earlier"); err != nil {
				t.Fatal(err)
			}
			s.Close()
			if err := os.CopyFS(old, os.DirFS(dir)); err != nil {
				t.Fatal(err)
			}
			s = reopen(t, dir)
			if err := vote(s, 5, "n2@7f"); err != nil {
				t.Fatal(err)
			}
			s.Close()
			c.do(t, filepath.Join(dir, databaseFile), filepath.Join(dir, copyFile), old)
			for range 2 { // the second Open must give the same result
				s, err := Open(vfs.OS{}, dir, false)
				var corruption *DamageError
				if errors.As(err, &corruption) != c.corrupt || (err != nil) != c.corrupt {
					t.Fatalf("unexpected result from Open: %v", err)
				}
				if err == nil {
					check(t, s, 5, "n2@7f")
					s.Close()
				}
			}
			if !c.corrupt {
				os.Remove(filepath.Join(dir, databaseFile)) // the copy must have been repaired
				check(t, reopen(t, dir), 5, "n2@7f")
			}
		})
	}
}

// TestRule18CrashAtEachCallOfTheCopy fails each call of the copy file in turn and then cuts the
// power. With or without the database, the recovered term must lie between the last acknowledged
// and the last attempted one.
func TestRule18CrashAtEachCallOfTheCopy(t *testing.T) {
	for _, lost := range []bool{false, true} {
		for call := 1; ; call++ {
			mem, db := vfs.NewMem(), memBackend{}
			faulty := vfs.Faulty(mem, vfs.Rule{Nth: call, Short: 100, Count: -1})
			acknowledged, tried := uint64(0), uint64(0)
			s, err := openOn(faulty, db)
			for term := uint64(1); err == nil && term <= 6; term++ {
				tried = term
				if err = s.SetUint64(keyTerm, term); err == nil {
					acknowledged = term
				}
			}
			if err != nil && s != nil {
				if again := s.SetUint64(keyTerm, 99); again == nil {
					t.Fatal("SetUint64 succeeded after an earlier failure")
				}
			}
			finished := err == nil
			mem.Crash(rand.New(rand.NewPCG(uint64(call), 3)))
			if lost && len(db) > 0 && acknowledged > 0 {
				clear(db)
			}
			s, err = openOn(mem, db)
			var corruption *DamageError
			if lost && errors.As(err, &corruption) {
				if finished {
					t.Fatal(err)
				}
				continue // a torn write plus a lost database is a double fault
			}
			if err != nil {
				t.Fatalf("call %d: %v", call, err)
			}
			got, err := s.GetUint64(keyTerm)
			if err != nil && (acknowledged > 0 || err.Error() != "not found") {
				t.Fatalf("call %d, term %d acknowledged: %v", call, acknowledged, err)
			}
			if got < acknowledged || got > tried {
				t.Fatalf("call %d: got term %d, want %d to %d", call, got, acknowledged, tried)
			}
			if finished {
				break
			}
		}
	}
}

// openOn opens a store with the given backend and a copy file on fs.
func openOn(fs vfs.FS, db backend) (*Store, error) {
	side, err := openCopy(fs, copyFile)
	if err != nil {
		return nil, err
	}
	if err := fs.SyncDir("/"); err != nil {
		return nil, err
	}
	s := &Store{db: db, copy: side, file: "memory"}
	if err := s.load(); err != nil {
		return nil, err
	}
	return s, nil
}

func FuzzDecodeSlot(f *testing.F) {
	good, err := encodeSlot(7, map[string][]byte{string(keyTerm): binary.BigEndian.AppendUint64(nil, 3)})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(good)
	f.Add(good[:30])
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		sequence, values, ok := decodeSlot(b)
		if !ok {
			return
		}
		again, err := encodeSlot(sequence, values)
		if err != nil {
			return // re-encoding can exceed the slot size
		}
		if _, _, ok := decodeSlot(again); !ok {
			t.Errorf("slot %q did not round-trip", b)
		}
	})
}

// TestNewDatabaseUsesDiskReserve checks that creating the database, which every start does, can use
// the space reserved for a full disk even though bbolt bypasses vfs.
func TestNewDatabaseUsesDiskReserve(t *testing.T) {
	dir := t.TempDir()
	const size = 1 << 20
	full := vfs.Faulty(vfs.OS{}, vfs.Rule{Op: vfs.OpWrite, Path: "stable.db*", Err: syscall.ENOSPC})
	reserve, err := vfs.NewReserve(full, filepath.Join(dir, "reserve"), size)
	if err == nil {
		err = reserve.Fill()
	}
	if err != nil {
		t.Fatal(err)
	}
	s, err := Open(reserve, filepath.Join(dir, "stable"), false)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if reserve.Left() == size {
		t.Error("the reserve released no space")
	}
}

// TestUnreadableCopyIsRebuilt checks that an unreadable copy file is rewritten from the database.
func TestUnreadableCopyIsRebuilt(t *testing.T) {
	dir := t.TempDir()
	s := reopen(t, dir)
	if err := vote(s, 3, "n3"); err != nil {
		t.Fatal(err)
	}
	s.Close()
	s, err := Open(vfs.Faulty(vfs.OS{}, vfs.Rule{Op: vfs.OpRead, Path: copyFile}), dir, true)
	if err != nil {
		t.Fatal(err)
	}
	s.Close()
	if err := os.Remove(filepath.Join(dir, databaseFile)); err != nil {
		t.Fatal(err)
	}
	check(t, reopen(t, dir), 3, "n3")
}
