package snapshotstore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// createFiles creates the files numbered from 0 to n-1 in dir. Each contains its path.
func createFiles(t *testing.T, mem *vfs.Mem, dir string, n int) (files []string) {
	t.Helper()
	if err := mem.MkdirAll(dir, 0o750); err != nil {
		t.Fatal(err)
	}
	for i := range n {
		files = append(files, fmt.Sprintf("%s/%03d", dir, i))
		writeFile(t, mem, files[i], []byte(files[i]))
	}
	return files
}

// takeFiles creates a snapshot that consists of the given files.
func takeFiles(s *Store, index uint64, files []string) (string, error) {
	raw, err := s.Create(1, index, 2, configuration, 1, nil)
	if err != nil {
		return "", err
	}
	for _, file := range files {
		if err := raw.(*sink).Refer(file, [][2]int64{{0, int64(len(file))}}); err != nil {
			return "", errors.Join(err, raw.Cancel())
		}
	}
	return raw.ID(), raw.Close()
}

// expectFiles checks that a snapshot consists of the given files and has no other links.
func expectFiles(t *testing.T, s *Store, id string, files []string) {
	t.Helper()
	got, err := read(s, id)
	names, _ := s.fs.ReadDir(path.Join(s.dir, id, filesDir))
	if err != nil || got != strings.Join(files, "") || len(names) != len(files) {
		t.Fatalf("snapshot %s has %d links and reads %q, %v; want %v", id, len(names), got, err, files)
	}
}

func TestLaterSnapshotsChangeOnlyTheLinksThatDiffer(t *testing.T) {
	mem := newFS(t)
	faulty := vfs.Faulty(mem)
	s, files := newStore(t, faulty, 2), createFiles(t, mem, "/data/live", 300)
	for i := range 8 {
		before := faulty.Calls()
		id, err := takeFiles(s, uint64(i+1), files[i:i+250])
		if calls := faulty.Calls() - before; err != nil || i >= 3 && calls > 80 {
			t.Fatalf("snapshot %d made %d calls: %v", i, calls, err)
		}
		expectFiles(t, s, id, files[i:i+250])
	}
	kept, _ := mem.ReadDir(path.Join(s.spare.dir, filesDir))
	if len(kept) != 248 || kept[0] != "007" {
		t.Errorf("the spare holds %v, want only files of the newest snapshot", kept)
	}
	newStore(t, mem, 2)
	if names, _ := mem.ReadDir(s.dir); len(names) != 2 {
		t.Errorf("a restart left %v", names)
	}
}

func TestSpareIsNotTrustedBlindly(t *testing.T) {
	for name, change := range map[string]func(mem *vfs.Mem, dir string, files []string) ([]string, error){
		"the same names in another directory": func(mem *vfs.Mem, _ string, files []string) ([]string, error) {
			return createFiles(t, mem, "/data/next", len(files)), nil
		},
		"a snapshot without files": func(*vfs.Mem, string, []string) ([]string, error) { return nil, nil },
		"a link was removed": func(mem *vfs.Mem, dir string, files []string) ([]string, error) {
			return files, mem.Remove(path.Join(dir, filesDir, "005"))
		},
		"the spare was removed": func(mem *vfs.Mem, dir string, files []string) ([]string, error) {
			return files, mem.RemoveAll(dir)
		},
	} {
		t.Run(name, func(t *testing.T) {
			mem := newFS(t)
			s, files := storeWithSpare(t, mem, mem)
			files, err := change(mem, s.spare.dir, files)
			id, failed := takeFiles(s, 4, files)
			if err := errors.Join(err, failed); err != nil {
				t.Fatal(err)
			}
			expectFiles(t, s, id, files)
		})
	}
}

// storeWithSpare returns a store that has taken the snapshots 1 to 3 of the returned files.
func storeWithSpare(t *testing.T, mem *vfs.Mem, disk vfs.FS) (*Store, []string) {
	t.Helper()
	s, files := newStore(t, disk, 2), createFiles(t, mem, "/data/live", minSpareLinks+2)
	for index := range uint64(3) {
		if _, err := takeFiles(s, index+1, files); err != nil {
			t.Fatal(err)
		}
	}
	return s, files
}

// TestCrashWhileReusingLinksLosesNoSnapshot fails the calls of a snapshot from each point on, or
// only that call, and then cuts the power.
func TestCrashWhileReusingLinksLosesNoSnapshot(t *testing.T) {
	for n := 0; ; n++ {
		mem := newFS(t)
		faulty := vfs.Faulty(mem)
		s, old := storeWithSpare(t, mem, faulty)
		files := slices.Concat(old[2:], createFiles(t, mem, "/data/next", 1))
		before, nth := faulty.Calls(), 1+n/4
		faulty.Add(vfs.Rule{Nth: nth, Count: -(n % 2)})
		_, failed := takeFiles(s, 4, files)
		made := faulty.Calls() - before
		mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)))
		s = newStore(t, mem, 2)
		metas, err := s.List()
		if err != nil || len(metas) != 2 || failed == nil && metas[0].Index != 4 {
			t.Fatalf("call %d: the snapshot returned %v, and the list is %v, %v", nth, failed, metas, err)
		}
		for _, meta := range metas {
			expectFiles(t, s, meta.ID, map[bool][]string{false: old, true: files}[meta.Index == 4])
		}
		if made < nth {
			return
		}
	}
}

// TestPartsAlternateBetweenFiles reads a snapshot whose parts are small ranges of two large files.
func TestPartsAlternateBetweenFiles(t *testing.T) {
	mem := newFS(t)
	faulty := vfs.Faulty(mem)
	s := newStore(t, faulty, 2)
	const parts, size = 200, 1 << 20
	content := strings.Repeat("0123456", size/7)
	raw, err := s.Create(1, 1, 2, configuration, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, mem, "/data/0", []byte(content))
	writeFile(t, mem, "/data/1", []byte(content))
	var want string
	for i := range int64(parts) {
		at := i * 7919 % (size / 2)
		err = errors.Join(err, raw.(*sink).Refer(fmt.Sprint("/data/", i%2), [][2]int64{{at, at + 3}, {at + 9, at + 11}}))
		want += content[at:at+3] + content[at+9:at+11]
	}
	if err := errors.Join(err, raw.Close()); err != nil {
		t.Fatal(err)
	}
	before := faulty.Calls()
	if got, err := read(s, raw.ID()); err != nil || got != want {
		t.Fatalf("got %q, %v; want %q", got, err, want)
	}
	if calls := faulty.Calls() - before; calls > parts+40 {
		t.Errorf("reading %d parts made %d calls", parts, calls)
	}
}
