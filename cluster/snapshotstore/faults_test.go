package snapshotstore

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
)

var idTime = regexp.MustCompile(`(/snapshots/\d+-\d+)-\d+-\d+`)

// normalizeName strips the timestamp and counter from the snapshot ID in a path.
func normalizeName(name string) string { return idTime.ReplaceAllString(name, "$1") }

// messageFile is the file that the test snapshots link to.
const messageFile = "/data/queue.messages"

// history is a scripted run on one disk. It takes snapshots with and without linked files, cancels
// some, reads an old one while taking newer ones, and restarts. Each index is used once, so that
// calls have the same names in every run.
type history struct {
	disk      *vfstest.Disk
	taken     map[uint64]string // expected content of confirmed snapshots, by index
	uncertain map[uint64]string // failed snapshots, which may or may not exist
	at        uint64            // index of the last attempted snapshot
	failures  []error
}

const (
	retained            = 2
	processes           = 2
	snapshotsPerProcess = 3
)

func newHistory(t *testing.T) *history {
	t.Helper()
	r := &history{disk: vfstest.NewDisk(normalizeName), taken: map[uint64]string{}, uncertain: map[uint64]string{}}
	r.disk.EndHung = true
	if err := errors.Join(r.disk.Mem.MkdirAll("/data", 0o750), r.disk.Mem.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	writeFile(t, r.disk.Mem, messageFile, []byte("0123456789"))
	if err := r.disk.Mem.SyncDir("/data"); err != nil {
		t.Fatal(err)
	}
	return r
}

// play runs the whole history, with a power loss after each process. It returns an error only if
// the store violated its guarantees.
func (r *history) play() error {
	for processNumber := range processes {
		for {
			ends := len(r.failures)
			if err := r.process(processNumber); err != nil {
				return err
			}
			r.disk.Cut()
			if len(r.failures) == ends {
				break
			}
			if len(r.failures) > 3 {
				return fmt.Errorf("no progress: %w", errors.Join(r.failures...))
			}
		}
	}
	return nil
}

// process runs one simulated process. If the process ends early, it appends the cause to
// r.failures.
func (r *history) process(processNumber int) error {
	files, _ := r.disk.Start()
	s, err := New(files, "/data/snapshots", retained, nil)
	if err != nil {
		r.failures = append(r.failures, err)
		return nil
	}
	if err := r.check(s); err != nil {
		return r.ignoreIfDown(err)
	}
	var old io.ReadCloser
	var wantOld string
	for n := range uint64(snapshotsPerProcess) {
		index := uint64(processNumber)*10 + n + 1
		if index <= r.at {
			continue
		}
		r.at = index
		text := fmt.Sprintf("text %d|%s|", index, strings.Repeat("x", int(index)*40))
		if n == 1 {
			r.cancel(s, index)
			continue
		}
		file, ranges, want := "", [][2]int64(nil), text+"|end"
		if n == 0 {
			file, ranges, want = messageFile, [][2]int64{{1, 3}, {5, 6}}, text+"125|end"
		}
		if _, err := take(s, index, text, file, ranges); err != nil {
			r.uncertain[index] = want // a failed snapshot must be either complete or absent
		} else {
			r.taken[index] = want
		}
		if n == 0 {
			if _, old, err = s.Open(r.newest(s)); err != nil {
				old = nil // the injected fault hit Open
			}
			wantOld = want
		}
	}
	if old != nil {
		got, err := io.ReadAll(old)
		if err == nil && r.taken[uint64(processNumber)*10+1] != "" && string(got) != wantOld {
			return fmt.Errorf("open snapshot: got %q, want %q", got, wantOld)
		}
		if err := old.Close(); err != nil && !r.disk.Hit() {
			return err
		}
	}
	return r.ignoreIfDown(r.check(s))
}

func (r *history) cancel(s *Store, index uint64) {
	k, err := s.Create(1, index, 2, configuration, 1, nil)
	if err == nil {
		_, _ = k.Write([]byte("cancelled"))
		_ = k.Cancel() // the next start removes any leftovers
	}
}

func (r *history) newest(s *Store) string {
	metas, err := s.List()
	if err != nil || len(metas) == 0 {
		return ""
	}
	return metas[0].ID
}

// ignoreIfDown returns err, unless the simulated process has died. In that case it records err as
// the cause.
func (r *history) ignoreIfDown(err error) error {
	if r.disk.Down() {
		r.failures = append(r.failures, fmt.Errorf("process died: %w", err))
		return nil
	}
	return err
}

// check compares the listed snapshots with the confirmed ones. It retries once, because the
// injected fault may hit one of its own calls.
func (r *history) check(s *Store) error {
	err := r.checkOnce(s)
	if err != nil && r.disk.Hit() && !r.disk.Down() {
		err = r.checkOnce(s)
	}
	return err
}

func (r *history) checkOnce(s *Store) error {
	metas, err := s.List()
	if err != nil {
		return err
	}
	var have []uint64
	for _, m := range metas {
		want, ok := r.taken[m.Index]
		if !ok {
			want, ok = r.uncertain[m.Index]
		}
		if !ok {
			return fmt.Errorf("snapshot %d was never taken", m.Index)
		}
		got, err := read(s, m.ID)
		if err != nil {
			return fmt.Errorf("snapshot %d: %w", m.Index, err)
		}
		if got != want {
			return fmt.Errorf("snapshot %d: got %q, want %q", m.Index, got, want)
		}
		have = append(have, m.Index)
	}
	confirmed := slices.Sorted(maps.Keys(r.taken))
	for _, index := range confirmed[max(0, len(confirmed)-retained):] {
		newer := 0
		for _, h := range have {
			if h > index {
				newer++
			}
		}
		if newer < retained && !slices.Contains(have, index) {
			return fmt.Errorf("confirmed snapshot %d is missing from %v", index, have)
		}
	}
	return nil
}

// TestEveryFileCallFailsOnce injects each kind of fault into each file system call of the history.
// A confirmed snapshot must survive a power loss and read back unchanged until newer ones replace
// it. A failed snapshot must be complete or absent, and a restart must remove all leftovers.
func TestEveryFileCallFailsOnce(t *testing.T) {
	clean := newHistory(t)
	if err := clean.play(); err != nil || len(clean.failures) > 0 {
		t.Fatal(err, clean.failures)
	}
	calls := clean.disk.Calls()
	faults, missed := vfstest.Faults(calls), 0
	for _, f := range faults {
		r := newHistory(t)
		r.disk.Pick(f.Call, f.Kind)
		err := r.play()
		if err == nil {
			err = r.checkNoLeftovers()
		}
		if err != nil {
			t.Errorf("%v: %v (%v)", f, err, r.failures)
		}
		if !r.disk.Hit() {
			missed++
		}
	}
	t.Logf("%d calls, %d faults, %d not triggered", len(calls), len(faults), missed)
	if len(calls) < 200 || missed > 0 {
		t.Errorf("got %d calls and %d of %d faults not triggered, want at least 200 calls and every fault triggered", len(calls), missed, len(faults))
	}
}

// checkNoLeftovers reopens the store and checks that only the retained snapshots remain.
func (r *history) checkNoLeftovers() error {
	if _, err := New(r.disk.Mem, "/data/snapshots", retained, nil); err != nil {
		return err
	}
	names, err := r.disk.Mem.ReadDir("/data/snapshots")
	if err == nil && len(names) != retained {
		err = fmt.Errorf("got directory entries %v, want only the retained snapshots", names)
	}
	return err
}

// TestCorruptionIsDetected corrupts each file of each snapshot. A snapshot must read back unchanged
// or fail with an error that names the file. Altered bytes in linked files are excluded, because
// those files carry their own checksums.
func TestCorruptionIsDetected(t *testing.T) {
	clean := newHistory(t)
	if err := clean.play(); err != nil {
		t.Fatal(err)
	}
	rots, err := vfstest.Rots(clean.disk.Mem, "/data/snapshots", 2000)
	if err != nil {
		t.Fatal(err)
	}
	detected := 0
	for _, rot := range rots {
		if strings.Contains(rot.File, filesDir) && (rot.What == "flip" || rot.What == "zero") {
			continue
		}
		mem := clean.disk.Mem.Clone()
		if err := rot.Do(mem); err != nil {
			t.Fatal(err)
		}
		s, err := New(mem, "/data/snapshots", retained, nil)
		if err != nil {
			t.Errorf("%v: %v", rot, err)
			continue
		}
		metas, broken, err := s.Look()
		if err != nil || len(metas)+len(broken) < retained {
			t.Errorf("%v: %d snapshots, %v, %v", rot, len(metas), broken, err)
		}
		damages := len(broken)
		for _, m := range metas {
			got, err := read(s, m.ID)
			switch {
			case err != nil && strings.Contains(err.Error(), path.Base(rot.File)):
				damages++
			case err != nil:
				t.Errorf("%v: error %v does not name the file", rot, err)
			case got != clean.taken[m.Index]:
				t.Errorf("%v: snapshot %d has unexpected content %q", rot, m.Index, got)
			}
		}
		for _, b := range broken {
			if !strings.Contains(b.Err.Error(), rot.File) {
				t.Errorf("%v: error %v does not name the file", rot, b.Err)
			}
		}
		if damages > 0 {
			detected++
		}
	}
	t.Logf("%d corruptions, %d detected, the rest harmless", len(rots), detected)
	if detected < len(rots)/2 {
		t.Errorf("%d corruptions, %d detected, want at least half", len(rots), detected)
	}
}

// TestLargeSnapshotIsSyncedInSteps checks that no single fsync covers much data. Syncing a whole
// snapshot from the leader at once could take long enough to count as a hung disk.
func TestLargeSnapshotIsSyncedInSteps(t *testing.T) {
	var unsynced, peak int
	files := vfs.Hook(vfs.NewMem(), func(op vfs.Op, name string, size int, call func(int) error) error {
		if path.Base(name) == streamFile {
			unsynced += size
			if op == vfs.OpSync {
				unsynced = 0
			}
			peak = max(peak, unsynced)
		}
		return call(size)
	})
	s, err := New(files, "snapshots", 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	sink, err := s.Create(1, 10, 2, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	for range 1000 {
		if _, err := sink.Write(make([]byte, 32<<10)); err != nil {
			t.Fatal(err)
		}
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	if peak > 8<<20 {
		t.Errorf("one fsync covered %d bytes, want at most 8 MiB", peak)
	}
}
